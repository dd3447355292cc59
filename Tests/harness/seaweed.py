#!/usr/bin/env python3
"""A real S3 server for tests: SeaweedFS on free loopback ports, with credentials and one bucket.

    with Seaweed() as seaweed:         # or seaweed.stop()
        run(["holdfast", ..., seaweed.url("prefix")], env={**os.environ, **seaweed.environment})

The program `weed` is that of HOLDFAST_WEED, else that in PATH. Without either, micromamba installs it once from
conda-forge into the user's cache.

As a program, this prints the port when the server is ready, and stops the server at the end of its input.
With --find, it only prints the path of `weed`. If there is none, it says why and ends with status 1.
"""

import fcntl
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
import urllib.request

if __name__ == "__main__":
    sys.dont_write_bytecode = True
    sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from harness.checks import Broken
from harness.ports import free_ports
from harness.processes import spawn
from harness.waits import until


class NoSeaweed(unittest.SkipTest):
    """This machine has no SeaweedFS, and cannot install it."""


def find_weed():
    found = os.environ.get("HOLDFAST_WEED") or shutil.which("weed")
    if found:
        return found
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "holdfast"
    cache.mkdir(parents=True, exist_ok=True)
    place = cache / "seaweedfs-conda-forge"
    installed = place / "installed"
    with open(cache / "seaweedfs.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists():
            if not shutil.which("micromamba"):
                raise NoSeaweed("SeaweedFS is missing: PATH has neither `weed` nor `micromamba`, which would install it")
            print(f"Installing SeaweedFS from conda-forge into {place}.", file=sys.stderr, flush=True)
            shutil.rmtree(place, ignore_errors=True)
            done = subprocess.run(["micromamba", "create", "-q", "-y", "-r", cache / "micromamba", "-p", place,
                                   "--override-channels", "-c", "conda-forge", "seaweedfs"],
                                  stdin=subprocess.DEVNULL, stdout=sys.stderr)
            if done.returncode != 0:
                raise NoSeaweed("SeaweedFS is missing: PATH has no `weed`, and micromamba could not install it")
            installed.touch()
    return str(place / "bin/weed")


class Seaweed:
    bucket, access_key, secret_key = "bucket", "seaweed", "seaweed-secret"

    def __new__(cls) -> "Seaweed":
        if os.environ.get("HOLDFAST_MINIO"):
            from harness.real_minio import MinIO
            return MinIO(cls.access_key, cls.secret_key)
        return super().__new__(cls)

    def __init__(self) -> None:
        weed = find_weed()
        self.environment = {"AWS_ACCESS_KEY_ID": self.access_key, "AWS_SECRET_ACCESS_KEY": self.secret_key}
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-seaweed-"))
        # Without "Admin", an upload does not create a missing bucket.
        (self.directory / "s3.json").write_text(json.dumps({"identities": [{
            "name": "tests", "actions": ["Read", "Write", "List"],
            "credentials": [{"accessKey": self.access_key, "secretKey": self.secret_key}]}]}))
        names = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
        ports = self.ports = dict(zip(names, free_ports(len(names))))
        self.port = ports["s3.port"]
        # Newer versions open more servers on fixed ports, and report to their makers.
        usage = subprocess.run([weed, "server", "-h"], capture_output=True, text=True)
        unwanted = ["-s3.port.iceberg=0", "-s3.port.lance=0", "-master.telemetry=false"]
        options = [option for option in unwanted if option.split("=")[0] in (usage.stdout + usage.stderr).split()]
        self.command = [
            weed, "server", "-s3", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.config=s3.json",
            "-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=64", "-volume.minFreeSpace=0",
            *options, *(f"-{name}={port}" for name, port in ports.items())]
        self.start()

    def start(self):
        """Starts the server, or starts it again with its data."""
        ports = self.ports
        with open(self.directory / "log", "a") as log:
            self.process = spawn(self.command, cwd=self.directory, stdout=log, stderr=log,
                                 env={**os.environ, "WEED_MASTER_VOLUME_GROWTH_COPY_1": "1"})
        try:
            filer = f"http://127.0.0.1:{ports['filer.port']}"
            self.wait_for(f"{filer}/buckets/{self.bucket}/", "POST", {201, 409})
            self.wait_for(f"http://127.0.0.1:{ports['master.port']}/dir/assign?collection={self.bucket}", "GET", {200})
            self.wait_for(f"http://127.0.0.1:{self.port}/{self.bucket}", "GET", {403})
            # Version 4.18 takes no uploads in its first 15 seconds.
            self.wait_for(f"{filer}/ready", "PUT", {201}, bytes(4096))
        except BaseException:
            self.stop()
            raise

    def url(self, prefix=""):
        return f"s3://{self.bucket}/{prefix}".rstrip("/") + f"?endpoint=http://127.0.0.1:{self.port}"

    def stop(self):
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def kill(self):
        self.process.kill()
        self.process.wait()
        for port in self.ports.values():  # A killed server leaves its sockets behind.
            for path in pathlib.Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                path.unlink(missing_ok=True)

    def wait_for(self, url, method, statuses, body=None):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def answers():
            if self.process.poll() is not None:
                raise Broken("SeaweedFS has ended")
            try:
                with opener.open(urllib.request.Request(url, body, method=method), timeout=1) as answer:
                    return answer.status in statuses
            except OSError as error:
                return getattr(error, "code", None) in statuses
        try:
            until(f"SeaweedFS answered {url}", answers, 90, pause=0.05)
        except Broken as broken:
            raise RuntimeError(f"{broken}:\n{(self.directory / 'log').read_text()[-3000:]}") from None

    def __enter__(self) -> "Seaweed":
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        if sys.argv[1:] == ["--find"]:
            print(find_weed())
        else:
            with Seaweed() as seaweed:
                print(seaweed.port, flush=True)
                sys.stdin.read()
    except NoSeaweed as error:
        sys.exit(str(error))
