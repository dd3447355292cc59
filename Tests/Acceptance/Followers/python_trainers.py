"""Programs that push what a trainer has. python_package.py runs each in its own process and empty folder."""

import os
import pathlib
import re
import resource
import signal
import sys
from unittest import mock

import holdfast
import numpy as np
from python_users import children, raises, warnings

DOCS = pathlib.Path(__file__).parents[3] / "Docs/Operations"


def files_of(model):
    return {str(path.relative_to(model.path)): path.read_bytes() for path in pathlib.Path(model.path).rglob("[!.]*")
            if path.is_file() and path.name != "model.safetensors"}


def changes():
    """A training step runs after the push has read the first tensor. It changes only the last value of each."""
    store, tensors = holdfast.open("store"), {"a": np.zeros(100_000), "b": np.zeros(100_000)}

    def read(value, dtype):
        if value is tensors["b"] and not value[-1]:
            tensors["a"][-1] = tensors["b"][-1] = 1
        return value

    with mock.patch("numpy.ascontiguousarray", read), raises(holdfast.Conflict, "'a' changed"):
        store.push("m", tensors)
    assert not store.versions()
    model = store.pull(store.push("m", tensors), "m")
    assert [model[name][-1] for name in "ab"] == [1, 1]

    # Something changes when the last file has been written. A write through this mapping changes no timestamp.
    config, mapped = pathlib.Path("config.json"), np.memmap("optimizer.bin", "u1", "w+", shape=9)
    end_file = holdfast._stream.Stream.end_file
    for says, change in [("config.json' changed", lambda: config.write_text("2")), ("cannot be read", config.unlink),
                         ("optimizer.bin' changed", lambda: mapped.fill(2)),
                         ("'a' changed", lambda: tensors["a"].fill(2))]:
        config.write_text("1")
        mapped.fill(1)
        steps = iter([None, None, change])

        def end(stream, steps=steps):
            end_file(stream)
            if step := next(steps):
                step()
        with mock.patch("holdfast._stream.Stream.end_file", end), raises(holdfast.Error, says):
            store.push("m", tensors, files=[config, "optimizer.bin"])
    assert len(store.versions()) == 1


def streams():
    """A push of 400 MB with gaps, during which no file may grow. SIGTERM ends a second push just before its end."""
    def peak(process):
        return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{process}/status").read_text())[1]) << 10

    def measure(stream):
        assert peak("self") - before + peak(*children("push")) < 300e6
        return finish(stream)

    def terminate(stream):
        print(*children("push"), flush=True)
        signal.raise_signal(signal.SIGTERM)

    sys.dont_write_bytecode = True
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
    store, gaps = holdfast.connect(), np.ones((2, 40_000, 1_250), "f4")[:, ::-1]
    gaps[1, -1, -1] = 7
    before, finish = peak("self"), holdfast._stream.Stream.finish
    with mock.patch("holdfast._stream.Stream.finish", measure):
        store.push("m", {"w": gaps, "few": gaps[1, -2_000:]})
    assert np.array_equal(store.tensor("m", "few"), gaps[1, -2_000:])
    with mock.patch("holdfast._stream.Stream.finish", terminate):
        store.push("m", {"w": [1]})


