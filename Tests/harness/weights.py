"""Made-up BF16 weights that pack as real ones do, and that change as in a step of training."""

import hashlib
import json

# Two of these do not fit into one chunk, so each tensor is a chunk.
TENSOR_BYTES = 2_100_000
# A value's upper byte has its sign and most of its exponent.
UPPER_BYTES = bytes(sign | each for sign in (0, 0x80) for each in [0x3D] * 70 + [0x3C] * 44 + [0x3B] * 11 + [0x3A] * 3)


class Weights:
    """The tensors of one model. With `is_random`, nothing can pack them."""

    def __init__(self, world, count=3, is_random=False):
        self.world = world
        self.tensors = [bytearray(world.random.randbytes(TENSOR_BYTES)) for _ in range(count)]
        self.size = count * TENSOR_BYTES
        for tensor in [] if is_random else self.tensors:
            tensor[1::2] = tensor[1::2].translate(UPPER_BYTES)

    def step(self):
        """Moves one value in 300 to its neighbour."""
        for tensor in self.tensors:
            for place in self.world.random.choices(range(0, TENSOR_BYTES, 2), k=TENSOR_BYTES // 600):
                tensor[place] ^= 1
        return self

    def save(self, shards=1):
        """Returns a new directory with the tensors, in so many files."""
        directory = self.world.path("weights")
        directory.mkdir()
        for shard in range(shards):
            numbers = range(shard * len(self.tensors) // shards, (shard + 1) * len(self.tensors) // shards)
            header = json.dumps({f"layer.{number:02}.weight": {
                "dtype": "BF16", "shape": [TENSOR_BYTES // 2],
                "data_offsets": [place * TENSOR_BYTES, (place + 1) * TENSOR_BYTES],
            } for place, number in enumerate(numbers)}).encode()
            header += b" " * (-len(header) % 8)
            name = "model" if shards == 1 else f"model-{shard + 1:05}-of-{shards:05}"
            (directory / f"{name}.safetensors").write_bytes(
                b"".join([len(header).to_bytes(8, "little"), header, *(self.tensors[each] for each in numbers)]))
        return directory

    def chunk_file(self, node, number=0):
        """Where a node with raw chunks keeps this tensor."""
        name = hashlib.sha256(self.tensors[number]).hexdigest()
        return node.directory / "chunks" / name[:2] / name[2:]
