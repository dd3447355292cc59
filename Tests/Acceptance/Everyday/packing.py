"""What a version costs on the wire: differences to what the receiver has, and packed chunks on slow lines."""

import contextlib
import json
import os

from harness.checks import expect, same
from harness.folders import files_in
from harness.links import Link
from harness.pairs import await_standby, follow
from harness.weights import Weights

# The least and the most that cross, as shares of the raw bytes.
DIFFERENCE, PACKED, WHOLE = (0, 0.006), (0.6, 0.7), (0.6, 1.001)


def costs(count, weights, shares, what):
    least, most = shares
    expect(least * weights.size < count <= most * weights.size,
           f"{what}: {count} of {weights.size} bytes crossed, and {least:.1%} to {most:.1%} were expected")


def pull(site, version, directory, source, *options, **environment):
    """Returns the bytes that crossed."""
    crossed = site.json("model", "pull", version, directory, *options, **environment)["wireBytes"]
    expect(files_in(directory) == files_in(source), f"a pull of {version} gave other bytes than were pushed")
    return crossed


def follow_once(site, name, directory, source):
    """Returns the bytes that crossed."""
    output = site("model", "follow", f"{name}@latest", directory, "--once", "--stale", "--json").output
    expect(files_in(directory / "current") == files_in(source), f"a follower of {name} has other bytes")
    return sum(event.get("wireBytes", 0) for event in map(json.loads, output.splitlines())
               if event["event"] in ("ready", "switched"))


def ship(primary, standby, version, source, *options):
    """Pushes a version, and returns the bytes that the standby has fetched for it."""
    before = standby.json("site", "status")["wireBytes"]
    primary("model", "push", version, source, *options)
    await_standby(primary, standby)
    return standby.json("site", "status")["wireBytes"] - before


def damage(file):
    """As a disk would do it: the file keeps its length and its time."""
    before = file.stat()
    file.chmod(0o600)
    with open(file, "r+b") as opened:
        opened.seek(100_000)
        opened.write(b"damaged!")
    file.chmod(before.st_mode)
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_steps_cross_as_differences(world):
    """To a standby, a follower and a pull. That holds with a new leader, new shards, a new name and swapped sites."""
    primary, standby, weights = world.site(3), world.site(), Weights(world)
    follow(standby, primary)
    followed, pulled = world.path("followed"), world.path("pulled")

    def step(what, shards=1, between_sites=DIFFERENCE, to_clients=DIFFERENCE):
        source = weights.step().save(shards)
        costs(ship(primary, standby, "m", source, "--keep", 2, "--now"), weights, between_sites, f"{what}, standby")
        costs(follow_once(standby, "m", followed, source), weights, to_clients, f"{what}, follower")
        costs(pull(primary, "m", pulled, source), weights, to_clients, f"{what}, pull")

    step("the first version", between_sites=PACKED, to_clients=WHOLE)
    step("a step")
    primary.leader().kill()
    step("a step with a new leader")
    step("a step in new shards", shards=2)
    same(sorted(primary.versions()), ["m@3", "m@4"], "the versions are")
    primary("site", "switchover")
    standby.token = primary.token
    primary, standby = standby, primary
    step("a step after a switchover")
    tuned = weights.step().save()
    costs(ship(primary, standby, "tuned", tuned, "--base", "m"), weights, DIFFERENCE, "a fine-tune with --base")
    pull(standby, "tuned", world.path("pulled"), tuned, "--stale")


