"""The files of small models, made without any library."""

import json
import math
import os
import struct

from harness.folders import write_files


def safetensors(shapes, fill=os.urandom):
    """A file of F32 tensors. `shapes` gives the shape of each name, and `fill` makes a number of bytes."""
    table, end = {"__metadata__": {"format": "pt"}}, 0
    for name, shape in shapes.items():
        start, end = end, end + 4 * math.prod(shape)
        table[name] = {"dtype": "F32", "shape": list(shape), "data_offsets": [start, end]}
    header = json.dumps(table).encode()
    header += b" " * (-len(header) % 8)
    return struct.pack("<Q", len(header)) + header + fill(end)


def numbers(size):
    """Bytes that are small F32 numbers, so that a model can compute with them."""
    data = bytearray(os.urandom(size))
    data[3::4] = b"\x3c" * (size // 4)
    return bytes(data)


def gpt2(width=8, words=32):
    """A folder that `transformers.AutoModel` loads. Its first tensor has 4 * `width` * `words` bytes."""
    shapes = {"wte.weight": (words, width), "wpe.weight": (8, width)}
    for norm in ("h.0.ln_1", "h.0.ln_2", "ln_f"):
        shapes |= {f"{norm}.weight": (width,), f"{norm}.bias": (width,)}
    layers = {"attn.c_attn": (1, 3), "attn.c_proj": (1, 1), "mlp.c_fc": (1, 4), "mlp.c_proj": (4, 1)}
    for layer, (inputs, outputs) in layers.items():
        shapes |= {f"h.0.{layer}.weight": (inputs * width, outputs * width), f"h.0.{layer}.bias": (outputs * width,)}
    config = {"model_type": "gpt2", "n_embd": width, "n_head": 2, "n_layer": 1, "n_positions": 8, "vocab_size": words,
              "bos_token_id": 0, "eos_token_id": 0}
    return {"config.json": json.dumps(config).encode(), "model.safetensors": safetensors(shapes, numbers)}


def gguf(width=32):
    """A llama of one layer that llama.cpp runs and ollama accepts. `width` is a multiple of 32."""
    def text(words): return struct.pack("<Q", len(words.encode())) + words.encode()

    def value(item):
        """The number of its type, and its bytes."""
        if isinstance(item, list):
            kind = 5 if isinstance(item[0], int) else value(item[0])[0]
            return 9, struct.pack("<IQ", kind, len(item)) + b"".join(value(each)[1] for each in item)
        if isinstance(item, str):
            return 8, text(item)
        return (4, struct.pack("<I", item)) if isinstance(item, int) else (6, struct.pack("<f", item))

    tokens = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256))]
    metadata = {
        "general.architecture": "llama", "general.file_type": 0, "llama.context_length": 256, "llama.block_count": 1,
        "llama.embedding_length": width, "llama.feed_forward_length": width, "llama.attention.head_count": 1,
        "llama.attention.layer_norm_rms_epsilon": 1e-5, "tokenizer.ggml.model": "llama",
        "tokenizer.ggml.tokens": tokens, "tokenizer.ggml.scores": [0.0] * len(tokens),
        "tokenizer.ggml.token_type": [2, 3, 3] + [6] * 256}
    shapes = {"token_embd": (width, len(tokens))}
    shapes |= {name: (width,) for name in ("output_norm", "blk.0.attn_norm", "blk.0.ffn_norm")}
    shapes |= {f"blk.0.{name}": (width, width)
               for name in ("attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down")}
    head, end = b"GGUF" + struct.pack("<IQQ", 3, len(shapes), len(metadata)), 0
    for key, item in metadata.items():
        kind, data = value(item)
        head += text(key) + struct.pack("<I", kind) + data
    for name, shape in shapes.items():
        head += text(f"{name}.weight") + struct.pack(f"<I{len(shape)}QIQ", len(shape), *shape, 0, end)
        end += 4 * math.prod(shape)
    return head + bytes(-len(head) % 32) + numbers(end)


def folder(world, files):
    """Writes the files into a new directory."""
    return write_files(world.path("model"), files)
