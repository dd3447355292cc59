"""Files in newer formats, names and paths inside a model, settings that run code, and signers. Needs openssl."""

import base64
import hashlib
import json
import struct
import subprocess

from harness.checks import expect, same
from harness.folders import files_in

COMPOSED, DECOMPOSED = "caf\u00e9", "cafe\u0301"


def safetensors(*names, dtype="U8", metadata=None, before=b""):
    """Each tensor is one byte: its number."""
    table = {name: {"dtype": dtype, "shape": [1], "data_offsets": [at, at + 1]} for at, name in enumerate(names)}
    header = before + json.dumps(table | {"__metadata__": metadata or {}}).encode()
    return struct.pack("<Q", len(header)) + header + bytes(range(len(names)))


def gguf(kind, elements=32, size=32, order="<", version=3, key=b"general.name", value_type=8):
    """One tensor, called w."""
    def text(data): return struct.pack(order + "Q", len(data)) + data
    head = (b"GGUF" + struct.pack(order + "IQQ", version, 1, 1) + text(key) + struct.pack(order + "I", value_type)
            + text(b"x") + text(b"w") + struct.pack(order + "IQIQ", 1, elements, kind, 0))
    return head + bytes(-len(head) % 32) + bytes(range(size))


def folder(world, files):
    directory = world.path("model")
    for name, data in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(data)
    return directory


def contents(world, model, local):
    return {file["path"]: file["content"] for file in world.json("model", "show", model, *local)["files"]}


def test_a_newer_format_is_stored_with_a_note(world):
    """The push and the list of tensors name the file and the reason. The metadata decides whether it may run code."""
    local = ("--local", world.path("store"))
    cases = {
        "dtype.safetensors": (safetensors("w", dtype="F8_E3M4"), "F8_E3M4", "safetensors"),
        "dtype.sft": (safetensors("w", dtype="F8_E3M4"), "F8_E3M4", "safetensors"),
        "long.safetensors": (safetensors("w", metadata={"a": "x" * (17 << 20)}), "16 MiB", "unchecked"),
        "type.gguf": (gguf(77), "type 77", "unknown"),
        "chat.gguf": (gguf(77, key=b"tokenizer.chat_template"), "type 77", "template"),
        "fork.gguf": (gguf(42), "Q2_0", "unknown"),
        "big.gguf": (gguf(0, 8, order=">"), "big-endian", "unknown"),
        "version.gguf": (gguf(0, 8, version=4), "version of GGUF", "unchecked"),
        "value.gguf": (gguf(0, 8, value_type=13), "type in its metadata", "unchecked"),
        "cut.sft": (safetensors("w")[:-1], "not valid", "unchecked"),
    }
    files = {name: case[0] for name, case in cases.items()}
    world("model", "push", "m", folder(world, files), *local, "--allow-incomplete",
          says="is stored without a tensor table")
    same(world.pull("m", *local), files, "the files are")
    same(contents(world, "m", local), {name: case[2] for name, case in cases.items()}, "the contents are")
    reasons = {each["path"]: each["reason"] for each in world.json("tensor", "list", "m", *local)["unlistedFiles"]}
    for name, (_, words, _) in cases.items():
        expect(words in reasons[name], f"{name}: {reasons[name]}")
    world("tensor", "list", "m", *local, says="'big.gguf' has no tensor table, because it is big-endian")
    world("tensor", "read", "m", "w", *local, status="failure", says="has no tensor table")
    cut = folder(world, {"cut.safetensors": safetensors("w", dtype="F8_E3M4")[:-1]})
    world("model", "push", "cut", cut, *local, status="failure", says="truncated")


def test_tensors_are_found_by_content_and_named_by_bytes(world):
    """Also with the newest types of GGUF, and with spaces before the header. A repeated name shows its files."""
    local = ("--local", world.path("store"))
    files = {
        "flux.sft": safetensors("x", "w"), "blob": gguf(0, 8), "q8.gguf": gguf(9, 32, 36), "q2.gguf": gguf(42, 64, 18),
        "te/model.safetensors": safetensors("w", before=b" \n", metadata={COMPOSED: "1", DECOMPOSED: "2"}),
        "names.safetensors": safetensors(COMPOSED, DECOMPOSED),
    }
    pushed = world("model", "push", "m", folder(world, files), *local)
    expect("tensor table" not in pushed.text, pushed.text)
    listed = world.json("tensor", "list", "m", *local)["tensors"]
    same([(each["file"], each["name"], each["dtype"]) for each in listed], [
        ("blob", "w", "F32"), ("flux.sft", "x", "U8"), ("flux.sft", "w", "U8"), ("names.safetensors", COMPOSED, "U8"),
        ("names.safetensors", DECOMPOSED, "U8"), ("q2.gguf", "w", "Q2_0"), ("q8.gguf", "w", "Q8_1"),
        ("te/model.safetensors", "w", "U8")], "the tensors are")
    world("tensor", "list", "m", *local, says="te/model.safetensors")
    for arguments, data in [([COMPOSED], b"\0"), ([DECOMPOSED], b"\1"), (["w", "--file", "./flux.sft"], b"\1"),
                            (["w", "--file", "te/"], b"\0"), (["w", "--file", "q8.gguf"], bytes(range(36)))]:
        same(world("tensor", "read", "m", *arguments, *local).output, data, f"the bytes of {arguments} are")
    world("model", "push", "m", folder(world, files | {"flux.sft": safetensors("x", "w")[:-1] + b"\7"}), *local)
    changes = world.json("model", "diff", "m@1", "m@2", *local)["tensors"]
    same([each["name"] for each in changes], ["w"], "the changes are")


