"""Which version is `latest`, and the feature version that decides it."""

from harness.checks import same


def test_a_release_is_the_latest_beside_its_candidates(world):
    """Also in the first moment of a new store, and for an alias, which a command resolves."""
    for version in ("v1.0.0-rc1", "v1.0.0", "v1.0.0-rc2"):
        folder = world.path("model")
        folder.mkdir()
        (folder / "weights.bin").write_text(version)
        world("model", "push", f"m@{version}", folder, "--local", "store")
    world("model", "alias", "set", "m", "prod", "latest", "--local", "store")
    for name in ("m", "m@prod"):
        same(world.pull(name, "--local", "store"), {"weights.bin": b"v1.0.0"}, f"{name} is")
    same("cluster.upgrade" in world("audit", "--local", "store").text, False, "a new store reports an upgrade")
