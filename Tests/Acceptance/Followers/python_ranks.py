"""Programs that use holdfast://. checkpoints.py runs each in its own process and empty folder.

`Writer` and `load` make the calls of torch.distributed.checkpoint 2.13, so that most of these need no PyTorch.
"""

import collections
import concurrent.futures
import gc
import io
import os
import pathlib
import pickle
import random
import re
import shutil
import signal
import sys
from types import SimpleNamespace

import fsspec
import holdfast
from python_trainers import DOCS, import_torch
from python_users import children, raises, wait

Index = collections.namedtuple("Index", "fqn offset")
Place = collections.namedtuple("Place", "relative_path offset length")
URL = "holdfast://team/run@/step-1"


class Writer:
    """One save. Each rank has some items, and a file system of its own."""

    def __init__(self, url, **options):
        self.url, self.options, self.places = url, options, {}

    def system(self): return fsspec.core.url_to_fs(self.url, **self.options)[0]

    def write(self, rank, items):
        system, name = self.system(), f"__{rank}_0.distcp"
        system.makedirs(self.url, exist_ok=True)
        system.exists(f"{self.url}/.metadata")
        with system.open(f"{self.url}/{name}", "wb") as file:
            for key, data in items.items():
                offset = file.tell()
                for piece in (data[:30], data[30:-22], data[30:][-22:]):
                    file.write(memoryview(piece))
                file.flush()
                self.places[Index(key, None)] = Place(name, offset, file.tell() - offset)
            with raises(io.UnsupportedOperation):
                file.fileno()
            file.close()
        return self

    def prepare(self, *unwritten):
        """All that the coordinator does before its last call."""
        self.coordinator, names = self.system(), [*(index.fqn for index in self.places), *unwritten]
        with self.coordinator.open(f"{self.url}/.metadata.tmp", "wb") as file:
            pickle.dump(SimpleNamespace(state_dict_metadata=dict.fromkeys(names), storage_data=self.places), file)
        if self.coordinator.exists(f"{self.url}/.metadata"):
            self.coordinator.rm(f"{self.url}/.metadata")
        return self

    def commit(self): self.coordinator.rename(f"{self.url}/.metadata.tmp", f"{self.url}/.metadata")


def save(url, *ranks):
    writer = Writer(url)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(writer.write, range(len(ranks)), ranks))
    writer.prepare().commit()


def load(url, wanted=lambda name: True, meanwhile=lambda: None, **options):
    system, items = fsspec.core.url_to_fs(url, **options)[0], {}
    with system.open(f"{url}/.metadata", "rb") as file:
        places = pickle.load(file).storage_data
    meanwhile()
    for path in {place.relative_path for index, place in places.items() if wanted(index.fqn)}:
        with system.open(f"{url}/{path}", "rb") as file:
            for index, (_, offset, length) in (each for each in places.items() if each[1].relative_path == path):
                if wanted(index.fqn):
                    # torch.load looks at both ends of an item before it reads the rest.
                    for start, count in [(0, 4), (max(length - 4096, 0), min(length, 4096)), (0, 30), (0, length)]:
                        file.seek(offset + start)
                        items[index.fqn] = bytearray(count)
                        file.readinto(items[index.fqn])
    return items


