"""The memory that a node takes for the JSON of Hub commits."""

import json
from concurrent.futures import ThreadPoolExecutor

from harness.checks import expect, same
from harness.doors import node_door
from harness.hub_commits import body_of
from harness.world import World

SIZE = 30_000_000


def test_four_commits_of_any_json_stay_within_the_memory_for_clients(world: World) -> None:
    site = world.site()
    door, node = node_door(site), site.nodes[0]
    numbers = json.dumps({"key": "header", "value": {"x": [1]}}).replace("1", "1," * (SIZE // 2) + "1").encode()
    for body, status in ((numbers, 413), (body_of(("deletedFile", {"path": "/" * SIZE})), 400)):
        def send(number: int, body: bytes = body) -> int:
            return int(door.request("POST", f"/api/models/org/m{number}/commit/main", body, status=None).status)
        before = node.memory_mib()
        node.forget_peak()
        with ThreadPoolExecutor(4) as pool:
            same(set(pool.map(send, range(4))), {status}, "the answers are")
        grown = node.memory_mib("VmHWM") - before
        expect(grown < 256, f"the node has taken {grown} MiB")
