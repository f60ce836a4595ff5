"""What a user would write instead of ffp2p: a linear probe on DINOv2, and LoRA with backpropagation in PyTorch.

    python tests/lab/rivals.py DIR [SIDE] [EPOCHS] [NETWORK]

DIR has train/CLASS and test/CLASS. Both weigh the classes equally, and use one thread.
Needs torch, transformers, peft, scikit-learn and pillow.
"""

import pathlib
import sys
import time

import numpy as np
import torch
from peft import LoraConfig, get_peft_model
from PIL import Image
from sklearn.linear_model import RidgeClassifierCV
from sklearn.metrics import balanced_accuracy_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from torch.nn import functional
from transformers import AutoModel

BATCH = 16


def read(folder, side):
    files = sorted(folder.glob("*/*"))
    pixels = np.stack([np.asarray(Image.open(file).convert("RGB").resize((side, side))) for file in files]) / 255
    photos = torch.tensor((pixels - [0.485, 0.456, 0.406]) / [0.229, 0.224, 0.225]).float().permute(0, 3, 1, 2)
    return photos, torch.tensor(np.unique([file.parent.name for file in files], return_inverse=True)[1])


def pooled(tokens):
    tokens = functional.layer_norm(tokens, tokens.shape[-1:])
    return torch.cat([tokens[:, 0], tokens[:, 1:].mean(1)], 1)


@torch.inference_mode()
def probe(photos, labels, test, _epochs, name):
    network = AutoModel.from_pretrained(name)

    def features(some):
        states = (network(batch, output_hidden_states=True).hidden_states[3::3] for batch in some.split(BATCH))
        return torch.cat([torch.cat([pooled(tokens) for tokens in blocks], 1) for blocks in states]).numpy()

    ridge = make_pipeline(StandardScaler(), RidgeClassifierCV(np.logspace(0, 5, 11), class_weight="balanced"))
    return ridge.fit(features(photos), labels.numpy()).predict(features(test))


def lora(photos, labels, test, epochs, name):
    network = get_peft_model(AutoModel.from_pretrained(name), LoraConfig(r=8, target_modules="all-linear"))
    weights = 1 / labels.bincount()
    head = torch.nn.Linear(2 * network.config.hidden_size, len(weights))
    optimizer = torch.optim.AdamW([*network.parameters(), *head.parameters()])
    batches = [batch for _ in range(epochs) for batch in torch.randperm(len(labels)).split(BATCH)]
    schedule = torch.optim.lr_scheduler.OneCycleLR(optimizer, 1e-3, len(batches), pct_start=0.15)

    def scores(some):
        return head(pooled(network(some).last_hidden_state))

    for step, batch in enumerate(batches):
        seen = photos[batch].flip(3) if step % 2 else photos[batch]
        optimizer.zero_grad()
        functional.cross_entropy(scores(seen), labels[batch], weights).backward()
        optimizer.step()
        schedule.step()
    with torch.inference_mode():
        return torch.cat([scores(batch).argmax(1) for batch in test.split(BATCH)]).numpy()


def main(folder, side="140", epochs="3", network="facebook/dinov2-small"):
    torch.set_num_threads(1)
    torch.manual_seed(1)
    photos, labels = read(pathlib.Path(folder, "train"), int(side))
    test, truth = read(pathlib.Path(folder, "test"), int(side))
    for method in probe, lora:
        began = time.process_time()
        recall = balanced_accuracy_score(truth, method(photos, labels, test, int(epochs), network))
        print(f"{method.__name__}: mean recall {100 * recall:.1f} %, {time.process_time() - began:.0f} s", flush=True)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if 2 <= len(sys.argv) <= 5 else __doc__)
