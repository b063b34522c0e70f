"""Reads the scalar settings of a HOCON file, such as the bridge's jvb.conf."""

import re
from dataclasses import dataclass, field

from ..problem import Problem
from ..workspace import Source

_TOKEN = re.compile(
    r'''(?P<skip> [^\S\n]+ | (?:\#|//)[^\n]* )
       | """.*?"{3,} | "(?:\\.|[^"\\\n])*" | \$\{[^}\n]*\} | \+= | (?:(?!//)[^\s{}\[\],:="\#$+])+ | .''',
    re.VERBOSE | re.DOTALL,
)


@dataclass(frozen=True)
class Setting:
    # A substitution such as `${NAME}` is not resolved.
    value: str
    where: str


@dataclass
class Document:
    # The last value of each setting, by its full path. Lists are left out.
    settings: dict[str, Setting] = field(default_factory=dict)
    # The positions of the `include` statements, which are not followed.
    includes: list[str] = field(default_factory=list)
    has_root_braces: bool = False


def parse(source: Source) -> Document:
    document = Document()
    objects: list[list[str]] = []
    key: list[str] = []
    value: list[str] | None = None
    start = list_depth = 0

    for match in _TOKEN.finditer(source.text + "\n"):
        token = match[0]
        if match["skip"]:
            continue

        if token == "[" or list_depth:
            list_depth += {"[": 1, "]": -1}.get(token, 0)
        elif token == "{":
            document.has_root_braces |= not key and not objects
            objects.append(["".join(key)] if key else [])
            key, value = [], None
        elif token in ("\n", ",", "}"):
            if value:
                path = ".".join([name for names in objects for name in names] + ["".join(key)])
                document.settings[path] = Setting("".join(value), source.where(start))
            elif key[:1] == ["include"] and value is None:
                document.includes.append(source.where(start))
            elif key and token == "\n" and source.text[match.end() :].lstrip().startswith("{"):
                continue
            key, value = [], None

            if token == "}" and not objects:
                raise Problem(f"{source.where(match.start())}: unexpected `}}`.")
            if token == "}":
                objects.pop()
        elif value is not None:
            value.append(token.strip('"'))
        elif token in ("=", ":", "+="):
            value = []
        else:
            if not key:
                start = match.start()
            key.append(token.strip('"'))

    if objects or list_depth:
        raise Problem(f"{source.where(len(source.text.rstrip()))}: a closing bracket is missing.")
    return document


def values_in_lists(source: Source, name: str) -> list[str]:
    """Returns the values of all fields with this name, including those of objects in lists."""
    tokens = [match[0].strip('"') for match in _TOKEN.finditer(source.text) if not match["skip"]]
    return [value for key, sign, value in zip(tokens, tokens[1:], tokens[2:]) if key == name and sign in ("=", ":")]