def parts():
    logged, store = warnings(), holdfast.connect()
    os.mkdir("shard")
    pathlib.Path("shard/notes").write_text("1")
    place = {"folder": "step/1", "attempt": "second"}
    part = store.push_part("m", {"a": [1], "left": [0]}, part=0, files={"c": b"2"}, exclude="left", **place)
    assert (part.name, part.folder, part.part, part.attempt) == ("m", "step/1", 0, "second") and part.new_bytes > 0
    store.push_part("m", {"b": [0]}, part=1, folder="step/1", attempt="first")
    with raises(holdfast.NotFound, "2"):
        store.commit("m", parts=3, **place)
    assert store.push_part("m", "shard", part=2, **place).bytes == 1
    with raises(holdfast.Conflict, "attempt"):
        store.commit("m", folder="step/1", parts=3)
    store.push_part("m", {"b": [2]}, part=1, **place)
    for says, call in [("", lambda: store.push_part("m@1", "shard", part=0, **place)),
                       ("", lambda: store.push_part("m", {"w": [1]}, part=-1, **place)),
                       ("now=True", lambda: store.commit("m", parts=3, now=True, **place))]:
        with raises(holdfast.InvalidArgument, says):
            call()
    assert not store.versions()
    version = store.commit("m@one", parts=3, labels={"step": 1}, message="text", **place)
    model = store.pull("m", "m")
    assert version == store.resolve("m@one") and version.labels == {"folder": "step/1", "step": "1"}
    assert {name: each[0] for name, each in model.items()} == {"a": 1, "b": 2}
    assert (pathlib.Path("m/c").read_text(), pathlib.Path("m/notes").read_text(), logged) == ("2", "1", [])

    # This token may not free bytes at once.
    def published_by(call, *arguments, **options):
        try:
            call("m", *arguments, keep=1, now=True, **options)
        except holdfast.KeepFailed as error:
            assert "is published, but" in str(error) and error.code == "permissionDenied", error
            return error.details["published"]
        return None

    assert published_by(store.push, {"a": [3]}) == store.resolve("m").reference
    with raises(holdfast.InvalidArgument, "needs the argument attempt"):
        store.push_part("m", {"a": [4]}, folder="next", part=0)
    store.push_part("m", {"a": [4]}, folder="next", part=0, attempt="third")
    assert published_by(store.commit, folder="next", parts=1) == store.resolve("m").reference
    assert len(store.versions("m")) == 3

    cut = {"optimizer.pt": b"PK\3\4" + bytes(99)}
    with raises(holdfast.InvalidArgument, "allow_incomplete=True"):
        store.push("m", {"a": [5]}, files=cut, keep=1)
    version = store.push("m", {"a": [5]}, files=cut, allow_incomplete=True)
    assert version == store.resolve("m") and "optimizer.pt" in version.incomplete
    with raises(holdfast.InvalidArgument, "allow_incomplete=True"):
        store.set_alias("m", "prod", version)
    store.set_alias("m", "prod", version, allow_incomplete=True)


def overtaken():
    """Other pulls change the directory just before a pull maps its files, and just after."""
    store, make = holdfast.open("store"), holdfast.Model
    for version, weight, files in [(1, 1, {"c": b"1"}), (2, 2, {"c": b"1"}), (3, 1, {"c": b"3"}), (4, 1, {})]:
        store.push(f"m@{version}", {"w": [weight]}, files=files)
    pathlib.Path("other").write_text("no tensors")
    store.push("m@5", "other")

    def pull_between(before, after):
        def pull(versions):
            with mock.patch("holdfast._pulled.Model", make):
                for version in versions:
                    store.pull(f"m@{version}", "m")

        def model(*arguments, **options):
            pull(before)
            made = make(*arguments, **options)
            pull(after)
            return made

        with mock.patch("holdfast._pulled.Model", model):
            return store.pull("m@1", "m")

    for before, after in [([2], []), ([3], []), ([4], []), ([5], []), ([2], [1])]:
        with raises(holdfast.Conflict, "Another pull"):
            pull_between(before, after)
    assert pull_between([1], [1])["w"][0] == pull_between([2, 1], [])["w"][0] == 1


