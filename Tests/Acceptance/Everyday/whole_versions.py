"""A version is whole, or it is refused."""

import io
import json
import pickle
import struct
import tarfile
import zipfile

from harness.checks import expect, same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.folders import files_in, write_files
from harness.hub_commits import commit, inline
from harness.sites import Local
from harness.small_models import gguf, safetensors
from harness.waits import eventually

from .parts import END, frames, listing, stream
from .pushes import POINTER

WEIGHTS = safetensors({"w": (2, 2)})
ONE, TWO = "model-00001-of-00002.safetensors", "model-00002-of-00002.safetensors"


def index(*shards): return json.dumps({"weight_map": {f"w{at}": name for at, name in enumerate(shards)}}).encode()


HALF = {"model.safetensors.index.json": index(ONE, TWO), ONE: WEIGHTS}
SHARDED = HALF | {TWO: WEIGHTS}


def archive():
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as file:
        file.writestr("archive/data.pkl", pickle.dumps({}))
        file.writestr("archive/data/0", bytes(2_000))
    return data.getvalue()


def tar():
    data, member = io.BytesIO(), tarfile.TarInfo("w")
    member.size = 20_000
    with tarfile.open(fileobj=data, mode="w") as file:
        file.addfile(member, io.BytesIO(b"w" * member.size))
    return data.getvalue()


def old_torch():
    """As torch.save writes two storages of 100 floats without a zip archive. The second names its type by the memo."""
    def storage(kind, key): return b"(X\7\0\0\0storage" + kind + b"X\1\0\0\0" + key + b"X\3\0\0\0cpuKdNtQa"
    main = b"\x80\2]" + storage(b"ctorch\nFloatStorage\nq\1", b"1") + storage(b"h\1", b"2") + b"."
    heads = b"".join(pickle.dumps(each, 2) for each in (0x1950A86A20F9469CFC6C, 1001, {"little_endian": True}))
    return heads + main + pickle.dumps(["1", "2"], 2) + (struct.pack("<Q", 100) + bytes(400)) * 2


ARRAY = b"{'descr': '<f4', 'fortran_order': False, 'shape': (3, 40), }\n"
FORMATS = {
    "a.pt": archive(), "pytorch_model.bin": old_torch(), "no-ending": gguf(), "a.sft": WEIGHTS, "a.nemo": tar(),
    "a.npy": b"\x93NUMPY\1\0" + struct.pack("<H", len(ARRAY)) + ARRAY + bytes(480),
    "a.h5": b"\x89HDF\r\n\x1a\n\2\x08\x08\0" + struct.pack("<3Q", 0, 2**64 - 1, 236) + bytes(200),
    "a.onnx": b"\x08\x09\x3a\x64" + bytes(100), "a.parquet": b"PAR1" + bytes(100) + b"PAR1",
    "a.pkl": pickle.dumps(bytes(100)), "tokenizer.json": b'{"model": {"vocab": {"a": 1, "b": 2, "c": 3}}}',
    "row.distcp": archive() * 2,
}
GRAPH = b"\x08\x09\x3a\x15\x2a\x13\x6a\x11\x0a\x08location\x12\x05a.dat"
PIPELINE = json.dumps({"_class_name": ["own", "ModelPipeline"], "unet": ["diffusers", "UNet2DConditionModel"],
                       "safety_checker": [None, None]}).encode()
CHECKPOINT = {".metadata": pickle.dumps(["__0_0.distcp", "__2_0.distcp"]), "__0_0.distcp": archive()}
BIN_INDEX = {"pytorch_model.bin.index.json": index("pytorch_model-00001-of-00001.bin")}


def in_folders(*cases): return {f"{at}/{name}": data for at, case in enumerate(cases) for name, data in case.items()}


def findings(store, files):
    """The first path of each finding."""
    pushed = store("model", "push", "m", write_files(store.path("model"), files), "--json", "--allow-incomplete")
    warnings = json.loads(pushed.output.splitlines()[-1])["warnings"]
    return sorted(each["paths"][0] for each in warnings if each["kind"] == "incomplete")


