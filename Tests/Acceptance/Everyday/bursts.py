"""A follower where nobody reads gathers writes of keys for a moment. It loses none of them."""

from harness.checks import same
from harness.waits import eventually
from harness.wire import SUCCESS, envelope, frame, text, u8, u32, v

COMMAND = 32


def burst(site, value, count=200):
    """Sends so many puts at once that they share log entries, each key twice. Waits for their answers."""
    puts = [(f"key-{number * 37 % (count // 2)}", f"{value}-{number}") for number in range(count)]
    with site.connect(site.leader()) as connection:
        connection.send_bytes(b"".join(
            frame(COMMAND, number, u32(60_000) + envelope(u8(1) + text(key) + text(data) + v(0)))
            for number, (key, data) in enumerate(puts, 1)))
        same({connection.receive(60).kind for _ in puts}, {SUCCESS}, "the kinds of the answers are")
    site.written.keys.update(puts)


def test_followers_apply_bursts_of_puts(world):
    """They do so without a reader and without a later write, and also when the leader dies right after the burst."""
    site = world.site(3)
    burst(site, "first")
    leader = site.leader()
    applied = site.metric(leader, "applied_index")
    for node in site.nodes:
        eventually(f"{node} had applied the burst", lambda node=node: site.metric(node, "applied_index") >= applied)
    burst(site, "second")
    leader.kill()
    site.write("after")
    for node in site.nodes:
        if node.runs:
            same(site.keys("--endpoint", node.endpoint), site.state.keys, f"{node} has")
