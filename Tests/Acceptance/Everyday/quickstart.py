"""Cluster/quickstart with a newcomer's own folder."""

from harness.commands import Client
from harness.folders import write_files
from harness.paths import REPOSITORY
from harness.small_models import gpt2


def test_the_quickstart_takes_a_tiny_model_as_git_and_a_mac_leave_it(world):
    """It compares the model's files, and names the rest."""
    clutter = [".git/HEAD", ".cache/huggingface/a.safetensors", "[v1]/.DS_Store"]
    files = gpt2() | dict.fromkeys([*clutter, ".gitattributes", "[v1]/notes"], b"text")
    words = [REPOSITORY / "Cluster/quickstart", write_files(world.path("model"), files)]
    run = Client(world, words, world.environment | {"HOLDFAST_BIN": str(world.program.parent)})
    try:
        text = run.end(says="Everything held").text
    finally:
        # Its nodes have their own sessions, so they would outlive a killed script.
        run.process.terminate()
        run.process.wait(run.seconds)
    for line in ("the leader, with kill -9", "all 4 files have the right SHA-256", ".git [v1]/.DS_Store"):
        assert line in text
