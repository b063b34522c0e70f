"""Reads Prosody's configuration with the files that it includes."""

import glob
import os
import re
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from .. import services
from ..workspace import Source, Workspace
from . import tokens
from .tokens import Value

# `prosodyctl install` uses the last one.
MODULE_DIRECTORIES = (
    Path("/usr/local/lib/prosody/modules"),
    Path("/usr/lib/prosody/modules"),
    Path("/var/lib/prosody/custom_plugins"),
)
# The options that name files of which each machine has its own.
_OWN_FILES = ("key", "certificate", "https_certificate", "cafile", "database", "pidfile", "roompin_key_file")
_LOG = re.compile(r"\blog\b|\.err$")


@dataclass(frozen=True)
class Setting:
    source: Source
    value: Value

    @property
    def where(self) -> str:
        return self.source.where(self.value.first.start)

    @property
    def host(self) -> str | None:
        """The VirtualHost or Component to which the setting belongs, or None if it is global."""
        code = [token for token in self.value.tokens[: self.value.index] if token.text != "("]
        hosts = [name.value for keyword, name in pairwise(code) if keyword.text in ("VirtualHost", "Component")]
        return hosts[-1] if hosts else None


def load(workspace: Workspace, main: Path) -> list[Source]:
    """Returns the main file, and each file that an `Include` with a literal path adds."""
    sources: list[Source] = []
    pending = [main]
    while pending:
        path = pending.pop(0)
        source = workspace.open(path, services.PROSODY)
        if source in sources:
            continue

        sources.append(source)
        code = [token for token in tokens.lua(source.text) if token.text != "("]
        for keyword, pattern in pairwise(code):
            if keyword.text in ("Include", "include") and pattern.is_string:
                pending += map(Path, sorted(glob.glob(str(path.parent / pattern.value))))
    return sources


def settings(sources: list[Source], name: str) -> list[Setting]:
    """Returns each assignment of an option, in any section."""
    return [Setting(source, value) for source in sources for value in tokens.assignments(tokens.lua(source.text), name)]


def named_files(sources: list[Source]) -> list[Path]:
    """Returns the files that options name, such as a key for tokens, and the targets of those that are links."""
    code = [token for source in sources for token in tokens.lua(source.text) if token.text != "="]
    names = [it.value for option, it in pairwise(code) if option.text.isidentifier() and option.text not in _OWN_FILES]

    paths = [Path(it) for it in names if it.startswith("/") and os.path.isfile(it) and not _LOG.search(it)]
    return [it for path in paths for it in (path, path.resolve())]


def module_directories(sources: list[Source]) -> list[Path]:
    configured = [Path(path) for it in settings(sources, "plugin_paths") for path in it.value.strings()]
    return [*configured, *MODULE_DIRECTORIES]


def module_files(sources: list[Source], names: list[str]) -> list[Path]:
    """Returns the files and directories of those modules that are installed."""
    directories = module_directories(sources)
    paths = (it / f"mod_{name}{suffix}" for it in directories for name in names for suffix in (".lua", ""))
    return [path for path in paths if path.exists()]


def module_names(sources: list[Source]) -> list[str]:
    """Returns the modules that the configuration enables, or uses for a login or a component."""
    names = [name for it in settings(sources, "modules_enabled") for name in it.value.strings()]
    names += [f"auth_{it.value.string}" for it in settings(sources, "authentication")]

    for source in sources:
        code = [token for token in tokens.lua(source.text) if token.text not in "(),"]
        names += [name.value for word, name in zip(code, code[2:]) if word.text == "Component" and name.is_string]
    return names
