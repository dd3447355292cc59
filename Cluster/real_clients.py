#!/usr/bin/env python3
"""Installs other people's clients at pinned versions, and prints the path of one.

    Cluster/real_clients.py SET/PROGRAM        such as hf/hf or conda/rclone

Each set is installed once, into ~/.cache/holdfast/clients/SET: the Python sets from PyPI, or from the mirror
that pip uses, and the sets `conda`, `control-plane` and `minio` by micromamba from conda-forge.
PyTorch is always a build without CUDA. HOLDFAST_CLIENTS names a directory that has some sets ready.
"""

import concurrent.futures
import fcntl
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

XET = "hf-xet==1.8.2"
HUB = ["huggingface_hub==2.8.0", XET]
TORCH = "torch==2.13.0+cpu"
SETS = {
    # It installs the other Python sets in a fraction of pip's processor time.
    "uv": ["uv==0.13.15"],
    # For the quickstart and the benchmark, which should not wait for PyTorch.
    "hf": HUB,
    "hub2": [*HUB, "boto3==1.43.117", "aiobotocore==3.10.0", "s3fs==2026.9.0"],
    # The clients that need PyTorch, which is slow to install and to import.
    "torch": [*HUB, "transformers==5.27.1", "accelerate==1.16.0", "runai-model-streamer==0.18.0",
              "runai-model-streamer-s3==0.18.0"],
    # What the package in Sources/Python needs, and what it is compared with.
    "arrays": ["numpy==2.4.6", "ml_dtypes==0.7.0", "safetensors==0.8.0", "fsspec==2026.9.0"],
    "gunicorn": ["gunicorn==27.0.1", "flask==3.1.3", "numpy==2.4.6", "ml_dtypes==0.7.0"],
    "kubernetes": ["kubernetes-validate==1.37.0"],
    # Cluster/tour signs its model with this. It imports the last two packages, but does not ask for them.
    "signing": ["model-signing==1.1.1", "sigstore==4.6.0", "certifi==2026.10.19.post1", "pyOpenSSL==26.5.1"],
    # Tests/pytest runs the suites of Tests/Acceptance with these.
    "pytest": ["pytest==9.2.0", "pytest-xdist==3.9.0"],
    "hub1": ["huggingface_hub==1.33.0", XET],
    "hub036": ["huggingface_hub==0.36.2", XET],
    "conda": ["rclone=1.73.3", "skopeo=1.22.0", "crane=0.21.6", "ollama=0.24.0=cpu*", "llama.cpp=9222=cpu*",
              "kubernetes-client=1.34.3"],
    # Tests/Acceptance/run Kubernetes starts the API server and the controller manager.
    "control-plane": ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "etcd=3.4.16"],
    # Cluster/bench --transfers compares with these.
    "minio": ["minio-server=2025.01.20.14.49.07", "s5cmd=2.3.0"],
    # Cluster/bench --checkpoints runs PyTorch with these.
    "checkpoints": ["numpy==2.4.6", "ml_dtypes==0.7.0", "aiobotocore==3.10.0", "s3fs==2026.9.0"],
}
CONDA_SETS = ("conda", "control-plane", "minio")
# Each example of Cluster/examples pins its own packages.
SETS |= {f"example-{file.parent.name}": re.sub("#.*", "", file.read_text()).split()
         for file in sorted(pathlib.Path(__file__).resolve().parent.glob("examples/*/requirements.txt"))}
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "holdfast"


class Missing(unittest.SkipTest):
    """This machine lacks a client, and cannot install it."""


def call(*words: str | pathlib.Path) -> str:
    if not shutil.which(words[0]):
        raise Missing(f"PATH has no `{words[0]}`")
    done = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        raise Missing(" ".join(done.stdout.split())[-400:])
    return done.stdout


@functools.cache
def base_python() -> str:
    """The system's Python, if it can stand in for this one. Debian's is up to twice as fast as pyenv's."""
    system = "/usr/bin/python3"
    check = f"import ensurepip, sys; sys.exit(sys.version_info[:2] != {sys.version_info[:2]})"
    fits = shutil.which(system) and subprocess.run([system, "-c", check], capture_output=True).returncode == 0
    return system if fits else sys.executable