def arguments():
    logged, store = warnings(), holdfast.open("store")
    tensors = {"w": np.ones(2), "b": np.ones(1), "opt.m": np.ones(3), "opt.state": {"no": "array"}}
    os.mkdir("sub")
    pathlib.Path("sub/config.json").write_text("{}")
    model = store.pull(store.push("m", tensors, exclude="opt.*", files=[pathlib.Path("sub/config.json")]), "m")
    assert (sorted(model), files_of(model)) == (["b", "w"], {"config.json": b"{}"})
    files = {"a/b é.json": "sub/config.json", "a/-empty": b"", "notes": b"\xff"}
    model = store.pull(store.push("m", tensors, include=["w", "opt.*"], exclude=["*e", "typo"], files=files), "m")
    assert (sorted(model), files_of(model)) == (["opt.m", "w"], {**files, "a/b é.json": b"{}"})
    assert logged == ["The pattern 'typo' matches no tensor."]
    assert files_of(store.pull(store.push("m", {"w": [1]}, files="sub/config.json"), "m")) == {"config.json": b"{}"}
    hidden = dict.fromkeys([".snapshot/optimizer[0].pt", ".snapshot/._b", "._state", "a/__MACOSX/b*c", "._a*b",
                            "Thumbs.db", "lost+found/a", "b:Zone.Identifier", "state/holdfast/logins.json"], b"1")
    store.pull(store.push("m", {"w": [1]}, files=hidden), "hidden")
    assert {name: pathlib.Path("hidden", name).read_bytes() for name in hidden} == hidden and len(logged) == 1
    before = store.resolve("m").version
    assert store.push("m", {"w": [2]}, latest=False).version != before == store.resolve("m").version

    one = {"w": [1]}
    for kind, says, source, options in [
        (holdfast.InvalidArgument, "has a mask", {"w": np.ma.array([1, 2], mask=[0, 1])}, {}),
        (holdfast.InvalidArgument, "has a mask", {"w": [(np.ma.array([1, 2], mask=[0, 1]),)]}, {}),
        (holdfast.InvalidArgument, "has a mask", {"w": [1.0, np.ma.masked]}, {}),
        (holdfast.InvalidArgument, ".holdfast-pull", one, {"files": {"a/.holdfast-pull": b""}}),
        (holdfast.InvalidArgument, "torch.save()", tensors, {}),
        (holdfast.InvalidArgument, "leave no tensor", one, {"include": "*.safetensors"}),
        (holdfast.InvalidArgument, "'typo' of include", one, {"include": ["*", "typo"]}),
        (holdfast.InvalidArgument, "type list", [np.ones(2)], {}),
        (holdfast.InvalidArgument, "type ndarray", np.ones(2), {}),
        (holdfast.InvalidArgument, "into the directory", "sub", {"files": ["sub/config.json"]}),
        (holdfast.InvalidArgument, "is a directory", one, {"files": ["sub"]}),
        (holdfast.InvalidArgument, "type dict", one, {"files": {"config.json": {"a": 1}}}),
        (holdfast.NotFound, "text.encode()", one, {"files": {"config.json": '{"a": 1}'}}),
        (holdfast.InvalidArgument, "clashes", one, {"files": ["sub/config.json", "m/config.json"]}),
        *((holdfast.InvalidArgument, "clashes", one, {"files": dict.fromkeys(names, b"")})
          for names in (["model.safetensors"], ["model.safetensors/a"], ["a", "a/b"], ["a/b", "a"])),
        *((holdfast.InvalidArgument, "name of a file", one, {"files": {name: b""}})
          for name in ("../out", os.path.abspath("out"), "", "a/", "a\0")),
        (holdfast.InvalidArgument, "longer than 255", one, {"files": {"a" * 300: b""}}),
    ]:
        with raises(kind, says):
            store.push("bad", source, **options)
    assert {each.name for each in store.versions()} == {"m"}
    assert not os.path.exists("out") and not list(pathlib.Path().glob("holdfast-*"))
    with raises(holdfast.Incompatible, "PyTorch cannot be imported"):
        model.state_dict()


def import_torch(packages):
    sys.path.append(packages)
    sys.pycache_prefix = None  # PyTorch has its compiled files beside its sources.
    import torch
    return torch


def mapped_file(tensor):
    """The path of the file in whose mapping the tensor lies, or nothing."""
    for line in pathlib.Path("/proc/self/maps").read_text().splitlines():
        begin, end = (int(each, 16) for each in line.split()[0].split("-"))
        if begin <= tensor.data_ptr() < end:
            return "".join(line.split(maxsplit=5)[5:])


def tensors(packages):
    torch = import_torch(packages)
    import safetensors.torch

    def facts(tensor):
        bits = tensor.detach().to_dense().resolve_conj().contiguous().reshape(-1).view(torch.uint8)
        return tensor.dtype, tensor.shape, bits.tolist()

    kinds = """uint8 int8 uint16 int16 uint32 int32 uint64 int64 float16 bfloat16 float32 float64 complex64
        float8_e4m3fn float8_e5m2 float8_e4m3fnuz float8_e5m2fnuz float8_e8m0fnu float4_e2m1fn_x2""".split()
    grid = torch.arange(12.0).reshape(3, 4)
    pushed = {kind: torch.arange(48, dtype=torch.uint8).reshape(3, 16).view(getattr(torch, kind)) for kind in kinds} | {
        "gradient": torch.nn.Parameter(grid), "columns": grid.T, "row": grid[1, ::2], "scalar": torch.tensor(3),
        "bf16": grid.bfloat16().T, "flags": grid > 5, "empty": torch.zeros(0, 2), "conjugate": (grid * 1j).conj(),
        "sparse": grid.to_sparse()}
    store = holdfast.open("store")
    model = store.pull(store.push("torch", pushed), "torch")
    path = os.path.abspath("torch/model.safetensors")
    before, state = pathlib.Path(path).read_bytes(), model.state_dict()
    expected = {name: facts(each) for name, each in pushed.items()}
    for found in (safetensors.torch.load_file(path), state):
        assert {name: facts(each) for name, each in found.items()} == expected
    for name, each in state.items():
        if each.numel():
            assert mapped_file(each) == path, f"{name} was copied"
            each.reshape(-1).view(torch.uint8).fill_(1)
    assert pathlib.Path(path).read_bytes() == before and model["scalar"] == 3
    assert {name: facts(each) for name, each in model.state_dict().items()} == expected

    os.mkdir("odd")
    header = b'{"w":{"dtype":"F32","shape":[2],"data_offsets":[0,8]}}'.ljust(57)
    data = len(header).to_bytes(8, "little") + header + np.float32([5, 6]).tobytes()
    pathlib.Path("odd/model.safetensors").write_bytes(data)
    odd = store.pull(store.push("odd", "odd"), "torch").state_dict()["w"]
    assert odd.tolist() == [5, 6] and odd.data_ptr() % 4 == 0
    old = model.state_dict()
    assert {name: facts(each) for name, each in old.items()} == expected, "the first model shows the second pull"
    assert old["scalar"].add_(1) == 4
    with raises(holdfast.InvalidArgument, "'w'"):
        store.push("torch", {"w": torch.zeros(2, device="meta")})