def saves():
    store, system = holdfast.connect(), fsspec.filesystem("holdfast")
    first = [{"a": os.urandom(5 << 20), "b": os.urandom(100)}, {"c": os.urandom(70_000)}, {}]
    whole = first[0] | first[1]
    writer = Writer(URL).write(0, first[0]).write(1, first[1]).write(2, first[2]).prepare()
    assert not system.exists(URL) and not store.versions()
    writer.commit()
    assert load(URL) == whole and store.resolve("team/run").labels == {"folder": "step-1"}

    # The coordinator dies after it has removed the old metadata. A job with fewer ranks follows.
    Writer(URL).write(0, {"a": bytes(99)}).write(1, {"c": bytes(99)}).prepare()
    assert load(URL, meanwhile=lambda: save(URL, {"a": b"2" * 99})) == whole
    assert load(URL) == {"a": b"2" * 99}
    assert system.ls(URL, detail=False) == [f"team/run@/step-1/{each}" for each in (".metadata", "__0_0.distcp")]

    # A file becomes no part if its rank fails, or forgets it.
    writer = Writer(URL).write(0, {"a": bytes(99)})
    writer.places[Index("c", None)] = Place("__1_0.distcp", 0, 99)
    with raises(ZeroDivisionError), system.open(f"{URL}/__1_0.distcp", "wb") as file:
        file.write(bytes(99))
        raise ZeroDivisionError
    system.open(f"{URL}/__1_0.distcp", "wb").write(bytes(99))
    gc.collect()
    assert not children("push")
    # The cause of a failed write is not hidden by what the writer makes of it.
    with raises(holdfast.InvalidArgument), system.open("no name@/step-1/__0_0.distcp", "wb") as file:
        try:
            file.write(bytes(8 << 20))
        except holdfast.Error:
            raise RuntimeError("unexpected pos") from None
    with raises(holdfast.NotFound, "__1_0.distcp"):
        writer.prepare().commit()
    with raises(holdfast.InvalidArgument, "cannot be written"):
        system.pipe_file(f"{URL}/__1_0.distcp", bytes(99))
    with system.open(f"{URL}/__1_0.distcp", "wb") as file:
        file.write(bytes(98))
    with raises(holdfast.Error, "__1_0.distcp"):
        writer.prepare().commit()
    with raises(holdfast.Error, "No rank has written a part of 'lost'"):
        Writer(URL).write(0, {"a": bytes(99)}).prepare("lost").commit()
    for path, mode, says in [(f"{URL}/__0.metadata.tmp", "wb", "use_collectives"), (f"{URL}/notes", "wb", "Store.push"),
                             (f"{URL}/.metadata", "wb", "cannot"), (f"{URL}/__0_0.distcp", "ab", "cannot"),
                             ("team/run@1/__0_0.distcp", "wb", "cannot"), ("team/run@/__0_0.distcp", "wb", "cannot"),
                             ("team/run@/a//b/__0_0.distcp", "wb", "two slashes")]:
        with raises(holdfast.InvalidArgument, says):
            system.open(path, mode)
    with raises(holdfast.InvalidArgument, "never changes"):
        system.mv(f"{URL}/.metadata", f"{URL}/other")
    with raises(holdfast.InvalidArgument, "whole folder"):
        system.rm(f"{URL}/.metadata")
    assert len(store.versions()) == 2 and load(URL) == {"a": b"2" * 99}


def pins():
    """A file system looks each alias and folder up once."""
    store, system = holdfast.connect(), fsspec.filesystem("holdfast")
    tops = ["pins@prod", "pins@latest", "pins@/last"]

    def push(data):
        files = dict.fromkeys(["a", "b", "sub/c"], data)
        store.set_alias("pins", "prod", store.push("pins", {"w": [1]}, files=files, labels={"folder": "last"}))

    class Moving(fsspec.callbacks.Callback):
        def call(self, **_): push(b"newer")
    assert not any(map(system.exists, tops))
    push(b"old")
    sums = [system.checksum(top) for top in tops[1:]]
    system.get("pins@prod", "out", recursive=True, callback=Moving())
    assert {pathlib.Path("out", name).read_bytes() for name in ("a", "b", "sub/c")} == {b"old"}
    store.push("pins", {"w": [0]}, files={"c": b"inner"}, labels={"folder": "last/sub"})
    for each in (system, pickle.loads(pickle.dumps(system))):
        assert {(each.cat(f"{top}/sub/c"), each.size(f"{top}/b")) for top in tops} == {(b"old", 3)}
    system.invalidate_cache("other")
    assert system.cat("pins@prod/a") == b"old"
    system.invalidate_cache()
    assert system.cat("pins@prod/a") == system.cat("pins@/last/a") == b"newer"
    assert not set(sums) & {system.checksum(top) for top in tops[1:]}
    with raises(holdfast.Conflict, "Nothing was removed"):
        system.rm("pins@/last", recursive=True)
    assert len(store.versions("pins")) == 3

    writer = Writer("holdfast://pins@/last")
    writer.system = lambda: system
    writer.write(0, {"a": bytes(99)}).prepare().commit()
    assert system.exists("pins@/last/.metadata") and system.exists("pins@latest/.metadata")


