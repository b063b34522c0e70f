"""Reads a Java properties file, such as sip-communicator.properties."""

import re

from ..workspace import Source
from .hocon import Setting

_PROPERTY = re.compile(r"^[ \t]*([^#!\s=:][^\s=:]*)[ \t]*[=:]?[ \t]*((?:\\\r?\n|[^\r\n])*)", re.MULTILINE)


def parse(source: Source) -> dict[str, Setting]:
    """Returns the last value of each property, which is the one that Java uses."""
    settings = {}
    for match in _PROPERTY.finditer(source.text):
        value = re.sub(r"\\\r?\n[ \t]*|\\(?=[:=#!])", "", match[2])
        settings[match[1]] = Setting(value.strip(), source.where(match.start()))
    return settings