def test_a_bad_base_costs_only_bytes(world):
    """It may be wrong, damaged at either end, or deleted. Each receiver still gets the bytes that were pushed."""
    primary, standby, weights = world.site(), world.site(), Weights(world, 2)
    follow(standby, primary)
    followed, pulled = world.path("followed"), world.path("pulled")

    def step(what, *options, shares=(0, 1.01)):
        source = weights.step().save()
        costs(ship(primary, standby, "m", source, *options), weights, shares, f"{what}, standby")
        costs(follow_once(standby, "m", followed, source), weights, (0, 1.01), f"{what}, follower")
        costs(pull(primary, "m", pulled, source, "--force"), weights, (0, 1.01), f"{what}, pull")

    ship(primary, standby, "other", Weights(world, 2).save())
    step("a wrong base", "--base", "other", shares=PACKED)
    damage(followed / "current/model.safetensors")
    damage(pulled / "model.safetensors")
    step("a base that is damaged at the clients", shares=DIFFERENCE)
    damage(weights.chunk_file(standby.nodes[0]))
    step("a base that is damaged at the standby")
    damage(weights.chunk_file(primary.nodes[0]))
    step("a base that is damaged at the primary")
    step("a base that the push deletes", "--keep", 1, "--now")
    weights = Weights(world, 2, is_random=True)
    step("random bytes after weights", shares=(0.99, 1.001))


def test_an_unreadable_base_costs_only_bytes(world):
    """The node's disk answers each read of one base with an error. The other chunk still comes as a difference."""
    site, weights, pulled = world.site(), Weights(world, 2), world.path("pulled")
    node, first = site.nodes[0], weights.save()
    site("model", "push", "m", first)
    pull(site, "m", pulled, first)
    failing = world.path("failing")
    failing.write_text(f"""#!/bin/sh
exec strace -Df --seccomp-bpf -o /dev/null -P '{weights.chunk_file(node)}' --trace=pread64 \\
    --inject=pread64:error=EIO '{world.program}' "$@"
""")
    failing.chmod(0o700)
    second = weights.step().save()
    site("model", "push", "m", second)
    node.kill()
    node.start(failing)
    costs(pull(site, "m", pulled, second), weights, (0.3, 0.36), "a pull with one unreadable base")


def test_a_hidden_base_is_answered_like_an_absent_one(world):
    """A token that may not read the base gets no difference to it, and cannot tell that it exists."""
    site, weights = world.site(), Weights(world, 2)
    secret, tuned = weights.save(), weights.step().save()
    site("model", "push", "secret", secret)
    site("model", "push", "open/tuned", tuned, "--base", "secret")
    token = site("access", "token", "create", "guest", "--role", "publisher", "--models", "open/*").output.decode()
    guest = {"HOLDFAST_TOKEN": token.strip()}
    directories = [world.path("pulled") for _ in range(3)]
    for directory in directories:
        pull(site, "secret", directory, secret)

    def as_guest(directory):
        pushed = site("model", "push", "open/tuned", tuned, "--base", "secret", **guest)
        crossed = pull(site, "open/tuned", directory, tuned, **guest)
        costs(crossed, weights, WHOLE, "a pull without the right to read the base")
        return crossed, [sentence for sentence in pushed.text.split(". ") if "secret" in sentence]

    costs(pull(site, "open/tuned", directories[0], tuned), weights, DIFFERENCE, "the administrator's pull")
    hidden = as_guest(directories[1])
    site("model", "delete", "secret@1", "--now", "--force")
    same(hidden, as_guest(directories[2]), "with a hidden base, the bytes of a pull and the words of a push are")


def test_a_slow_line_packs_pushes_and_pulls(world):
    """The commands report what the line has counted. Random bytes do not grow."""
    site = world.site()
    with contextlib.closing(Link(20e6)) as line:
        far = {"HOLDFAST_ENDPOINT": line.to(site.nodes[0].endpoint)}
        for name, weights, shares in (("bf16", Weights(world, 8), PACKED),
                                      ("random", Weights(world, 3, is_random=True), (0.99, 1.001))):
            source, before = weights.save(), line.crossed
            output = site("model", "push", name, source, "--json", **far).output
            pushed = json.loads(output.splitlines()[-1])["wireBytes"]
            costs(pushed, weights, shares, f"the push of {name}")
            pulled = pull(site, name, world.path("pulled"), source, **far)
            costs(pulled, weights, shares, f"the pull of {name}")
            counted = line.crossed - before
            expect(1 <= counted / (pushed + pulled) < 1.02, f"{counted} bytes crossed, not {pushed} and {pulled}")