def pickles():
    """A pickle has a token only if that was an argument. Otherwise the process that loads it uses its own."""
    token = os.environ["HOLDFAST_TOKEN"]
    store = holdfast.connect()
    fsspec.config.conf["holdfast"] = {"token": token}
    configured = fsspec.filesystem("holdfast")
    fsspec.config.conf.clear()
    data = pickle.dumps([store, pickle.loads(pickle.dumps(store)), store.watch(), fsspec.filesystem("holdfast")])
    fsspec.config.conf["holdfast"] = {"token": token}
    assert token.encode() not in data + pickle.dumps(configured)
    fsspec.config.conf.clear()
    assert pickle.loads(data)[0].versions() == []
    given = pickle.dumps([holdfast.connect(token=token), fsspec.filesystem("holdfast", token=token)])
    del os.environ["HOLDFAST_TOKEN"]
    os.environ["XDG_CONFIG_HOME"] = os.path.abspath("nobody")
    with raises(holdfast.Unauthenticated):
        pickle.loads(data)[0].versions()
    assert store.versions() == pickle.loads(given)[0].versions() == pickle.loads(given)[1].ls("") == []


def signals():
    """A scheduler signals all processes of the job, while the children start and while they work."""
    def signal_all():
        for number in (signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2, signal.SIGINT, signal.SIGHUP):
            for child in children():
                os.kill(child, number)
    system, data = fsspec.filesystem("holdfast"), os.urandom(5 << 20)
    with system.open(f"{URL}/__0_0.distcp", "wb") as file:
        for start in range(0, len(data), 1 << 20):
            signal_all()
            file.write(data[start:start + (1 << 20)])
    writer = Writer(URL)
    writer.places[Index("a", None)] = Place("__0_0.distcp", 0, len(data))
    writer.prepare().commit()
    assert load(URL) == {"a": data} and not signal.pthread_sigmask(signal.SIG_BLOCK, ())

    # A child that waits for a cluster ends with Python.
    input("saved\n")
    store, before = holdfast.connect(timeout=1000), set(children())
    store._pipe._own()[1][0].send({"op": "put", "key": "aw==", "value": ""})
    input(f"children {' '.join(map(str, before))}\n")


def overlaps():
    """Two saves of one process write the same shard."""
    store, shard = holdfast.connect(), f"{URL}/__0_0.distcp"

    def begin(data):
        writer = Writer(URL)
        system = writer.system()
        writer.system = lambda: system
        return writer.write(0, {"a": data})
    first, second = begin(b"1" * 99), begin(b"2" * 99)
    for writer in (first, second):
        with raises(holdfast.Conflict, "async_save"):
            writer.prepare().commit()
    files = [fsspec.filesystem("holdfast").open(shard, "wb") for _ in range(2)]
    for file in files:
        with raises(holdfast.Conflict, "async_save"):
            file.close()
    assert not store.versions()

    # Saves that have failed or stopped keep no later one from its folder, and cannot commit its shard.
    stopped = begin(b"3" * 99)
    begin(b"4" * 99).prepare().commit()
    begin(b"5" * 99)
    with raises(holdfast.Conflict, "async_save"):
        stopped.prepare().commit()
    assert load(URL) == {"a": b"4" * 99}


def strays():
    """A rank writes elsewhere, and a crashed save has left a shard of the same length in its place."""
    def begin():
        writer = Writer(URL)
        system = writer.system()
        writer.system = lambda: system
        return writer
    Writer(URL).write(1, {"b": b"1" * 99})
    # In the first round, both shards were written equally often.
    for _ in range(2):
        writer = begin().write(0, {"a": b"2" * 99})
        writer.places |= Writer(f"{URL}0").write(1, {"b": b"2" * 99}).places
        with raises(holdfast.Conflict, "__1_0.distcp' is from another save"):
            writer.prepare().commit()

    # The coordinator finds another upload than its own, as at a former primary that has come back.
    writer = begin().write(0, {"a": b"2" * 99})
    Writer(URL, timeout=29).write(0, {"a": b"1" * 99})
    with raises(holdfast.Conflict, "__0_0.distcp' is from another save"):
        writer.prepare().commit()
    assert not holdfast.connect().versions()

    # The next save succeeds, although the shards were not written equally often.
    writer = begin().write(0, {"a": b"3" * 99})
    writer.places |= Writer(URL).write(1, {"b": b"3" * 99}).places
    writer.prepare().commit()
    assert load(URL) == {"a": b"3" * 99, "b": b"3" * 99}