def modules(packages):
    torch = import_torch(packages)
    from torch.distributed.device_mesh import init_device_mesh
    from torch.distributed.tensor import Shard, distribute_tensor

    def new():
        return torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.BatchNorm1d(4)).bfloat16()

    store, net, batch = holdfast.open("store"), new(), torch.randn(8, 4).bfloat16()
    net(batch)
    version, loaded = store.push("net", net), new()
    with store.follow("net", "followed") as following:
        loaded.load_state_dict(next(following).state_dict(), assign=True)
    assert store.push("net", loaded) == store.push("net", net.state_dict()) == version
    for each in (net, loaded):  # Both the batch norm and the optimizer write in place.
        each(batch).square().sum().backward()
        torch.optim.SGD(each.parameters(), lr=0.1).step()
    trained = store.push("net", net)
    assert trained.root != version.root and store.push("net", loaded) == trained

    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.distributed.init_process_group("gloo", init_method=f"file://{os.getcwd()}/ranks", rank=0, world_size=1)
    parallel = torch.nn.parallel.DistributedDataParallel
    for wrapped in (parallel(net), torch.compile(parallel(net)), parallel(torch.compile(net)),
                    torch.nn.Sequential(torch.compile(net[0]), net[1])):
        assert store.push("net", wrapped) == trained
    for wrapped in (torch.compile(net), torch.nn.Sequential(torch.compile(net[0]), net[1])):
        assert store.push("net", wrapped.state_dict()) == trained
    adam = torch.optim.Adam(net.parameters())
    sharded = distribute_tensor(torch.ones(4), init_device_mesh("cpu", (1,)), [Shard(0)])
    for says, source in [("torch.save()", {"model": net.state_dict(), "optimizer": adam.state_dict()}),
                         ("torch.save()", {"model": net}), ("type Adam", adam), ("full_tensor()", {"w": sharded}),
                         ("Two tensors", {"w": batch, "_orig_mod.w": batch})]:
        with raises(holdfast.InvalidArgument, says):
            store.push("net", source)
    assert store.resolve("net").version == trained.version


def block(page, heading):
    """The first block of Python below a heading of the manual."""
    return re.search(rf"^## {heading}\n.*?^```python\n(.*?)^```", (DOCS / page).read_text(), re.M | re.S)[1]


def recipe(packages):
    torch = import_torch(packages)
    import transformers
    os.environ["HOLDFAST_LOCAL"] = "store"
    config = transformers.LlamaConfig(vocab_size=32, hidden_size=8, intermediate_size=8, num_hidden_layers=1,
                                      num_attention_heads=2, tie_word_embeddings=True)
    model, tokens = transformers.LlamaForCausalLM(config), torch.arange(8)[None]
    adam = torch.optim.Adam(model.parameters(), lr=0.1)

    def train_one_step():
        model(tokens, labels=tokens).loss.backward()
        adam.step()

    names = {"holdfast": holdfast, "model": torch.compile(model), "steps": 3, "train_one_step": train_one_step,
             "net": model}
    exec(block("Steps.md", "Publish each step"), names)
    store = names["store"]
    assert [each.labels["step"] for each in store.versions("policy")] == ["1", "2"]
    folder = store.pull("policy", "policy").path
    served = transformers.AutoModelForCausalLM.from_pretrained(folder, dtype=torch.bfloat16)
    assert served.state_dict().keys() == model.state_dict().keys()
    assert all(torch.equal(served.state_dict()[name], each.bfloat16()) for name, each in model.state_dict().items())
    config.to_json_file("config.json")
    exec(block("Python.md", "PyTorch"), names)
    assert sorted(os.listdir("net")) == [".holdfast-pull", "config.json", "model.safetensors"]


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
