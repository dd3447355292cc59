"""Makes a wheel with the program inside. pip calls `build_wheel` (PEP 517), and Cluster/release runs this file."""

from __future__ import annotations

import base64
import hashlib
import os
import platform
import re
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import TextIO

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

SOURCE = Path(__file__).resolve().parent
REPOSITORY = SOURCE.parents[1]


def write_wheel(program: Path, directory: Path, system: str, label: str = "") -> Path:
    """`system` is the wheel's platform tag, and `label` is added to its version."""
    project = tomllib.loads((SOURCE / "pyproject.toml").read_text("utf-8"))["project"]
    swift = next(SOURCE.parent.rglob("HoldfastVersion.swift")).read_text("utf-8")
    version = re.findall(r'let number = "(.+)"', swift)[0] + label
    name, tag = f"{project['name'].replace('-', '_')}-{version}", f"py3-none-{system}"
    sources = [SOURCE / "_holdfast_command.py", SOURCE / "holdfast/py.typed", *sorted(SOURCE.glob("holdfast/**/*.py"))]
    files = {str(path.relative_to(SOURCE)): path.read_bytes() for path in sources}
    files["holdfast/bin/holdfast"] = program.read_bytes()
    groups = {"console_scripts": project["scripts"], **project["entry-points"]}
    for file, lines in {
        "METADATA": ["Metadata-Version: 2.1", f"Name: {project['name']}", f"Version: {version}",
                     f"Summary: {project['description']}", f"Requires-Python: {project['requires-python']}",
                     *(f"Requires-Dist: {each}" for each in project["dependencies"])],
        "WHEEL": ["Wheel-Version: 1.0", "Generator: holdfast", "Root-Is-Purelib: false", f"Tag: {tag}"],
        "entry_points.txt": [line for group, points in groups.items()
                             for line in [f"[{group}]", *map(" = ".join, points.items())]],
    }.items():
        files[f"{name}.dist-info/{file}"] = "\n".join([*lines, ""]).encode()
    record = ""
    for file, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        record += f"{file},sha256={digest},{len(data)}\n"
    files[f"{name}.dist-info/RECORD"] = f"{record}{name}.dist-info/RECORD,,\n".encode()
    path = directory / f"{name}-{tag}.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for file, data in files.items():
            entry = zipfile.ZipInfo(file)
            entry.external_attr = (0o100755 if file.startswith("holdfast/bin/") else 0o100644) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED, compresslevel=1)
    return path


def fits(program: Path) -> bool:
    """Whether this is the program itself, not a script that starts it, and is new enough for the package."""
    if not program.is_file() or not os.access(program, os.R_OK | os.X_OK):
        return False
    with program.open("rb") as file:
        if file.read(4) != b"\x7fELF":
            return False
    return b"holdfast pipe" in subprocess.run([program, "pipe", "--help"], capture_output=True).stdout


def open_screen() -> TextIO:
    """pip hides what a build prints, so this opens pip's own standard error if that is a terminal or a pipe."""
    of_pip = Path(f"/proc/{os.getppid()}/fd/2")
    if os.access(of_pip, os.W_OK) and (of_pip.is_char_device() or of_pip.is_fifo()):
        return of_pip.open("w", buffering=1)
    return open(2, "w", buffering=1, closefd=False)


def provide_program(screen: TextIO) -> tuple[Path, str]:
    """The program, and a label for the version that says where it came from. pip's last line shows the label."""
    named = os.environ.get("HOLDFAST_PROGRAM")
    for program in [Path(named)] if named else [Path(folder, "holdfast") for folder in os.get_exec_path()]:
        if fits(program.absolute()):
            print(f"\nholdfast-store uses a copy of the program {program}.", file=screen)
            return program, "+found.program"
    if named:
        sys.exit(f"HOLDFAST_PROGRAM is {named}, but that is not a Holdfast program that is new enough for Python.")
    print("\nholdfast-store builds the program, because PATH has none that is new enough. The build needs Swift 6.3,\n"
          "installs the Debian packages that are missing, and takes about 25 minutes on two cores.", file=screen)
    build = subprocess.run([REPOSITORY / "Cluster/build", "--optimised"], stdout=subprocess.PIPE, stderr=screen)
    if build.returncode != 0:
        sys.exit("The program could not be built. Install the wheel of a release, or set HOLDFAST_PROGRAM.")
    return Path(os.fsdecode(build.stdout.strip()), "holdfast"), "+built.program"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    if sys.platform != "linux" or platform.machine() not in ("x86_64", "aarch64"):
        sys.exit("Holdfast runs only on Linux on x86-64 or arm64.")
    with open_screen() as screen:
        program, label = provide_program(screen)
    return write_wheel(program, Path(wheel_directory), f"linux_{platform.machine()}", label).name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    sys.exit("There is no source distribution, because a build needs the whole repository. Build a wheel.")


if __name__ == "__main__":
    print(write_wheel(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]).name)
