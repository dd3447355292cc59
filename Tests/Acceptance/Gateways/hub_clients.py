"""Reading from the Hub with the real clients."""

import json

import pytest

from harness.checks import expect, in_full
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.sites import Local
from harness.small_models import folder, gguf, gpt2

READS = """
    import importlib, pathlib, sys
    import huggingface_hub as hub
    from huggingface_hub import errors

    source, api, home = pathlib.Path(sys.argv[1]), hub.HfApi(), pathlib.Path.home()
    is_old = hub.__version__.startswith("0.")

    def files(top):
        found = {str(path.relative_to(top)): path for path in pathlib.Path(top).rglob("*") if path.is_file()}
        return {name: path.read_bytes() for name, path in found.items() if not name.startswith(".")}

    def hf(*words):
        sys.argv = ["hf", *map(str, words)]
        try:
            importlib.import_module("huggingface_hub.cli.hf").main()
        except SystemExit as end:
            assert not end.code, words

    def raises(kind, call, *arguments, **options):
        try:
            call(*arguments, **options)
        except kind:
            return True

    def blobs(): return {path: path.stat().st_mtime_ns for path in home.glob(".cache/huggingface/hub/*/blobs/*")}

    wanted = files(source)
    hf("download", "org/m")
    fetched = blobs()
    assert files(hub.snapshot_download("org/m")) == wanted and fetched and blobs() == fetched
    if not is_old:
        hf("cache", "verify", "org/m", "--fail-on-missing-files", "--fail-on-extra-files")
    commits = api.list_repo_commits("org/m")
    assert [commit.title for commit in commits] == ["Train longer", "Version 1"], commits
    for revision in ("old", "1", commits[1].commit_id):
        hf("download", "org/m", "--revision", revision, "--local-dir", home / revision)
        assert files(home / revision) == {"config.json": b"{}"}
    hf("download", "org/m", "--include", "*.json", "--local-dir", home / "some")
    assert list(files(home / "some")) == ["config.json"]
    assert files(hub.snapshot_download("solo")) == wanted

    assert [model.id for model in api.list_models(author="org", search="M")] == ["org/m"]
    info = api.model_info("org/m", files_metadata=True)
    assert info.sha == commits[0].commit_id and info.last_modified == commits[0].created_at
    sizes = {each.rfilename: (each.size, each.lfs and each.lfs.size) for each in info.siblings}
    assert sizes == {name: (len(data), len(data) or None) for name, data in wanted.items()}
    assert sorted(api.list_repo_files("org/m")) == sorted(wanted)
    refs = api.list_repo_refs("org/m", include_pull_requests=True)
    assert [[ref.name for ref in each] for each in (refs.branches, refs.tags)] == [["main", "old"], ["1", "2"]]
    found = api.get_paths_info("org/m", ["a b", "empty", "none"], expand=True)
    assert [(each.path, each.last_commit.oid) for each in found] == [("a b", info.sha), ("empty", info.sha)]
    assert api.repo_exists("solo") and not api.repo_exists("org/n") and not api.revision_exists("org/m", "3")
    assert api.file_exists("org/m", "empty") and not api.file_exists("org/m", "none")
    assert raises(errors.RepositoryNotFoundError, hub.hf_hub_download, "org/n", "f")
    assert raises(errors.RevisionNotFoundError, hub.hf_hub_download, "org/m", "f", revision="3")
    assert raises(errors.EntryNotFoundError, hub.hf_hub_download, "org/m", "f")
    api.auth_check("org/m")
    assert not hub.get_token() or api.whoami()["auth"]["accessToken"]["role"] == "write"
    assert "wte.weight" in api.get_safetensors_metadata("org/m").weight_map

    system = hub.HfFileSystem()
    assert sorted(system.find("org/m")) == sorted(f"org/m/{name}" for name in wanted)
    assert system.glob("org/m@old/*.json") == ["org/m@old/config.json"] and system.isdir("org/m/a b")
    assert system.cat_file("org/m/a b/50% #1 é.txt") == b"odd" and system.cat_file("org/m/empty") == b""
    with system.open("org/m/model.safetensors", block_size=64) as file:
        file.seek(1000)
        assert file.read(300) == wanted["model.safetensors"][1000:1300]
"""

TRANSFORMERS = """
    import sys, transformers
    loaded = transformers.AutoModel.from_pretrained("org/m").state_dict()
    local = transformers.AutoModel.from_pretrained(sys.argv[1]).state_dict()
    assert all(tensor.equal(local[name]) for name, tensor in loaded.items())
"""


def test_hub_clients_and_transformers_read(world):
    """huggingface_hub 2.x, 1.x and 0.36 download, list and read ranges, and transformers loads a model."""
    site = world.site()
    source = folder(world, gpt2() | {"a b/50% #1 é.txt": b"odd", "empty": b""})
    site.publish("org/m@1", content={"config.json": b"{}"})
    site("model", "push", "org/m", source, "--message", "Train longer")
    site("model", "alias", "set", "org/m", "old", "1")
    site("model", "copy", "org/m@2", "solo")
    gateway, node = Gateway(site), node_door(site)
    node.acting(site.token).python("hub2", READS, source)
    gateway.acting(None).python("hub1", READS, source)
    node.acting(site.token).python("hub036", READS, source)
    if in_full("transformers at a node"):
        node.acting(site.token).python("torch", TRANSFORMERS, source)


@pytest.mark.long
def test_a_pipeline_finds_the_task_of_a_pushed_and_of_a_fetched_model(world):
    """`pipeline(model=…)` needs no task, also for a model without a card."""
    store, hub, files = Local(world), FakeHub(world), gpt2()
    config = json.loads(files["config.json"]) | {"architectures": ["GPT2LMHeadModel"]}
    files |= {"config.json": json.dumps(config).encode(), "vocab.json": b'{"<|endoftext|>": 0, "a": 1}',
              "merges.txt": b"#version: 0.2\n"}
    store.publish("org/pushed@1", content=files)
    hub.commit("org/fetched", files)
    hub.cards["org/fetched"] = {"pipeline_tag": "text-generation", "library_name": "transformers"}
    Gateway(store, "--upstream", hub.url).python("torch", """
        import transformers
        for name in ("org/pushed", "org/fetched"):
            made = transformers.pipeline(model=name)
            assert made.task == "text-generation" and made("a", max_new_tokens=1)[0]["generated_text"].startswith("a")
    """)


def test_llama_cpp_runs_a_model_by_its_name(world):
    """`-hf` picks the file of a quantisation: through a gateway without a token, and from a node with one."""
    site, store = world.site(), Local(world)
    files = {"tiny-Q4_K_M.gguf": gguf(), "tiny-Q8_0.gguf": gguf(64)}
    for each in (site, store):
        each.publish("org/tiny@1", content=files)
    for door, tag, file in ((Gateway(store), "", "tiny-Q4_K_M.gguf"), (node_door(site), ":Q8_0", "tiny-Q8_0.gguf")):
        door.run("conda/llama-completion", "-hf", f"org/tiny{tag}", "-p", "a", "-n", 1, "-t", 1, "-no-cnv")
        cached = {path.name: path.read_bytes() for path in door.home.rglob("*.gguf")}
        expect(cached == {file: files[file]}, f"llama.cpp has fetched {list(cached)} instead of {file}, or other bytes")
