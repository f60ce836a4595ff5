"""An ffp2p model as a PyTorch module: Model("model.safetensors")(images) gives the probabilities of its `classes`.

Images are N x planes x rows x columns, 0 to 255; for a model with a backbone, N x 1 x 1 x 960 features (docs/DATA.md).
Needs torch and safetensors. What it does: docs/reference/TRAINING.md."""
import json

import torch
from safetensors import safe_open
from torch.nn import functional as F

COLOURS = torch.tensor([[1.0, 1, 1], [1, 0, -1], [1, -2, 1]]) / torch.tensor([[3.0], [2], [6]]).sqrt()
SIGNS = torch.tensor([[[1.0, 1], [1, 1]], [[1, -1], [1, -1]], [[1, 1], [-1, -1]], [[1, -1], [-1, 1]]])
DEVIATIONS = torch.tensor([[3.0, 0.7, 0.75, 0.3], [1.1, 0.075, 0.09, 0.05], [0.55, 0.05, 0.055, 0.05]])
POWERS = {"squares": 2, "activities": 1}
HIDDEN = {"linear": [], "mlp": ["head"], "conv": ["head", "head_next"]}


def averaged(x, most):
    """Maps averaged to at most so many places a side."""
    return F.adaptive_avg_pool2d(x, [min(most, side) for side in x.shape[2:]]) if x.dim() == 4 else x


def scaled(x, groups=1, power=2):
    """Each group of each row with mean square 1, or with mean 1 for a power of 1."""
    parts = x.unflatten(1, (groups, -1))
    return (parts * (parts.pow(power).mean(2, keepdim=True) + 1e-12).pow(-1 / power)).flatten(1)


class Model(torch.nn.Module):
    def __init__(self, path):
        super().__init__()
        with safe_open(path, framework="pt") as file:
            spec, self.classes = (json.loads(file.metadata()[f"ffp2p.{key}"]) for key in ("spec", "classes"))
            for name in file.keys():
                self.register_buffer(name.replace(".", "_"), file.get_tensor(name))
        self.net, self.by_goodness = spec["network"], spec["classifier"] == "goodness"

    def normed(self, x, name, bias=None):
        mean, var = (getattr(self, f"{name}_running_{of}") for of in ("mean", "var"))
        return F.batch_norm(x, mean, var, bias=bias, eps=1e-5).relu()

    def by_maps(self, x):
        """The logits of a network with batch normalisation."""
        if self.net.get("whiten"):
            colours = COLOURS if x.shape[1] == 3 else COLOURS[:1].sum(1, keepdim=True)
            filters = torch.einsum("kc,kv,vij->kvcij", colours, 0.5 / DEVIATIONS[: x.shape[1]], SIGNS)
            filters = torch.stack([filters, -filters], 2).flatten(0, 2).to(x)
            x = F.conv2d(F.pad(x, (0, 1, 0, 1), mode="replicate"), filters).relu()
        for i, word in enumerate(self.net["layers"][1:]):
            parts = str(word).split("+")
            for part, name in zip(parts, [f"layers_{i}_first", f"layers_{i}"][-len(parts) :]):
                weight, bias = getattr(self, f"{name}_weight"), getattr(self, f"{name}_bias")
                x = F.conv2d(x, weight, padding=1) if weight.dim() == 4 else F.linear(x.flatten(1), weight)
                x = self.normed(F.max_pool2d(x, 2) if part.endswith("p2") else x, name, bias)
        contrast, classes = self.net.get("contrast", {}), len(self.classes)
        if contrast.get("goodness_head"):  # In each shard, each class owns a group of channels.
            x = averaged(x.pow(POWERS[contrast["goodness"]]), 1).reshape(len(x), self.net["shards"], -1).mean(1)
            groups = x.tensor_split([at * x.shape[1] // classes for at in range(1, classes)], 1)
            return contrast["scale"] * torch.stack([group.mean(1) for group in groups], 1)
        x = averaged(x, 7 if self.net.get("head") == "conv" else 4)
        for name in HIDDEN[self.net.get("head", "linear")]:
            weight, shards = getattr(self, f"layers_{i}_{name}_weight"), self.net["shards"]
            if weight.dim() == 4:
                x = F.conv2d(x, weight, padding=1, groups=shards)
            else:
                x = x.reshape(len(x), shards, -1)
                x = torch.einsum("nsr,sur->nsu", x, weight.unflatten(0, (shards, -1))).flatten(1)
            x = averaged(self.normed(x, f"layers_{i}_{name}"), 4)
        return F.linear(x.flatten(1), getattr(self, f"heads_{i}_weight"))

    def by_rows(self, x, first):
        """The logits and the goodness of each layer from `first` on."""
        power = POWERS[self.net.get("contrast", {}).get("goodness", "squares")]
        for i in range(len(self.net["layers"]) - 1):
            h = F.linear(x, getattr(self, f"layers_{i}_weight"), getattr(self, f"layers_{i}_bias")).relu()
            x = scaled(h, self.net["shards"], power)
            if i >= first:
                yield F.linear(x, getattr(self, f"heads_{i}_weight")), h.pow(power).sum(1)

    def forward(self, images):
        net, x, classes, (h, w) = self.net, images.float() / 255, len(self.classes), images.shape[2:]
        if net.get("views", 1) > 1:  # Mirrored, and moved by a pixel.
            wide = F.pad(x, (1, 1, 1, 1), mode="reflect")
            seen = [it[..., a : a + h, a : a + w] for a in (1, 0, 2) for it in (wide, wide.flip(3))]
            x = torch.cat(seen[: net["views"]])
        x = x.flatten(1)
        x = scaled(x - x.mean(1, keepdim=True)) if net.get("contrast_normalization") else x
        if net["objective"] == "softmax":
            x = (x * 255 - 128) / 32 if net.get("standardized") else scaled(x)
            if net.get("norm") == "batch":
                logits = self.by_maps(x.unflatten(1, images.shape[1:]))
                return logits.unflatten(0, (-1, len(images))).mean(0).softmax(1)
            return torch.stack([logits for logits, _ in self.by_rows(x, 0)]).mean(0).softmax(1)
        if net["label_embedding"] == "none":
            x = (x * 255 - 128) / 32 if net.get("standardized") else scaled(x)
            return sum(logits for logits, _ in self.by_rows(x, int(len(net["layers"]) > 2))).softmax(1)
        x = F.pad(x, (classes, 0)) if net["label_embedding"] == "append" else x
        labels = torch.eye(classes) if self.by_goodness else torch.full((1, classes), 1 / classes)
        x = torch.stack([torch.cat([(net["label_strength"] * it).to(x).expand(len(x), -1), x[:, classes:]], 1) for it in labels], 1)
        logits, goodness = map(sum, zip(*self.by_rows(scaled(x.flatten(0, 1)), int(len(net["layers"]) > 2))))
        return (goodness.unflatten(0, (-1, classes)) if self.by_goodness else logits).softmax(1)
