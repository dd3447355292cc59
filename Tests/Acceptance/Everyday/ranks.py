"""Files that the ranks of a training job have written."""

import json
import pickle
import struct

from harness.checks import expect
from harness.folders import write_files
from harness.sites import Local


def test_a_diff_names_the_file_of_a_tensor_that_several_have(world):
    def shard(value, own):
        header = json.dumps({name: {"dtype": "U8", "shape": [1], "data_offsets": [at, at + 1]}
                             for at, name in enumerate(["w", own])}).encode()
        return struct.pack("<Q", len(header)) + header + bytes([value, value])
    store = Local(world)
    for value in (1, 2):
        store.publish(f"m@{value}", content={"0.safetensors": shard(0, "a"), "1.safetensors": shard(value, "b")})
    said = store("model", "diff", "m@1", "m@2", says="changed w in 1.safetensors 1 B").text
    expect("changed b 1 B" in said and "0.safetensors" not in said, said)


def test_a_push_of_some_ranks_is_refused(world):
    store, names = Local(world), [f"__{rank}_0.distcp" for rank in range(3)]
    whole = dict.fromkeys(names, b"weights") | {".metadata": pickle.dumps(names)}

    def push(files, folder="", status=64):
        return store("model", "push", "m", write_files(world.path("model"), {
            folder + name: data for name, data in files.items()}), status=status).text
    expect("missing" not in push(whole, status=0), "a whole checkpoint has a warning")
    for lacking in whole:
        said = push({name: data for name, data in whole.items() if name != lacking}, "step-1/")
        expect(f"'step-1/{lacking}' is missing" in said and "--folder and --part" in said, said)
    said = push({names[1]: b"weights"})
    expect(f"'.metadata', '{names[0]}' are missing" in said, said)
