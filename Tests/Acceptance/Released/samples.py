"""The keys, models and rules that go into every store."""

import base64
import hashlib
import json
import pickle
import random
import struct

from harness.folders import write_files

# The public half of a key that signs nothing.
SIGNER = """-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEmYEjO6a8NTvNbT6NgXAF1JpXEeFG
3DaWTTHsv/miSOYIyDPkJLgBr2R9lRsXPfb1Op7l+OgPY319hAkCamOJAw==
-----END PUBLIC KEY-----
"""


def safetensors(*numbers):
    header = json.dumps({"weight": {"dtype": "F32", "shape": [len(numbers)], "data_offsets": [0, 4 * len(numbers)]}})
    return struct.pack("<Q", len(header)) + header.encode() + struct.pack(f"<{len(numbers)}f", *numbers)


def model(number):
    """The files of a small model. Two numbers give models that share some files."""
    return {"config.json": b'{"layers": 1}', "model.safetensors": safetensors(1, 2, number), "empty": b"",
            f"notes/größe {number}.txt": f"Number {number}\n".encode()}


def weights(seed):
    """The files of a model that can be packed: numbers of two widths, and text. Two seeds share no weights."""
    numbers, files = random.Random(seed), {"vocabulary.txt": b"one two three\n" * 1000}
    for dtype, width in (("BF16", 2), ("F32", 4)):
        data = b"".join(struct.pack("<f", numbers.gauss(0, 0.02))[-width:] for _ in range(12_000 // width))
        header = json.dumps({dtype: {"dtype": dtype, "shape": [len(data) // width], "data_offsets": [0, len(data)]}})
        files[f"{dtype}.safetensors"] = struct.pack("<Q", 120) + header.encode().ljust(120) + data
    return files


def part(step, number):
    """The file that one writer of a checkpoint saves."""
    return {f"rank-{number}.bin": f"Step {step} of rank {number}\n".encode()}


def hashes(files):
    return {path: hashlib.sha256(data).hexdigest() for path, data in files.items()}


def read_files(directory):
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*")
            if path.is_file() and path.name != ".holdfast-pull"}


class Writer:
    """Writes to a store, and remembers what the store must hold without asking the program."""

    def __init__(self, store):
        # A deleted key has the value None.
        self.store, self.keys, self.files, self.deleted_files, self.tokens = store, {}, {}, {}, {}

    def put(self, key, value):
        self.keys[key] = value
        return self.store.json("key", "put", key, "-", stdin=value)["revision"]

    def delete(self, key):
        self.keys[key] = None
        self.store("key", "delete", key)

    def push(self, name, files, *options):
        directory = write_files(self.store.world.path("model"), files)
        version = self.store.json("model", "push", name, directory, *options)["version"]
        self.files[f"{name}@{version}"] = hashes(files)

    def fill(self, large_bytes=4_350_000):
        """A chunk has at most 4 MiB, so the large file has two by default."""
        self.fill_keys()
        self.fill_models(large_bytes)
        self.fill_rules()
        return self

    def fill_keys(self):
        for value in (b"slow", b"medium", b"fast"):
            self.put("config/mode", value)
        self.put("größe/空", b"")
        self.put("gone", b"for a while")
        self.delete("gone")
        self.put("back", b"first life")
        self.delete("back")
        self.put("back", b"second life")
        values = {"bytes": bytes(range(256)), "long": b"0123456789" * 500}
        puts = [{"op": "put", "key": key, "value": base64.b64encode(value).decode(), "encoding": "base64"}
                for key, value in values.items()]
        self.store("key", "transaction", "-", stdin=json.dumps({"then": puts}).encode())
        self.keys |= values

    def fill_models(self, large_bytes):
        self.push("tiny", model(1), "--message", "The first one", "--label", "stage=test")
        for number in (2, 3, 4):
            self.push("tiny", model(number))
        large = {"large.bin": b"0123456789abcde" * (large_bytes // 15), "code.pkl": pickle.dumps([1], 2)}
        self.push("team/large", large, "--version", "v1.0")
        self.store("model", "copy", "tiny@1", "team/copy")
        self.files["team/copy@1"] = self.files["tiny@1"]
        for alias, version in (("prod", 1), ("prod", 2), ("old", 1)):
            self.store("model", "alias", "set", "tiny", alias, version)
        self.store("model", "alias", "delete", "tiny", "old")
        self.store("model", "delete", "tiny@3")
        self.deleted_files["tiny@3"] = self.files.pop("tiny@3")
        self.store("model", "delete", "tiny@4", "--now")
        del self.files["tiny@4"]

    def fill_rules(self):
        signer = write_files(self.store.world.work, {"signer.pub": SIGNER.encode()}) / "signer.pub"
        self.store("model", "policy", "set", "signed/*", "--signer", signer, "--require-signature", "--code", "refuse")
        self.store("access", "quota", "set", "team/*", "1GB")
        self.store("access", "role", "set", "settings", "get=config/*", "pull=tiny")
        for name in ("valid", "revoked"):
            made = self.store.json("access", "token", "create", name, "--role", "settings", "--expires", "90y")
            self.tokens[name] = made["token"]
        self.store("access", "token", "revoke", "revoked")
