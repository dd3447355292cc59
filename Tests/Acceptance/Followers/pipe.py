"""`holdfast pipe` and progress as JSON: what other programs rely on."""

import base64
import json
import os
import subprocess

from harness.checks import expect, same
from harness.sites import Local
from harness.small_models import safetensors
from harness.waits import eventually

from .following import PATIENCE, environment_of


def coded(data): return base64.b64encode(data).decode()


class Pipe:
    """A process of `holdfast pipe`."""

    def __init__(self, store, *options, **variables):
        self.process = store.world.spawn([store.world.program, "pipe", *options], stdin=subprocess.PIPE,
                                         stdout=subprocess.PIPE, env=environment_of(store, **variables))
        same(self.answer(), {"ready": True, "protocol": 1}, "the first line is")

    def answer(self): return json.loads(self.process.stdout.readline())

    def send(self, line):
        self.process.stdin.write(line + b"\n")
        self.process.stdin.flush()
        return self.answer()

    def __call__(self, op, **fields):
        fields = {name: coded(value) if isinstance(value, bytes) else value for name, value in fields.items()}
        return self.send(json.dumps({"op": op, **fields}).encode())

    def read(self, **fields):
        data, answer = b"", self("read", **fields)
        while answer["bytes"]:
            data += self.process.stdout.read(answer["bytes"])
            answer = self.answer()
        return data

    def end(self, last=b""):
        output, _ = self.process.communicate(last, timeout=PATIENCE)
        same(self.process.returncode, 0, "the status is")
        return output


def refused(answer, code, says=""):
    error = answer.get("error", {})
    expect(error.get("code") == code and says in error["message"], f"{answer} instead of {code} with '{says}'")


def test_a_pipe_gives_one_answer_for_each_line(world):
    """Keys and tensors of any bytes go through, and a wrong line is refused without a write or an end."""
    store = Local(world)
    pipe = Pipe(store, "--local", store.directory)
    key, value = b"a/\xff\n\0", os.urandom(512 << 10)
    same(pipe("get", key=key), {"entry": None}, "a missing key is")
    revision = pipe("put", key=key, value=value, ifRevision=0)["revision"]
    refused(pipe("put", key=key, value=b"", ifRevision=0), "preconditionFailed")
    refused(pipe("put", key=key, value=b"", if_revision=0), "invalidArgument", "if_revision")
    refused(pipe("put", key=key, value=b"", ifRevision=-1), "invalidArgument", "ifRevision")
    refused(pipe("put", key=key, value="?"), "invalidArgument", "base64")
    refused(pipe("put", key=key), "invalidArgument", "missing")
    refused(pipe("put", key=key, value=bytes(1 << 20)), "invalidArgument", "512 KiB")
    refused(pipe("pop"), "invalidArgument", "pop")
    for line in (b"", b"[]", b"{", b"\xff", b"[" * 10_000):
        refused(pipe.send(line), "invalidArgument", "JSON")
    entry = {"key": coded(key), "value": coded(value), "revision": revision, "createRevision": revision, "version": 1}
    same(pipe("get", key=key, consistency="stale"), {"entry": entry}, "the key is")

    for other in (b"a/1", b"a/2", b"b"):
        pipe("put", key=other, value=b"")
    first = pipe("list", prefix=b"a/", limit=2)
    keys = [base64.b64decode(each["key"]) for each in first["entries"]]
    same((keys, first["hasMore"]), ([b"a/1", b"a/2"], True), "the first page is")
    expect(pipe("delete", key=key, ifRevision=revision)["revision"] > first["revision"], "the key was not deleted")
    same(pipe("delete", key=key), {"revision": None}, "a second removal gives")
    rest = pipe("list", prefix=b"a/", after=b"a/2", revision=first["revision"])
    same((rest["entries"], rest["hasMore"]), ([entry], False), "the next page of the same revision is")

    for version in ("1", "2"):
        weights = safetensors({"w": [3, 2]})
        store.publish(f"m@{version}", content={"model.safetensors": weights})
        head = pipe("tensor", reference="m", name="w")
        same((head["shape"], pipe.process.stdout.read(head["bytes"])), ([3, 2], weights[-24:]), "the tensor is")
    refused(pipe("tensor", reference="m", name="x"), "notFound")
    same(pipe.end(b'{"op":"get","key":"eA=="}'), b'{"entry":null}\n', "a last line without its end gets")


def test_a_pipe_reads_ranges_of_files(world):
    """A range may end behind its file, and a version that has another root than was asked for is refused."""
    store, data = Local(world), os.urandom(5 << 20)
    store.publish("m@1", content={"a/b": data, "empty": b""})
    pipe = Pipe(store, "--local", store.directory)
    version = pipe("resolve", reference="m")
    same(pipe("versions", name="m"), {"models": [version]}, "the versions are")
    source = {"reference": "m@1", "root": version["root"]}
    same({file["path"]: file["bytes"] for file in pipe("files", **source)["files"]}, {"a/b": 5 << 20, "empty": 0},
         "the files are")
    for start, end in [(None, None), (7, 7), (4_000_000, 4_500_000), (5_000_000, 9_000_000), (9_000_000, None)]:
        expect(pipe.read(**source, path="a/b", start=start, end=end) == data[start:end], f"{start}-{end} is wrong")
    expect(pipe.read(**source, path="a/b", start=9, inOneChunk=True) == data[9:4 << 20], "the chunk is wrong")
    same(pipe.read(reference="m", path="empty", inOneChunk=True), b"", "the empty file is")
    refused(pipe("read", **source, path="a"), "notFound", "folder")
    refused(pipe("read", **source, path="a/b", start=2, end=1), "invalidArgument", "below")
    refused(pipe("read", reference="m@1", root="0" * 64, path="a/b"), "preconditionFailed", "other files")


def test_a_pipe_outlives_its_cluster(world):
    """A pipe starts without its cluster, refuses while that is down, and works whenever it is back."""
    site = world.site()
    node = site.nodes[0]
    node.kill()
    # Without a timeout, the first request gives up at once, and closes the client.
    pipe = Pipe(site, "--json", HOLDFAST_TIMEOUT="")
    refused(pipe("get", key=b"k"), "unavailable")
    for value in (b"1", b"2"):
        node.start(world.program)
        eventually("the pipe wrote", lambda value=value: "revision" in pipe("put", key=b"k", value=value))
        same(pipe("get", key=b"k")["entry"]["value"], coded(value), "the value is")
        node.kill()
    same(pipe.end(), b"", "the rest of the output is")


def test_progress_comes_as_json_on_standard_error(world):
    """With HOLDFAST_PROGRESS=json, a push and a pull count up to the whole, and print only their result."""
    store, source = Local(world), world.path("weights")
    source.write_bytes(os.urandom(50_000))
    store("key", "put", "a", "b", says="Made a new store")
    for words in (("push", "m", source), ("pull", "m", world.path("pulled"))):
        command = store.begin("model", *words, "--json", HOLDFAST_PROGRESS="json")
        output, errors = command.process.communicate(timeout=PATIENCE)
        same(json.loads(output)["version"], "1", "the version is")
        last = [json.loads(line)["progress"] for line in errors.splitlines()][-1]
        same((last["doneBytes"], last["totalBytes"]), (50_000, 50_000), "the last progress is")
        expect(last["phase"] in ("moving", "publishing", "placing"), f"the last phase is {last['phase']}")