def forbidden():
    with raises(holdfast.Error, ".metadata"):
        save(URL, {"a": bytes(99)})
    assert load(URL) == {"a": b"2" * 99}


def many(count):
    ranks = [{str(rank): os.urandom(60)} for rank in range(int(count))]
    save(URL, *ranks)
    assert load(URL) == {name: data for items in ranks for name, data in items.items()}


def looks():
    store, system = holdfast.connect(), fsspec.filesystem("holdfast")
    data = random.Random(1).randbytes(9 << 20)
    pathlib.Path("m/sub").mkdir(parents=True)
    for name, content in {"big": data, "sub/lines": b"one\ntwo\n", "sub/empty": b""}.items():
        pathlib.Path("m", name).write_bytes(content)
    store.set_alias("team/m", "prod", store.push("team/m", "m"))
    for start, end in [(None, None), (5, 9), (4_194_300, 4_194_310), (100, 8_500_000), (-7, None), (9, 1 << 40),
                       (9, 3), (None, -10 ** 8)]:
        assert system.cat_file("holdfast://team/m@prod/big", start, end) == data[start:end], (start, end)
    with fsspec.open("holdfast://team/m@1/sub/lines", "r") as file:
        assert list(file) == ["one\n", "two\n"]
    system.get("team/m@latest", "copy", recursive=True)
    assert pathlib.Path("copy/big").read_bytes() == data and os.path.getsize("copy/sub/empty") == 0
    assert pickle.loads(pickle.dumps(system)).size("team/m@1/sub/lines") == 8

    for number, folder in enumerate(["a/step-1", "a/step-1", "a/step-10", "a/step-2", "b"]):
        store.push("team/run", {"w": [number]}, files={"n": b"%d" % number}, labels={"folder": folder})
    assert system.cat("team/run@/a/step-1/n") == b"1" and system.cat("team/run@1/n") == b"0"
    assert system.ls("", detail=False) == ["team"] and system.ls("team/run@/", detail=False) == [
        "team/run@/a", "team/run@/b"]
    assert system.ls("team/m@1/big", detail=False) == ["team/m@1/big"]
    assert [(each["name"], each["type"], each["size"]) for each in system.ls("team/m@1")] == [
        ("team/m@1/big", "file", len(data)), ("team/m@1/sub", "directory", 0)]
    assert system.find("team/m@prod") == [f"team/m@prod/{each}" for each in ("big", "sub/empty", "sub/lines")]
    assert system.glob("team/run@/a/step-?/n") == ["team/run@/a/step-1/n", "team/run@/a/step-2/n"]
    assert system.glob("team/*/big") == ["team/m@1/big"]
    for path, kind in {"team": "dir", "team/run@/a": "dir", "team/m@1/sub": "dir", "team/run@/b/n": "file", "tea": "",
                       "team/m@": "", "team/m@2": "", "none@/a": "", "team/run@/a/step": "", "team/m@1/su": ""}.items():
        assert (system.exists(path), system.isdir(path), system.isfile(path)) == (
            bool(kind), kind == "dir", kind == "file"), path
    for kind, call in [
        (FileNotFoundError, lambda: system.open("team/m@1/none")), (FileNotFoundError, lambda: system.ls("none@1")),
        (IsADirectoryError, lambda: system.open("team/m@1/sub")), (IsADirectoryError, lambda: system.rm("team/run@/b")),
        (FileNotFoundError, lambda: system.rm("team/run@/c", recursive=True)),
        (FileNotFoundError, lambda: system.rm("team/run@/[b]", recursive=True)),
        (holdfast.InvalidArgument, lambda: system.rm("team/run@/b/n")),
        (holdfast.InvalidArgument, lambda: system.rm("team", recursive=True)),
        (holdfast.InvalidArgument, lambda: system.rm("team/run@/", recursive=True)),
        (holdfast.InvalidArgument, lambda: fsspec.filesystem("holdfast", stale=True).rm("team/run@/a", recursive=True)),
        (holdfast.Conflict, lambda: system.rm("team/m@1", recursive=True)),
        (holdfast.InvalidArgument, lambda: fsspec.filesystem("holdfast", now="false")),
        (TypeError, lambda: fsspec.filesystem("holdfast", endpoint="mistyped")),
    ]:
        with raises(kind):
            call()
    system.rm("holdfast://team/run@/a/step-1", recursive=True)
    assert [each.version for each in store.versions("team/run")] == ["3", "4", "5"]
    fsspec.filesystem("holdfast", now=True).rm("team/run@/a/*", recursive=True)
    assert [each.version for each in store.versions("team/run")] == ["5"]

    for folder in ("a[1]", "a1"):
        store.push("runs", {"w": [0]}, files={"n": folder.encode()}, labels={"folder": folder})
    for call in (lambda: system.get("runs@/a[1]", "got", recursive=True), lambda: system.cat(["runs@/a[1]/n"]),
                 lambda: system.glob("runs@/a[1]/*"), lambda: fsspec.open_files("holdfast://runs@/a[1]/*")):
        with raises(holdfast.InvalidArgument):
            call()
    system.get("runs@/a[[]1]", "got", recursive=True)
    assert pathlib.Path("got/n").read_bytes() == system.cat_file("runs@/a[1]/n") == b"a[1]"
    assert system.glob("runs@/a[0-9]") == ["runs@/a1"]
    system.rm("runs@/a[1]*", recursive=True)
    assert system.ls("runs@/", detail=False) == ["runs@/a1"]

    store.set_alias("runs", "best", store.push("runs", {"w": [1]}, labels={"folder": "b"}))
    for kind, paths in [(holdfast.Conflict, "runs@/*"), (holdfast.Conflict, ["runs@/a1", "runs@/b"]),
                        (FileNotFoundError, ["runs@/a1", "runs@/c"])]:
        with raises(kind):
            system.rm(paths, recursive=True)
    assert system.exists("runs@/a1")
    system.rm(["runs@/a1", "runs@2", "runs@/a*"], recursive=True)
    assert system.ls("runs@/", detail=False) == ["runs@/b"]


