"""Reads nginx's configuration with the files that it includes, and adds lines to it."""

import glob
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from .. import marks, services
from ..problem import Problem
from ..workspace import Source, Workspace

MAX_INCLUDE_DEPTH = 16

# As in nginx, a quote, `#` and `}` are special only at the start of a word.
_TOKEN = re.compile(
    r"""(?P<skip> \s+ | \#[^\n]* )
       | [{};] | "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*' | (?:\\.|\$\{|[^\s{;\\])+""",
    re.VERBOSE | re.DOTALL,
)
# The body of a directive such as `content_by_lua_block` is Lua.
_LUA_TOKEN = re.compile(r"""--\[(=*)\[.*?\]\1\]|--[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[{}]""", re.DOTALL)
_REST_OF_LINE = re.compile(r"[ \t]*(?:#[^\n]*)?\r?(?:\n|\Z)")


@dataclass(eq=False)
class Directive:
    source: Source
    start: int
    end: int
    # The name and the arguments as they are written.
    words: list[str]
    parent: "Directive | None"
    # The directives of a block. Those of an included file follow their `include`.
    children: list["Directive"] = field(default_factory=list)

    @property
    def name(self) -> str:
        return self.words[0]

    @property
    def arguments(self) -> list[str]:
        return [word[1:-1] if word[0] in "\"'" else word for word in self.words[1:]]

    @property
    def value(self) -> str:
        return " ".join(self.arguments)

    @property
    def where(self) -> str:
        return self.source.where(self.start)

    def all(self, name: str) -> list["Directive"]:
        return [child for child in self.children if child.name == name]

    def descendants(self, name: str) -> Iterator["Directive"]:
        return (directive for directive in self.walk() if directive.name == name)

    def walk(self) -> Iterator["Directive"]:
        """Yields this directive, and all that it contains."""
        yield self
        for child in self.children:
            yield from child.walk()

    def effective(self, name: str) -> list["Directive"]:
        """Returns the directives that apply in this block. A block inherits them only if it has none of its own."""
        own = self.all(name)
        if own or self.parent is None:
            return own
        return self.parent.effective(name)

    def on_one_line(self) -> str:
        """Returns the directive without comments, and with its included files in place."""
        if self.source.text[self.end - 1] == ";":
            return " ".join(self.words) + ";"
        if self.name.endswith("_by_lua_block"):
            raise Problem(f"{self.where}: cannot copy Lua code.")
        body = [child.on_one_line() for child in self.children if child.name != "include"]
        return " ".join([*self.words, "{", *body, "}"])

    def add_after(self, line: str) -> None:
        """Adds a marked line after this directive, with the same indentation."""
        text = self.source.text
        rest = _REST_OF_LINE.match(text, self.end)
        if not rest:
            raise Problem(f"{self.where}: cannot add a line after `{self.name}`. Put it on a line of its own.")

        start_of_line = text[text.rfind("\n", 0, self.start) + 1 : self.start]
        indentation = start_of_line[: len(start_of_line) - len(start_of_line.lstrip())]
        self.source.edit(marks.add_line(text, rest.end(), indentation + line))

    def add_before(self, line: str) -> None:
        text = self.source.text
        indentation = text[text.rfind("\n", 0, self.start) + 1 : self.start]
        if indentation.strip():
            raise self._not_on_own_line()
        self.source.edit(marks.add_line(text, self.start - len(indentation), indentation + line))

    def replace_text(self, old: str, new: str) -> None:
        """Replaces a part of the arguments, and marks the line. A line can have only one such edit."""
        text = self.source.text
        end = next(it for it in range(self.end, len(text) + 1) if _REST_OF_LINE.match(text, it))
        edit = marks.replace_text(self.start, text[self.start : end], old, new)
        if "\n" in edit.text or any(it.end == end and it != edit for it in self.source.edits):
            raise self._not_on_own_line()
        self.source.edit(edit)

    def _not_on_own_line(self) -> Problem:
        return Problem(f"{self.where}: cannot change this line. Put `{self.name}` on a line of its own.")

    def replace_number(self, number: int) -> None:
        """Replaces the only argument, and marks the line."""
        text = self.source.text
        old = f"{self.value};"
        if not text.endswith(old, 0, self.end) or not _REST_OF_LINE.match(text, self.end):
            raise Problem(f"{self.where}: cannot change this line. Put `{self.name} {old}` on a line of its own.")

        self.source.edit(marks.replace_number(self.end - len(old), self.value, number))


class Configuration:
    """All of nginx's configuration except `own_file`, which roompin-shard generates."""

    def __init__(self, workspace: Workspace, main: Path, own_file: Path) -> None:
        self._workspace = workspace
        self._directory = main.parent
        self._own_file = own_file
        self.root = Directive(workspace.open(main, services.NGINX), 0, 0, ["main"], None)
        self._read(self.root.source, self.root, 0)

    def includes_own_file(self, block: Directive) -> bool:
        patterns = (self._directory / include.value for include in block.all("include"))
        own = self._own_file
        return any(own.parent == pattern.parent and fnmatchcase(own.name, pattern.name) for pattern in patterns)

    def _read(self, source: Source, outer: Directive, depth: int) -> None:
        block = outer
        words: list[str] = []
        start = position = 0
        while match := _TOKEN.match(source.text, position):
            token, position = match[0], match.end()
            if match["skip"]:
                continue

            if token not in ("{", "}", ";"):
                if not words:
                    start = match.start()
                words.append(token)
            elif token == "}" and not words and block is not outer and block.parent:
                block.end = position
                block = block.parent
            elif token != "}" and words:
                directive = Directive(source, start, position, words, block)
                block.children.append(directive)
                words = []
                if token == "{" and directive.name.endswith("_by_lua_block"):
                    position = directive.end = _end_of_lua(source.text, position)
                elif token == "{":
                    block = directive
                elif directive.name == "include":
                    self._include(directive, block, depth)
            else:
                raise Problem(f"{source.where(match.start())}: unexpected `{token}`. Check the file with `nginx -t`.")

        if words or block is not outer:
            where = source.where(start if words else block.start)
            raise Problem(f"{where}: this directive does not end. Check the file with `nginx -t`.")

    def _include(self, include: Directive, block: Directive, depth: int) -> None:
        if depth == MAX_INCLUDE_DEPTH:
            raise Problem(f"{include.where}: the files include each other.")
        for name in sorted(glob.glob(str(self._directory / include.value))):
            if Path(name) != self._own_file:
                self._read(self._workspace.open(Path(name), services.NGINX), block, depth + 1)


def listen_address(listen: Directive) -> tuple[str, str]:
    """Returns the host, which may be empty, and the port of a `listen` directive. A Unix socket has no port."""
    address = listen.value.partition(" ")[0]
    host, _, port = address.rpartition(":")
    if port.isdecimal():
        return host, port
    return address, "" if address.startswith("unix:") else "80"


def listens_on(server: Directive, port: str) -> bool:
    return any(listen_address(listen)[1] == port for listen in server.all("listen"))


def server_names(server: Directive) -> list[str]:
    return [name.lower() for directive in server.all("server_name") for name in directive.arguments]


def _end_of_lua(text: str, position: int) -> int:
    depth = 1
    for match in _LUA_TOKEN.finditer(text, position):
        depth += {"{": 1, "}": -1}.get(match[0], 0)
        if depth == 0:
            return match.end()
    return len(text)
