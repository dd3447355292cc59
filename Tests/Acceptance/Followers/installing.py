"""What the pages tell a new user of Python to type. Tests/release tries the wheel of a release."""

import os
import re
import shutil
import zipfile

from harness.checks import same
from harness.clients import find
from harness.commands import Client
from harness.paths import REPOSITORY
from harness.processes import present
from harness.sites import Local
from harness.small_models import safetensors

from .following import python


def blocks(page): return re.findall(r"```python\n(.*?)```", (REPOSITORY / page).read_text(), re.S)


def test_pip_says_which_program_it_takes_from_a_git_url(world):
    """It takes the last commit, and passes over a script and another program that have the name."""
    script, other, wheels = world.path("script"), world.path("other"), world.path("wheels")
    for folder in (script, other):
        folder.mkdir()
    (script / "holdfast").write_text("#!/bin/sh\necho holdfast pipe\n")
    (script / "holdfast").chmod(0o755)
    shutil.copy("/bin/true", other / "holdfast")
    path = os.pathsep.join(map(str, [script, other, world.program.parent, "/usr/bin"]))
    url = f"git+{REPOSITORY.as_uri()}#subdirectory=Sources/Python"
    words = [find("uv/pip"), "wheel", "--no-deps", "--no-index", "--no-cache-dir", "--no-build-isolation",
             "--wheel-dir", wheels, url]
    pip = Client(world, words, present(world.environment | {"PATH": path, "HOLDFAST_PROGRAM": None}))
    pip.end(says=f"uses a copy of the program {world.program}.")
    with zipfile.ZipFile(*wheels.glob("holdfast_store-*+found.program-*.whl")) as wheel:
        same(wheel.getinfo("holdfast/bin/holdfast").file_size, world.program.stat().st_size, "the program's size is")


def test_the_python_of_the_pages_runs(world):
    """Each loop ends after its first round here. python_trainers.py runs the block that needs PyTorch."""
    (world.work / "weights").mkdir()
    (world.work / "weights/model.safetensors").write_bytes(safetensors({"embeddings.weight": (3, 4)}))
    for page, says in (("README.md", "(3, 4)"), ("Docs/Operations/Python.md", "put jobs/7 b'new'")):
        script = "".join(block + "    break\n" for block in blocks(page) if "state_dict" not in block)
        python(Local(world), script, HOLDFAST_LOCAL="store").end(says=says)
