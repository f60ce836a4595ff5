"""Classifies texts with the ONNX export of a model that reads one text column.

    python examples/text_in_onnx.py tickets.onnx "My parcel is late" "Please refund me"

Needs onnxruntime and tokenizers.
"""

import json
import sys

import onnxruntime
from tokenizers import Tokenizer

session = onnxruntime.InferenceSession(sys.argv[1])
metadata: dict[str, str] = session.get_modelmeta().custom_metadata_map
tokenizer = Tokenizer.from_str(metadata["ffp2p.tokenizer"])
# Version 1 of tokenizers has this step. transformers still installs 0.23, which lacks it.
if hasattr(tokenizer, "compile"):
    tokenizer = tokenizer.compile()
texts = tokenizer.encode_batch(sys.argv[2:])
inputs = {"input_ids": [text.ids for text in texts], "attention_mask": [text.attention_mask for text in texts]}
for label, probabilities in zip(*session.run(["label", "probabilities"], inputs), strict=True):
    print(json.loads(metadata["ffp2p.classes"])[label], probabilities[label])