def shares(action):
    """Each rank has 64 MiB: one large item, and smaller ones."""
    def items(rank):
        draw = random.Random(rank).randbytes
        return {f"{rank}.{place}": draw(size << 10) for place, size in enumerate([45_000, 3, *[1_027] * 20])}

    if action == "save":
        save(URL, items(0), items(1))
    else:
        assert load(URL, lambda name: name.startswith("1.")) == items(1)


def recovery(endpoint):
    holdfast._store._LEARNING_SECONDS = 0
    store = holdfast.connect(endpoint, timeout=3)
    for value, word in enumerate(("begun", "recovered")):
        store.push("m", {"w": [value]})
        input(f"{word}\n")
    with raises(holdfast.Unavailable):
        store.push("m", {"w": [2]})
    print("done")


def outage(first):
    system = fsspec.filesystem("holdfast", endpoints=first, timeout=100)
    assert not system.exists(URL)
    input("begun\n")
    Writer(URL, endpoints=first, timeout=100).write(0, {"a": bytes(99)}).prepare().commit()
    assert load(URL, endpoints=first, timeout=100) == {"a": bytes(99)}
    input("saved\n")
    hasty = fsspec.filesystem("holdfast", timeout=0.2)
    for call in (hasty.exists, hasty.isdir, hasty.isfile, hasty.ls, hasty.find, hasty.open,
                 lambda path: hasty.glob(f"{path}/*"), lambda path: list(hasty.walk(path))):
        with raises(holdfast.Unavailable):
            call(URL)
    assert load(URL, stale=True) == {"a": bytes(99)}
    print("done")


