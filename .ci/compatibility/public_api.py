"""Reads a crate's public API from the output of .ci/compatibility/rustdoc-json."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The internal crates whose items each crate re-exports.
INTERNAL = {
    "proxy": ["proxy_config", "haproxy_import", "proxy_base", "proxy_routing"],
    "controller": ["controller_api", "controller_plan", "controller_objects", "controller_rest", "controller_kubernetes"],
}
# The keys of rustdoc JSON whose values are item IDs, or lists of them.
ID_KEYS = {"id", "fields", "implementations", "impls", "items", "tuple", "variants"}


def load(path: Path) -> Json:
    """Reads rustdoc JSON and removes `#[doc(hidden)]` from all items.

    cargo-semver-checks treats an item behind a hidden re-export as private, and would not check its fields or methods.
    """
    crate: Json = json.loads(path.read_bytes())
    for item in crate["index"].values():
        item["attrs"] = [attribute for attribute in item["attrs"] if attribute != {"other": "#[doc(hidden)]"}]
    return crate


def renumber(value: object, new_id: Callable[[int], int], key: str = "") -> Any:
    """Returns a copy of a part of rustdoc JSON in which all item IDs are replaced."""
    if isinstance(value, dict):
        return {name: renumber(inner, new_id, "id" if key == "links" else name) for name, inner in value.items()}
    if isinstance(value, list):
        return [renumber(inner, new_id, key) for inner in value]
    return new_id(value) if isinstance(value, int) and key in ID_KEYS else value


def merge(crate: Json, internal: Json) -> None:
    """Adds the items of an internal crate to `crate`, because rustdoc JSON omits the items of other crates."""
    known = {(item["kind"], *item["path"]): int(number) for number, item in crate["paths"].items()}
    offset = 1 + max(map(int, [*crate["index"], *crate["paths"]]))
    crates = {other["name"]: int(number) for number, other in crate["external_crates"].items()}
    crate_ids = {0: 0} | {int(number): crates[other["name"]] for number, other in internal["external_crates"].items()}

    def new_id(number: int) -> int:
        item = internal["paths"].get(str(number))
        return known.get((item["kind"], *item["path"]), number + offset) if item else number + offset

    for table in ("index", "paths"):
        for number, item in internal[table].items():
            key = str(new_id(int(number)))
            if item["crate_id"] == 0 or key not in crate[table]:
                crate[table][key] = renumber(item, new_id) | {"crate_id": crate_ids[item["crate_id"]]}


def load_merged(directory: str, name: str) -> Json:
    """Reads a crate together with those of its internal crates that exist in this release."""
    crate = load(Path(directory, "doc", f"{name}.json"))
    for path in (Path(directory, "doc", f"{internal}.json") for internal in INTERNAL.get(name, [])):
        if path.exists():
            merge(crate, load(path))
    return crate


def public_items(crate: Json) -> Iterator[tuple[str, Json | None]]:
    """Yields every public path, including those of variants, with its item. An item of another crate is `None`."""

    def below(parent: Json, prefix: str, ancestors: tuple[int, ...]) -> Iterator[tuple[str, Json | None]]:
        if parent["id"] in ancestors:
            return

        for child in parent["inner"].get("enum", {}).get("variants", []):
            variant = crate["index"][str(child)]
            yield f"{prefix}::{variant['name']}", variant

        for child in parent["inner"].get("module", {}).get("items", []):
            item = crate["index"][str(child)]
            # The fuzz targets exist only with `--cfg fuzzing`.
            if item["visibility"] != "public" or item["name"] == "fuzzing":
                continue

            path = f"{prefix}::{item['name']}"
            if use := item["inner"].get("use"):
                path = prefix if use["is_glob"] else f"{prefix}::{use['name']}"
                item = crate["index"].get(str(use["id"]))

            if path != prefix:
                yield path, item
            if item:
                yield from below(item, path, (*ancestors, parent["id"]))

    root = crate["index"][str(crate["root"])]
    return below(root, root["name"], ())
