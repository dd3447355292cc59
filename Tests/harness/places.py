"""Repositories as a test sees them: from the side of the disk or the server, without Holdfast."""

import io
import itertools
import json
import os
import shutil
import struct
import subprocess

from harness.checks import Broken
from harness.paths import DOCS


def unpack(data):
    """Calls the function of this name in the script of BackupFormat.md."""
    page = (DOCS / "Reference/BackupFormat.md").read_text()
    names = {"io": io, "struct": struct, "subprocess": subprocess}
    exec(page[page.index("def run("):page.index("def backups(")], names)
    return names["unpack"](data)


def content_of(name):
    """The part of an object's name that only its bytes decide."""
    return name.split("objects/")[1].split("-")[0]


class Place:
    """`key` is the file with the key, or None if nothing is encrypted."""

    def __init__(self, url, key): self.url, self.key = url, key

    @property
    def options(self): return ["--repository", self.url, *(["--key", self.key] if self.key else [])]

    def names(self, folder=""):
        """The objects. A file that the program is still writing is none."""
        return sorted(name for name in self.all_names() if name.startswith(folder) and ".draft~" not in name)

    def plain(self, name):
        """An object as the program `age` opens it, and unpacked."""
        age = ["age", "-d", "-i", self.key]
        data = subprocess.run(age, input=self.read(name), capture_output=True, check=True).stdout
        return unpack(data) if name.startswith("objects/") and self.format == 2 else data

    @property
    def format(self): return json.loads(self.read("repository").splitlines()[0])["format"]

    def holding(self, data):
        """The objects with exactly these bytes. Encryption adds less than 400 bytes to a small one."""
        found = [name for name in self.names("objects/")
                 if 0 < int(name.split(".")[-1]) - len(data) < 400 and self.plain(name) == data]
        if not found:
            raise Broken("no object has these bytes")
        return found


class Folder(Place):
    def __init__(self, directory, key, seed=None):
        super().__init__(f"file://{directory}", key)
        self.directory = directory
        if seed:
            shutil.copytree(seed, directory, copy_function=os.link)

    def all_names(self):
        return [os.path.relpath(f"{folder}/{name}", self.directory)
                for folder, _, names in os.walk(self.directory) for name in names]

    def read(self, name): return (self.directory / name).read_bytes()

    def write(self, name, data):
        """None removes the object."""
        (self.directory / name).unlink()  # Other repositories may share the file.
        if data is not None:
            (self.directory / name).write_bytes(data)


class Bucket(Place):
    """A prefix in the liar's bucket."""

    numbers = itertools.count(1)

    def __init__(self, liar, key, objects):
        self.liar, self.prefix = liar, f"r{next(self.numbers)}/"
        super().__init__(liar.url(self.prefix), key)
        liar.objects.update({self.prefix + name: data for name, data in objects.items()})

    def all_names(self): return [name[len(self.prefix):] for name in list(self.liar.objects) if name.startswith(self.prefix)]

    def read(self, name): return self.liar.objects[self.prefix + name]

    def write(self, name, data):
        """None removes the object."""
        self.liar.change({self.prefix + name: data})

    def copy(self):
        with self.liar.lock:
            return Bucket(self.liar, self.key, {name: self.read(name) for name in self.names()})

    def drop(self):
        self.liar.change(dict.fromkeys(self.prefix + name for name in self.names()))

    def contents(self): return {content_of(name) for name in self.names("objects/")}

    def asks(self, request, method, folder=""):
        """Whether the request does this in that folder of this repository."""
        return request.method == method and (request.name or request.prefix).startswith(self.prefix + folder)

    def sends_only_what_is_missing(self, run):
        """Returns what `run` returns."""
        had, first = self.contents(), len(self.liar.requests)
        result = run()
        again = [each.name for each in self.liar.requests[first:]
                 if self.asks(each, "PUT", "objects/") and content_of(each.name) in had]
        if again:
            raise Broken(f"the next backup has sent {len(again)} objects again, such as {again[0]}")
        return result