def dcp(packages):
    torch = import_torch(packages)
    import torch.distributed.checkpoint as dcp

    def new():
        return {"w": torch.randn(3000, 1000).bfloat16(), "none": torch.zeros(0, 2), "seed": random.random(),
                "small": {str(number): torch.randn(number) for number in range(9)}}

    def is_saved(state):
        dcp.load(loaded := new(), checkpoint_id=URL)
        torch.testing.assert_close(loaded, state, rtol=0, atol=0)

    dcp.save(state := new(), checkpoint_id=URL)
    is_saved(state)
    dcp.async_save(state := new(), checkpoint_id=URL).result()
    is_saved(state)
    dcp.save(state := new(), storage_writer=dcp._fsspec_filesystem.FsspecWriter(URL, thread_count=3))
    is_saved(state)
    with raises((holdfast.InvalidArgument, dcp.CheckpointException), "use_collectives"):
        dcp.save(new(), checkpoint_id=URL, use_collectives=False)
    assert len(holdfast.connect().versions()) == 3


def page(packages):
    """The blocks of Checkpoints.md run as they stand. A Trainer goes on where another has stopped, and has its best."""
    torch = import_torch(packages)
    import transformers
    saving, removing, recipe = re.findall(r"```python\n(.*?)```", (DOCS / "Checkpoints.md").read_text(), re.S)
    store = holdfast.connect()
    exec(saving, {"state": {"w": torch.ones(2)}})
    assert [each.labels for each in store.versions()] == [{"folder": "step-100"}]
    exec(removing, {})
    assert not store.versions()

    config = transformers.LlamaConfig(vocab_size=32, hidden_size=8, intermediate_size=8, num_hidden_layers=1,
                                      num_attention_heads=2)
    texts = [{"input_ids": torch.arange(8), "labels": torch.arange(8)}] * 8

    def train(output, steps):
        """The first step is the best one."""
        options = transformers.TrainingArguments(
            output, max_steps=steps, save_steps=1, eval_strategy="steps", eval_steps=1, save_total_limit=2,
            load_best_model_at_end=True, greater_is_better=True, learning_rate=0.01, use_cpu=True)
        trainer = transformers.Trainer(transformers.LlamaForCausalLM(config), options, train_dataset=texts,
                                       eval_dataset=texts)
        exec(recipe, {"holdfast": holdfast, "transformers": transformers, "trainer": trainer})
        assert trainer.state.global_step == steps
        return trainer.model.state_dict()
    best = train("first", 4)
    shutil.rmtree("first")
    for steps in (6, 7):
        torch.testing.assert_close(train("second", steps), best, rtol=0, atol=0)
    assert [(each.version, each.labels["folder"]) for each in store.versions()] == [
        (step, f"checkpoint-{step}") for step in "167"]


def late_rank(packages):
    """The alias moves between the look-ups of two ranks."""
    torch = import_torch(packages)
    import torch.distributed.checkpoint as dcp
    store, url = holdfast.connect(), "holdfast://team/run@best"
    for step in (1, 2):
        dcp.save({"step": torch.tensor(step)}, checkpoint_id=f"holdfast://team/run@/step-{step}")
    store.set_alias("team/run", "best", "1")

    class Planner(dcp.DefaultLoadPlanner):
        def set_up_planner(self, *arguments):
            super().set_up_planner(*arguments)
            store.set_alias("team/run", "best", "2")

    rank = int(not (other := os.fork()))
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.distributed.init_process_group("gloo", init_method=f"file://{os.getcwd()}/ranks", rank=rank, world_size=2)
    state = {"step": torch.tensor(0)}
    wait(lambda: rank == 0 or store.resolve("team/run@best").version == "2")
    with raises(dcp.CheckpointException, "moved to another version"):
        dcp.load(state, checkpoint_id=url, planner=Planner())
    assert state["step"] == 0
    if rank == 0:
        dcp.load(state, checkpoint_id="holdfast://team/run@1", no_dist=True)
        assert state["step"] == 1
    dcp.load(state, checkpoint_id="holdfast://team/run@latest")
    assert state["step"] == 2
    torch.distributed.destroy_process_group()
    assert rank == 1 or os.waitpid(other, 0)[1] == 0


if __name__ == "__main__":
    fsspec.register_implementation("holdfast", "holdfast.filesystem.FileSystem")
    globals()[sys.argv[1]](*sys.argv[2:])
