"""The commands and scripts in the pages of the manual."""

import re
import subprocess
import sys

from harness.checks import expect
from harness.folders import files_in
from harness.paths import DOCS


def fenced(text): return re.findall(r"^```\w*\n(.*?)^```$", text, re.M | re.S)


def extract(world, place, version):
    """Runs the script at the end of BackupFormat.md. Returns the files that it has written, or why it has failed."""
    script = fenced((DOCS / "Reference/BackupFormat.md").read_text())[-1]
    path, out = world.path("script"), world.path("out")
    expect(len(script.splitlines()) <= 100, f"the script has {len(script.splitlines())} lines")
    path.write_text(script)
    done = subprocess.run([sys.executable, path, place.directory, place.key or "-", version, out], capture_output=True,
                          timeout=90)
    return done.stderr.decode() if done.returncode else files_in(out)
