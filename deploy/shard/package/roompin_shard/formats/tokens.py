"""Splits Lua and JavaScript into tokens, and finds the fields of their tables and objects."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

_QUOTED = r""" "(?:\\.|[^"\\\n])*" | '(?:\\.|[^'\\\n])*' """
_LUA = re.compile(
    rf"""(?P<skip> \s+ | --\[(?P<outer>=*)\[.*?\](?P=outer)\] | --[^\n]* )
       | (?P<string> {_QUOTED} | \[(?P<level>=*)\[.*?\](?P=level)\] )
       | \w+ | [=~<>]= | \.\. | .""",
    re.VERBOSE | re.DOTALL,
)
_JAVASCRIPT = re.compile(
    rf"""(?P<skip> \s+ | /\*.*?\*/ | //[^\r\n]* )
       | (?P<string> {_QUOTED} | `(?:\\.|[^`\\])*` )
       | [\w$]+ | [=!]==? | .""",
    re.VERBOSE | re.DOTALL,
)
_REGULAR_EXPRESSION = re.compile(r"/(?![*/])(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n\[])+/")
_BEFORE_REGULAR_EXPRESSION = {*"(,=:[!&|?{;>", "return"}
# The tokens that continue an expression after a literal.
_OPERATORS = {*"+-*/%.?&|<>[", "..", "==", "===", "!=", "!==", "~=", "and", "or"}


@dataclass(frozen=True)
class Token:
    text: str
    start: int
    is_string: bool = False

    @property
    def value(self) -> str:
        """The text without the quotes of a string. Escape sequences are not decoded."""
        if not self.is_string:
            return self.text
        width = self.text.index("[", 1) + 1 if self.text.startswith("[") else 1
        return self.text[width:-width]


def lua(text: str) -> list[Token]:
    matches = (match for match in _LUA.finditer(text) if not match["skip"])
    return [Token(match[0], match.start(), bool(match["string"])) for match in matches]


def javascript(text: str) -> list[Token]:
    tokens: list[Token] = []
    position = 0
    while match := _JAVASCRIPT.match(text, position):
        position = match.end()
        expects_value = bool(tokens) and tokens[-1].text in _BEFORE_REGULAR_EXPRESSION
        if expects_value and (expression := _REGULAR_EXPRESSION.match(text, match.start())):
            tokens.append(Token(expression[0], match.start()))
            position = expression.end()
        elif not match["skip"]:
            tokens.append(Token(match[0], match.start(), bool(match["string"])))
    return tokens


@dataclass(frozen=True)
class Value:
    """The expression that starts at `tokens[index]`."""

    tokens: list[Token]
    index: int

    @property
    def first(self) -> Token:
        return self.tokens[self.index]

    @property
    def is_single_token(self) -> bool:
        following = self.tokens[self.index + 1 : self.index + 2]
        return not following or following[0].text not in _OPERATORS

    @property
    def string(self) -> str | None:
        """The value, if the whole expression is one string literal."""
        return self.first.value if self.first.is_string and self.is_single_token else None

    def strings(self) -> list[str]:
        """Returns the items of this list that are strings."""
        return [self.tokens[index].value for index in self._children() if self.tokens[index].is_string]

    def tables(self) -> list["Value"]:
        """Returns the items of this list that are tables."""
        return [Value(self.tokens, index) for index in self._children() if self.tokens[index].text == "{"]

    def field(self, name: str) -> "Value | None":
        """Returns the last field with this name, if this is a table or an object."""
        found = None
        for index in self._children():
            if self.tokens[index - 1].text in ("{", ",", ";"):
                found = _assigned(self.tokens, index, name) or found
        return found

    def _children(self) -> Iterator[int]:
        """Yields the index of each token directly inside the braces."""
        if self.first.text != "{":
            return
        depth = 0
        for index in range(self.index + 1, len(self.tokens)):
            text = self.tokens[index].text
            if depth == 0:
                if text == "}":
                    return
                yield index
            if text in ("{", "(", "["):
                depth += 1
            elif text in ("}", ")", "]"):
                depth -= 1


def assignments(tokens: list[Token], name: str) -> list[Value]:
    """Returns the values that are assigned to any variable or field with this name."""
    values = (_assigned(tokens, index, name) for index in range(len(tokens)) if tokens[index].value == name)
    return [value for value in values if value]


def nested_assignments(tokens: list[Token], parent: str, name: str) -> list[Value]:
    """Returns the values of `parent = { name: VALUE }` and of `parent.name = VALUE`."""
    values = [table.field(name) for table in assignments(tokens, parent)]
    for index, token in enumerate(tokens):
        if token.value != parent:
            continue
        following = index + 2 if token.is_string else index + 1
        if following < len(tokens) and tokens[following].text == ".":
            values.append(_assigned(tokens, following + 1, name))
        elif following < len(tokens) and tokens[following].text == "[":
            values.append(_assigned(tokens, following, name))
    return [value for value in values if value]


def _assigned(tokens: list[Token], index: int, name: str) -> Value | None:
    """Returns the value after `name =`, `name:`, `"name":` or `["name"] =`, if one of them starts at `index`."""
    if index < len(tokens) and tokens[index].text == "[":
        index += 1
    if index >= len(tokens) or tokens[index].value != name:
        return None

    index += 1
    if tokens[index - 1].is_string and index < len(tokens) and tokens[index].text == "]":
        index += 1
    if index + 1 < len(tokens) and tokens[index].text in ("=", ":"):
        return Value(tokens, index + 1)
    return None