def test_a_path_in_a_model_may_be_spelt_as_in_a_shell(world):
    """--file takes ./, doubled slashes, backslashes and folders."""
    local = ("--local", world.path("store"))
    files = {name: name.encode() for name in ["config.txt", "onnx/a", "onnx/b/c", "onnx2/a", COMPOSED, DECOMPOSED]}
    world("model", "push", "m", folder(world, files), *local)
    for typed, names in [("./config.txt", ["config.txt"]), ("onnx/", ["onnx/a", "onnx/b/c"]),
                         ("onnx//b", ["onnx/b/c"]), (".\\onnx\\a", ["onnx/a"]), (DECOMPOSED, [DECOMPOSED])]:
        target = world.path("pulled")
        world("model", "pull", "m", target, "--file", typed, *local)
        same(files_in(target), {name: files[name] for name in names}, f"the files of {typed} are")
    for typed in ("onn", "../config.txt", "/config.txt"):
        world("model", "pull", "m", "--file", typed, *local, status="failure", says="has no file")


def test_settings_that_call_code_are_marked(world):
    """Hydra's targets and Python's tags count in JSON, YAML and metadata. Words that only contain them do not."""
    local = ("--local", world.path("store"))
    cases = {
        "hydra.json": (b'{"model": {"_target_": "builtins.print"}}', "remoteCode"),
        "key.safetensors": (safetensors("w", metadata={"_target_": "builtins.print"}), "remoteCode"),
        "text.safetensors": (safetensors("w", metadata={"config": '{"_target_": "builtins.print"}'}), "remoteCode"),
        "tag.yaml": (b"a: !!python/object/apply:builtins.print [1]\n", "remoteCode"),
        "wide.YML": ("a: !new:builtins.print\n".encode("utf-16"), "remoteCode"),
        "late.yaml": (b"#" * 65_531 + b"\n_target_: builtins.print\n", "remoteCode"),
        "vocabulary.json": (b'{"_target_": 7}', "json"),
        "lora.safetensors": (safetensors("w", metadata={"lora_target_modules": "q"}), "safetensors"),
        "plain.yaml": (b"lora_target_modules: [q]\n", "unknown"),
        "README.md": (b"# Use\n\nWrite _target_: here.\n", "unknown"),
    }
    world("model", "push", "m", folder(world, {name: case[0] for name, case in cases.items()}), *local)
    same(contents(world, "m", local), {name: case[1] for name, case in cases.items()}, "the contents are")
    world("model", "policy", "set", "*", "--code", "refuse", *local)
    words = b"car\ntruck\ncat\ndog\nbird\n"
    world("model", "push", "l", folder(world, {"labels.txt": words}), *local, status="failure",
          says="only reads like a pickle")
    world("model", "push", "l", folder(world, {"labels.txt": b"\n" + words, "m.gguf": gguf(77)}), *local)


def test_a_signer_may_be_a_chain_and_an_ended_certificate_names_the_way_out(world):
    """Each block of the file is trusted. The bare key of an ended certificate still counts."""
    local = ("--local", world.path("store"))

    def openssl(words, data=None):
        command = ["openssl", *words.split()]
        return subprocess.run(command, cwd=world.work, input=data, capture_output=True, check=True).stdout

    def encoded(data): return base64.b64encode(data).decode()

    new = "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    chain = b"".join(openssl(f"{new} -x509 -subj /CN={name} -keyout {name}.key") for name in ("other", "root"))
    (world.work / "chain.pem").write_bytes(chain)
    (world.work / "root.pem").write_bytes(chain[chain.rindex(b"-----BEGIN"):])
    (world.work / "uses").write_text("extendedKeyUsage=codeSigning\n")
    request = openssl(f"{new} -subj /CN=vendor -keyout vendor.key")
    kind, digest = "application/vnd.in-toto+json", hashlib.sha256(b"1").hexdigest()
    payload = json.dumps({
        "_type": "https://in-toto.io/Statement/v1", "predicateType": "https://model_signing/signature/v1.0",
        "subject": [{"name": "m", "digest": {"sha256": hashlib.sha256(bytes.fromhex(digest)).hexdigest()}}],
        "predicate": {"serialization": {"method": "files", "hash_type": "sha256"},
                      "resources": [{"name": "a", "algorithm": "sha256", "digest": digest}]}}).encode()
    message = f"DSSEv1 {len(kind)} {kind} {len(payload)} ".encode() + payload
    signature = openssl("dgst -sha256 -sign vendor.key", message)

    def signed(days):
        issue = "x509 -req -CA root.pem -CAkey root.key -set_serial 1 -extfile uses -outform DER"
        der = openssl(f"{issue} -days {days}", request)
        return folder(world, {"a": b"1", "model.sig": json.dumps({
            "verificationMaterial": {"x509CertificateChain": {"certificates": [{"rawBytes": encoded(der)}]}},
            "dsseEnvelope": {"payloadType": kind, "payload": encoded(payload),
                             "signatures": [{"sig": encoded(signature)}]},
        }).encode()})

    world("model", "policy", "set", "*", "--signer", "chain.pem", "--require-signature", *local)
    world("model", "push", "m", signed(1), *local)
    world("model", "verify", "m", "--signer", "chain.pem", *local, says="signed by chain.pem-2")
    ended = signed(-1)
    world("model", "push", "m", ended, *local, status="failure", says="give its bare public key")
    (world.work / "vendor.pub").write_bytes(openssl("pkey -in vendor.key -pubout"))
    world("model", "policy", "set", "*", "--signer", "vendor.pub", *local)
    world("model", "push", "m", ended, *local)
