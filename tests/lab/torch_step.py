"""One step of two small stages in PyTorch, for the test `a_step_equals_that_of_pytorch`.

python3 tests/lab/torch_step.py > src/ff/src/tests/torch_step.txt
"""

import math

import torch
from torch.nn import functional

before, changes = {}, {}


def noise(name, shape):
    """The same numbers as `noise` in src/ff/src/tests/stages.rs: -1 to 1."""
    state, values = 0, []
    for byte in name.encode():
        state = (31 * state + byte) % 65521
    for _ in range(math.prod(shape)):
        state = (state * 1103515245 + 12345) % 2**31
        values.append((state >> 15) / 32768 - 1)
    return torch.tensor(values, dtype=torch.float64).view(shape)


def tensor(name, *shape):
    before[name] = (name.endswith(("gain", "var")) + 0.3 * noise(name, shape)).requires_grad_()
    return before[name]


def normalised(name, x, gain=None, bias=None):
    axes = [0, *range(2, x.dim())]
    for part, value in [("running_mean", x.mean(axes)), ("running_var", x.var(axes, correction=0))]:
        changes[f"{name}.{part}"] = 0.1 * (value - tensor(f"{name}.{part}", x.shape[1]))
    return functional.batch_norm(x, None, None, gain, bias, training=True)


def unit(name, x, channels, side, stride=1):
    x = functional.conv2d(x, tensor(f"{name}.weight", channels, x.shape[1], side, side), None, stride, side // 2)
    return normalised(name, x, tensor(f"{name}.gain", channels), tensor(f"{name}.bias", channels))


def block(name, x, channels, stride):
    skipped = x if stride == 1 else unit(f"{name}.downsample", x, channels, 1, stride)
    inner = unit(f"{name}.conv1", x, channels, 3, stride).relu()
    return (unit(f"{name}.conv2", inner, channels, 3) + skipped).relu()


def main():
    means, deviations = torch.tensor([[0.485, 0.456, 0.406], [0.229, 0.224, 0.225]]).view(2, 1, 3, 1, 1)
    x = (noise("pixels", (8, 3, 26, 22)) / 2 + 0.5 - means) / deviations
    x = functional.max_pool2d(unit("layers.0.stem", x, 4, 7, 2).relu(), 3, 2, 1)
    x = block("layers.0.1", block("layers.0.0", x, 4, 1), 4, 1)
    hidden = functional.adaptive_avg_pool2d(x, 2).flatten(1) @ tensor("layers.0.head.weight", 256, 16).T
    lower = normalised("layers.0.head", hidden).relu() @ tensor("heads.0.weight", 4, 256).T
    x = block("layers.1.1", block("layers.1.0", x.detach(), 6, 2), 6, 1)
    features = normalised("layers.1.head", x.mean((2, 3))) + tensor("layers.1.head.bias", 6)
    upper = features @ tensor("heads.1.weight", 4, 6).T
    for logits in lower, upper:
        functional.cross_entropy(logits, torch.arange(8) % 4, label_smoothing=0.1).backward()
    for name, value in before.items():
        # The first stage, without its head, learns at half the rate.
        rate = 0.5 if name.startswith("layers.0") and "head" not in name else 1
        change = changes[name] if name in changes else -rate * value.grad
        print(name, f"{change.norm().item():.6g}", f"{(change * noise('direction', change.shape)).sum().item():.6g}")


if __name__ == "__main__":
    main()
