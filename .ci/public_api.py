#!/usr/bin/env python3
"""Lists the public API from rustdoc's JSON files, one promise a line. A release's lines must all stay.

    public_api.py target/doc/ffp2p*.json

Whatever cannot grow (an exhaustive enum or struct, the required items of a trait) has its members on one line, so that
an addition changes that line. Types go by their last name, and parameters by their type: moving and renaming within
a package change nothing. cargo-public-api does neither.
"""

import json
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

Json = Any

# Compilers differ in the other automatic traits.
AUTO_TRAITS = {"Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"}
UNSTABLE_TRAITS = {"StructuralPartialEq", "TrivialClone"}


def listed(nodes: Iterable[Json], separator: str = ", ") -> str:
    return separator.join(map(shown, nodes))


def signature(function: Json) -> str:
    inputs = listed(kind for _, kind in function["inputs"])
    return f"({inputs})" + (f" -> {shown(function['output'])}" if function["output"] else "")


def generics(node: Json) -> str:
    named = [param for param in node["params"] if not param["name"].startswith("impl ")]
    both = named + node["where_predicates"]
    return f"<{listed(both)}>" if both else ""


def shown(node: Json) -> str:
    """A type, a bound or a generic parameter, roughly as Rust writes it."""
    match node:
        case None:
            return ""
        case str():
            return node
        case list():
            return listed(node, " + ")
        case {"path": path, "args": args}:
            return f"{path.split('::')[-1]}{shown(args)}"
        case {"angle_bracketed": {"args": args, "constraints": constraints}}:
            return f"<{listed(args + constraints)}>" if args or constraints else ""
        case {"parenthesized": {"inputs": inputs, "output": output}}:
            return f"({listed(inputs)}) -> {shown(output) or '()'}"
        case {"borrowed_ref": {"lifetime": lifetime, "is_mutable": is_mutable, "type": inner}}:
            return "&" + (f"{lifetime} " if lifetime else "") + ("mut " if is_mutable else "") + shown(inner)
        case {"tuple": parts}:
            return f"({listed(parts)})"
        case {"slice": inner}:
            return f"[{shown(inner)}]"
        case {"array": {"type": inner, "len": length}}:
            return f"[{shown(inner)}; {length}]"
        case {"impl_trait": bounds}:
            return f"impl {shown(bounds)}"
        case {"dyn_trait": {"traits": traits}}:
            return f"dyn {shown(traits)}"
        case {"function_pointer": {"sig": function}}:
            return f"fn{signature(function)}"
        case {"self_type": owner, "name": name}:
            return f"{shown(owner)}::{name}"
        case {"trait": trait}:
            return ("?" if node.get("modifier") == "maybe" else "") + shown(trait)
        case {"name": name, "binding": bounds} | {"name": name, "kind": bounds} | {"type": name, "bounds": bounds}:
            return f"{shown(name)}: {shown(bounds)}".removesuffix(": ")
        case {"bounds": inner} | {"expr": inner} | {"type": inner}:
            return shown(inner)
        case dict() if len(node) == 1:
            return listed(node.values())
    sys.exit(f"rustdoc's format has changed; teach `shown` this: {node}")


class Package:
    """The items of one JSON file."""

    def __init__(self, path: Path) -> None:
        content = json.loads(path.read_text())
        self.index: dict[int, Json] = {int(key): item for key, item in content["index"].items()}
        self.root: Json = self.index[content["root"]]

    def items(self, ids: Iterable[int | None]) -> list[Json]:
        return [self.index[key] for key in ids if key in self.index]

    def public(self, ids: Iterable[int | None]) -> list[Json]:
        return [item for item in self.items(ids) if item["visibility"] == "public"]

    def members(self, module: Json, path: str) -> Iterator[str]:
        for item in self.public(module["inner"]["module"]["items"]):
            use = item["inner"].get("use")
            if use is None:
                yield from self.lines(item, f"{path}::{item['name']}")
            elif use["id"] not in self.index:
                yield f"{path}::{use['name']} is re-exported"
            elif use["is_glob"]:
                yield from self.members(self.index[use["id"]], path)
            else:
                yield from self.lines(self.index[use["id"]], f"{path}::{use['name']}")

    def lines(self, item: Json, path: str) -> Iterator[str]:
        [(kind, inner)] = item["inner"].items()
        match kind:
            case "module":
                yield from self.members(item, path)
            case "function":
                is_async = " async" if inner["header"]["is_async"] else ""
                yield f"{path}{generics(inner['generics'])}{signature(inner['sig'])}{is_async}"
                if inner["header"]["is_const"]:
                    yield f"{path} is const"
            case "struct" | "variant":
                yield from self.fields(item, path)
            case "enum":
                variants = self.items(inner["variants"])
                if "non_exhaustive" not in item["attrs"]:
                    yield f"{path} has only {listed(variant['name'] for variant in variants)}"
                for variant in variants:
                    yield from self.lines(variant, f"{path}::{variant['name']}")
            case "trait":
                members = self.items(inner["items"])
                required = [member for member in members if not member["inner"].get("function", {}).get("has_body")]
                yield f"{path} requires {listed(inner['bounds'] + sorted(member['name'] for member in required))}"
                for member in members:
                    yield from self.lines(member, f"{path}::{member['name']}")
            case "constant" | "static" | "assoc_const" | "assoc_type" | "type_alias":
                yield f"{path}: {shown(inner['type'])}"
            case _:
                yield f"{path} is a {kind}"
        if kind in ("struct", "enum"):
            yield from self.implementations(inner["impls"], path + generics(inner["generics"]))

    def fields(self, item: Json, path: str) -> Iterator[str]:
        [(kind, inner)] = item["inner"].items()
        ids = []
        is_open = "non_exhaustive" in item["attrs"]
        match inner["kind"]:
            case {"tuple": parts}:
                ids = parts
            case {"plain": named} | {"struct": named}:
                ids = named["fields"]
                is_open |= named["has_stripped_fields"]
        visible = self.items(ids) if kind == "variant" else self.public(ids)
        fields = sorted(f"{field['name']}: {shown(field['inner'])}" for field in visible)
        if is_open or len(visible) < len(ids):
            yield f"{path} {{..}}"
            yield from (f"{path}.{field}" for field in fields)
        else:
            yield f"{path} {{{listed(fields)}}}"

    def implementations(self, ids: list[int], path: str) -> Iterator[str]:
        for block in (item["inner"]["impl"] for item in self.items(ids)):
            trait = shown(block["trait"])
            is_promise = trait in AUTO_TRAITS if block["is_synthetic"] else trait not in UNSTABLE_TRAITS
            if not trait:
                for member in self.public(block["items"]):
                    yield from self.lines(member, f"{path}::{member['name']}")
            elif is_promise and not block["blanket_impl"] and not block["is_negative"]:
                target = shown(block["for"])
                yield f"{path} implements {trait}" + ("" if path.endswith(f"::{target}") else f" for {target}")


def main(files: list[str]) -> None:
    packages = [Package(Path(file)) for file in files]
    lines = {line for package in packages for line in package.members(package.root, package.root["name"])}
    print("\n".join(sorted(lines)))


if __name__ == "__main__":
    main(sys.argv[1:] or sys.exit(__doc__))