def from_conda_forge(place: pathlib.Path, *packages: str) -> None:
    shutil.rmtree(place, ignore_errors=True)
    call("micromamba", "create", "-q", "-y", "--no-pyc", "-r", CACHE / "micromamba", "-p", place,
         "--override-channels", "-c", "conda-forge", *packages)


@functools.cache
def sources_of_pip() -> list[str]:
    """Where pip looks for packages, as options. uv does not read pip's settings."""
    lines = call(find("uv/pip"), "config", "list").splitlines()
    settings = {}
    for section in ("global", "install", ":env:"):  # The last one counts.
        for line in lines:
            if found := re.fullmatch(f"{section}.(index-url|extra-index-url|find-links)='(.*)'", line):
                settings[found[1]] = found[2].replace("\\n", " ").split()
    return [f"--{name}={value}" for name, values in settings.items() for value in values]


def from_pypi(place: pathlib.Path, *packages: str) -> None:
    call(find("uv/uv"), "pip", "install", "--quiet", "--no-cache", "--system-certs", "--only-binary", ":all:",
         "--python", place / "bin/python", *sources_of_pip(), *packages)


def install(name: str, place: pathlib.Path) -> None:
    if name in CONDA_SETS:
        from_conda_forge(place, *SETS[name])
        return
    if name == "uv":
        call(base_python(), "-m", "venv", "--clear", place)
        call(place / "bin/pip", "install", "--quiet", "--only-binary", ":all:", *SETS[name])
        return
    call(base_python(), "-m", "venv", "--clear", "--without-pip", place)
    has_torch = name in ("torch", "checkpoints", "example-steps", "example-train")
    if has_torch:
        # PyPI's own build of PyTorch would bring gigabytes of CUDA.
        try:
            from_pypi(place, TORCH)
        except Missing:
            print(f"pip's sources lack {TORCH}, so PyTorch comes from conda-forge.", file=sys.stderr, flush=True)
            from_conda_forge(place, "python=3.11", "pytorch-cpu>=2.6")
    # Where PYTHONDONTWRITEBYTECODE is set, a client would compile its modules at every start, which triples its time.
    # Compiling all of PyTorch takes longer than it saves, and the examples have a cache of their own.
    compiles = not has_torch and not name.startswith("example-")
    from_pypi(place, *["--compile-bytecode"] * compiles, *SETS[name])


@functools.cache
def provide(name: str) -> pathlib.Path | str:
    """The directory of a set, or the reason why there is none."""
    if (ready := os.environ.get("HOLDFAST_CLIENTS")) and pathlib.Path(ready, name).is_dir():
        return pathlib.Path(ready, name).absolute()
    place, wanted = CACHE / "clients" / name, " ".join(SETS[name])
    place.parent.mkdir(parents=True, exist_ok=True)
    stamp = place / "installed"
    with open(place.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # The link to Python breaks when that Python is removed.
        if stamp.exists() and stamp.read_text() == wanted and (name in CONDA_SETS or (place / "bin/python").exists()):
            return place
        source = "conda-forge" if name in CONDA_SETS else "PyPI"
        print(f"Installing {wanted} from {source} into {place}.", file=sys.stderr, flush=True)
        try:
            install(name, place)
        except Missing as error:
            return f"the clients '{name}' cannot be installed from {source}: {error}"
        stamp.write_text(wanted)
    return place


def provide_all(*names: str) -> None:
    """Installs these sets side by side. `find` reports a failure."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(provide, names))


def find(client: str) -> pathlib.Path:
    """The path of a program, such as "hub2/hf". Raises `Missing`."""
    name, program = client.split("/")
    place = provide(name)
    if isinstance(place, str):
        raise Missing(place)
    return place / "bin" / program


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].count("/") != 1 or sys.argv[1].split("/")[0] not in SETS:
        sys.exit(f"{__doc__}\nThe sets are: {', '.join(SETS)}.")
    try:
        print(find(sys.argv[1]))
    except Missing as error:
        sys.exit(str(error))
