"""Keeps what only Python knows of a model in the metadata of its safetensors file. The program ignores it."""

import json
from typing import Any

KEY = "ffp2p.python"
LENGTH_BYTES = 8


def _split(model: bytes) -> tuple[dict[str, Any], bytes]:
    end = LENGTH_BYTES + int.from_bytes(model[:LENGTH_BYTES], "little")
    return json.loads(model[LENGTH_BYTES:end]), model[end:]


def with_extras(model: bytes, extras: dict[str, Any]) -> bytes:
    header, tensors = _split(model)
    header["__metadata__"][KEY] = json.dumps(extras, default=str)
    text = json.dumps(header).encode()
    # The tensors stay aligned.
    text += b" " * (-len(text) % LENGTH_BYTES)
    return len(text).to_bytes(LENGTH_BYTES, "little") + text + tensors


def extras(model: bytes) -> dict[str, Any]:
    return dict(json.loads(_split(model)[0]["__metadata__"].get(KEY, "{}")))


def lists_samples(model: bytes) -> bool:
    """Whether it has the record of training samples that versions 0.6 to 0.8 put into a model."""
    spec = json.loads(_split(model)[0]["__metadata__"]["ffp2p.spec"])
    split = spec["form"].get("conventions", {}).get("split", {})
    return "trained" in split or bool(split.get("inherited", {}).get("listed"))