def test_a_file_that_begins_as_a_known_format_must_end_as_one(world):
    store = Local(world)
    store.publish("whole@1", content=FORMATS | {"with a note.zip": archive() + b"a signature"})
    for cut in (lambda data: data[:len(data) * 5 // 8], lambda data: data[:-3]):
        same(findings(store, {name: cut(data) for name, data in FORMATS.items()}), sorted(FORMATS), "the cut files are")


def test_what_the_files_name_must_be_there(world):
    cases = [
        (HALF, TWO), (SHARDED | {"model.safetensors": WEIGHTS}, "model.safetensors"), ({TWO: WEIGHTS}, ONE),
        ({"model.safetensors.index.json": index(ONE), "pytorch_model.bin": b"1"}, ONE),
        (BIN_INDEX | {"training_args.bin": b"1", "optimizer.pt": b"1"}, "pytorch_model-00001-of-00001.bin"),
        ({"pytorch_model.bin.index.json": b"{"}, "pytorch_model.bin.index.json"),
        ({"v.data-00001-of-00002": b"1"}, "v.data-00000-of-00002"), (CHECKPOINT, "__2_0.distcp"),
        ({"model_index.json": PIPELINE, "unet/config.json": b"{}"}, "unet/"), ({"a.onnx": GRAPH}, "a.dat"),
        ({"w.bin": POINTER}, "w.bin"), ({"w.pt.dvc": b"outs:"}, "w.pt.dvc"), ({"w.bin.part": b"1"}, "w.bin.part"),
        ({"w.pt": b""}, "w.pt"), ({"config.json": b"", "model.safetensors": WEIGHTS}, "config.json"),
    ]
    same(findings(Local(world), in_folders(*(files for files, _ in cases))),
         sorted(f"{at}/{path}" for at, (_, path) in enumerate(cases)), "the findings are")


def test_ordinary_models_are_whole(world):
    store = Local(world)
    store.publish("m@1", content=in_folders(
        SHARDED | BIN_INDEX, SHARDED | {"model.safetensors.index.fp16.json": index("model.fp16-1.safetensors")},
        {"model.safetensors.index.json": index(ONE, TWO), "m-Q8_0.gguf": gguf()},
        {"model.safetensors.index.json": index("model.safetensors"), "model.safetensors": WEIGHTS},
        {"model.safetensors.index.json": index(ONE, TWO), "model.safetensors": WEIGHTS},
        {"model.safetensors.index.json": index(TWO), TWO: WEIGHTS}, CHECKPOINT | {"__2_0.distcp": archive()},
        {"model_index.json": PIPELINE, "unet/diffusion_pytorch_model.fp16.safetensors": WEIGHTS},
        {"adapter_config.json": b"{}", "adapter_model.safetensors": WEIGHTS}, {"a.onnx": GRAPH, "a.dat": b"1"},
        {"train-00000-of-00002-ab.parquet": b"1", "train-00001-of-00002-cd.parquet": b"1", "step-500-of-1000.pt": b"1"},
        {"w.pt": b"1", "w.pt.dvc": b"outs:", "notes.part": b"1"}))
    expect("incomplete" not in store.json("model", "show", "m"), "the version has a finding")


def test_a_version_without_weights_replaces_none_that_has_them(world):
    store = Local(world)
    store.publish("m@1", content={"config.json": b"{}", "model.safetensors": WEIGHTS})
    state, pulled = write_files(store.path("m"), {"config.json": b"{}", "optimizer.pt": b"1"}), store.path("pulled")
    store("model", "pull", "m", pulled)
    store("model", "push", "m", state, status=64, says="has no weights")
    store("model", "push", "m", state, "--keep", 1, "--now", "--allow-incomplete", status="failure",
          says="m@2 has no weights")
    same(sorted(store.versions()), ["m@1", "m@2"], "the versions are")
    store("model", "push", "m", write_files(store.path("m"), {"config.json": b"[]"}), status=64, says="has no weights")
    store("model", "pull", "m", pulled, status="failure", says="m@2 is incomplete")
    expect((pulled / "model.safetensors").exists(), "the pull has removed the weights")
    store("model", "pull", "m", pulled, "--force", says="removed model.safetensors")


def test_a_refused_push_publishes_nothing_and_deletes_nothing(world):
    """It does not matter whether the files come from a directory, as streams or as parts."""
    site, cut, erasing = world.site(), archive()[:999], ("--keep", "1", "--now")
    whole = site.publish("team/run@1", content=SHARDED)
    site("model", "push", "team/run", write_files(site.path("m"), HALF), *erasing, status=64, says=TWO)
    said, _ = stream(site, *erasing).communicate(listing({"path": "w.pt"}) + frames(cut) + END + END)
    expect(b"'w.pt' begins as a zip archive" in said, said)

    def part(number, files, **options):
        site("model", "push", "team/run", write_files(site.path("m"), files), "--folder", "f", "--part", number,
             "--attempt", "a", **options)
    part(0, {"w.pt": cut}, status=64, says="--allow-incomplete")
    part(0, HALF)
    site("model", "commit", "team/run", "--folder", "f", "--parts", 1, *erasing, status=64, says=f"'{TWO}' is missing")
    part(1, {TWO: WEIGHTS})
    part(2, {"optimizer": b"1"})
    site("model", "commit", "team/run", "--folder", "f", "--parts", 2, *erasing, status=2, says="also has these: 2.")
    same((list(site.versions()), site.pull("team/run")), (["team/run@1"], whole), "the model has")
    same(site.json("model", "uploads", "list")["uploads"], [], "the open uploads are")
    site("model", "commit", "team/run", "--folder", "f", "--parts", 3, says="published team/run@2")


def test_an_incomplete_version_can_be_copied_and_repaired(world):
    store, half = Local(world), write_files(world.path("m"), HALF)
    store("model", "push", "m@1", half, "--allow-incomplete", says=f"Warning: '{TWO}' is missing")
    store("model", "push", "m@1", half, says="nothing changed")
    store("model", "copy", "m@1", "other")
    expect(TWO in store.json("model", "show", "other")["incomplete"], "the copy has lost the finding")


def test_a_hub_upload_goes_on_and_nothing_deploys_it_before_it_is_whole(world):
    site, directory = world.site(), world.path("followed")
    door, old = node_door(site), {"model.safetensors": WEIGHTS}

    def upload(files, *others, **options):
        commit(door, "t/m", *(inline(*file) for file in files.items()), *others, **options)
    upload(old)
    for alias in ("prod", "latest"):
        site("model", "alias", "set", "t/m", alias, 1)
    follower = site.begin("model", "follow", "t/m", directory)
    eventually("the follower had version 1", lambda: (directory / "current").exists())
    upload(SHARDED)
    site("model", "show", "t/m@2", says="incomplete 'model.safetensors' hides the shards")
    site("model", "pull", "t/m@2", world.path("pulled"), says="t/m@2 is incomplete")
    for words in (["alias", "set"], ["alias", "set", "--together"], ["rollout", "start"]):
        site("model", *words, "t/m", "prod", "latest", status=64, says="t/m@2 is incomplete")
    site("model", "alias", "set", "t/m", "latest", 2, "--allow-incomplete")
    eventually("it had refused version 2", lambda: "t/m@2 is incomplete" in site("model", "serving", "--json").text)
    same(files_in(directory / "current"), old, "the follower has")
    upload({}, ("deletedFile", {"path": "model.safetensors"}))
    site("model", "alias", "set", "t/m", "latest", 3)
    eventually("the follower had version 3", lambda: (directory / "current" / TWO).exists())
    follower.process.terminate()

    upload(HALF, branch="prod")
    site("model", "alias", "set", "t/m", "prod", 4, "--allow-incomplete")
    site("model", "follow", "t/m@prod", world.path("followed"), "--once", status=64, says="is incomplete")
    site("model", "follow", "t/m@prod", world.path("followed"), "--once", "--allow-incomplete")
    site("model", "alias", "set", "t/m", "odd", 2, "--allow-incomplete")
    site("model", "alias", "set", "t/m", "odd", 3)
    site("model", "rollback", "t/m", "odd", status=64, says="t/m@2 is incomplete")
    site("model", "rollback", "t/m", "odd", "--allow-incomplete", says="names version 2")
    site("model", "list", "t/m", says="2 (incomplete)")

    weights = inline("model.safetensors", WEIGHTS)
    for change, is_whole in [(inline("README.md", b"1"), True), (weights, True),
                             (("deletedFile", {"path": "model.safetensors"}), False),
                             (inline("README.md", b"2"), False), (weights, True)]:
        commit(door, "t/lost", change)
        same("incomplete" not in site.json("model", "show", "t/lost"), is_whole, f"after {change}, being whole is")


def test_an_import_of_an_incomplete_commit_needs_the_flag(world):
    hub, store = FakeHub(world), Local(world)
    hub.commit("org/m", HALF)
    for more in ([], ["--as", "other"]):
        words = ["model", "import", "hf://org/m", "--upstream", hub.url, *more]
        store(*words, status=64, says=f"'{TWO}' is missing")
        store(*words, "--allow-incomplete", says="imported")


def test_an_error_shortens_a_long_name_of_a_tensor(world):
    directory = write_files(world.path("m"), {"m.safetensors": safetensors({"w" * 1_000_000: (1,)})[:-1]})
    said = Local(world)("model", "push", "m", directory, status=64, says="is the file truncated?").text
    expect(len(said) < 1_000, f"the error has {len(said)} characters")
