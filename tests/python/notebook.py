"""Whether the example notebook runs, and whether the program moves no cursor in a notebook.

    python tests/python/notebook.py PROGRAM

Needs nbclient, ipykernel and the dependencies of the package.
"""

import os
import sys
import tempfile
from pathlib import Path

import nbformat
from nbclient import NotebookClient

ROOT = Path(__file__).parents[2]
CELL_SECONDS = 900

program = Path(sys.argv[1]).resolve()
notebook = nbformat.read(ROOT / "examples/tour.ipynb", as_version=4)
notebook.cells.append(nbformat.v4.new_code_cell("!ffp2p train digits:2000+200 --epochs 2"))
with tempfile.TemporaryDirectory() as folder:
    os.environ["PATH"] = f"{program.parent}{os.pathsep}{os.environ['PATH']}"
    os.environ.update(PYTHONPATH=str(ROOT / "src/python"), XDG_STATE_HOME=folder, XDG_CACHE_HOME=folder, CI="")
    NotebookClient(notebook, timeout=CELL_SECONDS, resources={"metadata": {"path": folder}}).execute()
    assert Path(folder, "diabetes.onnx").is_file()

for cell in notebook.cells:
    for output in cell.get("outputs", []):
        print(output.get("text") or output["data"]["text/plain"])
said = "".join(output.text for output in notebook.cells[-1].outputs)
assert "epoch 2" in said and "\x1b" not in said, said
