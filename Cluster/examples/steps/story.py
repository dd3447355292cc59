"""Publishes each step of a training, kills leaders on the way, and checks the followers. Start it with ./run."""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import hashlib
import json
import statistics
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

import holdfast
import numpy as np
import safetensors.torch
import torch
from harness.links import Link
from nodes import Cluster, check, say, three_nodes, wait_until
from numpy.typing import NDArray

NAME, FOLLOWERS, LINE_RATE = "smollm2", 5, 10e6
# The weights as integers, so that equal means the same bits.
Bits = Mapping[str, NDArray[np.int16]]


def digest(weights: Bits) -> str:
    whole = hashlib.sha256()
    for name in sorted(weights):
        whole.update(f"{name} {weights[name].shape}".encode())
        whole.update(weights[name].data)
    return whole.hexdigest()


class Follower:
    """A process of `holdfast model follow` at the second site."""

    def __init__(self, site: Cluster, name: str, token: Path) -> None:
        self.name, self.log, endpoints = name, site.work / f"{name}.log", ",".join(site.members.values())
        # Without --stale, the standby would send the follower on to the primary.
        self.process = site.spawn(
            name, site.program, "model", "follow", f"{NAME}@latest", site.work / name, "--stale", "--json", "--name",
            name, env={"HOLDFAST_ENDPOINT": endpoints, "HOLDFAST_TOKEN_FILE": str(token)})

    def switches(self) -> list[dict[str, Any]]:
        """The event of each version that it has put in force."""
        text = self.log.read_text()
        check(self.process.poll() is None, f"{self.name} has ended: {text[-1000:]}")
        events = (json.loads(row) for row in text.split("\n")[:-1] if row.startswith("{"))
        return [event for event in events if event["event"] in ("ready", "switched")]

    def digest(self) -> str:
        with holdfast.Model(self.switches()[-1]["path"]) as model:
            return digest({name: model[name].view(np.int16) for name in model})


@dataclasses.dataclass
class Cost:
    """What one version has cost. `counted` bytes are from the lines, and `reported` ones from Holdfast."""

    size: int
    seconds_to_publish: float
    seconds: float
    counted: int
    reported: int
    counted_by_follower: int
    reported_by_follower: int


class Sites:
    """The trainer's site, and its standby with the followers. They end with `stack`."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.followers: list[Follower] = []
        # The followers' line has no limit, and only counts.
        self.near = Link(far=lambda: [follower.process.pid for follower in self.followers])
        self.line = Link(LINE_RATE, far=lambda: [process.pid for process in self.standby.processes])
        stack.callback(self.near.close)
        stack.callback(self.line.close)
        self.standby: Cluster = stack.enter_context(three_nodes("standby", relay=self.near.to))
        self.primary = stack.enter_context(three_nodes("primary", relay=self.line.to))
        self.store = stack.enter_context(holdfast.connect())
        primary, standby = self.primary, self.standby
        token = primary.work / "followers.token"
        token.touch(0o600)
        token.write_text(primary.call("access", "token", "create", "followers", "--role", "reader", "--models", NAME))
        standby.call("site", "follow", "--primary", ",".join(primary.members.values()),
                     "--token", primary.call("site", "enroll"))
        standby.variables["HOLDFAST_TOKEN_FILE"] = primary.variables["HOLDFAST_TOKEN_FILE"]
        revision = primary.json("cluster", "status")["revision"]
        wait_until("the standby has the tokens", lambda: standby.json("site", "status")["revision"] >= revision)
        for number in range(FOLLOWERS):
            self.followers.append(Follower(standby, f"follower-{number + 1}", token))
        self.versions: list[str] = []
        say(f"The second site follows the first over a line of {LINE_RATE / 1e6:.0f} MB/s, "
            f"and has {FOLLOWERS} followers.")

    def fetched(self) -> dict[int, int]:
        """What each running node of the standby says that it has got from the other site, by the ID of its process."""
        counts = {}
        for node, process in self.standby.nodes.items():
            rows = self.standby.call("node", "metrics", "--endpoint", self.standby.endpoints[node]).splitlines()
            counts[process.pid] = sum(int(row.split()[1]) for row in rows
                                      if row.startswith("holdfast_site_chunks_fetched_wire_bytes "))
        return counts

    def publish(self, step: int, weights: Mapping[str, torch.Tensor], victim: Cluster | None) -> Cost:
        """Returns when all followers serve the step. The leader of `victim` dies while the step crosses the line."""
        leader = victim.leader() if victim else 0
        fetched, near = self.fetched(), self.near.crossed
        crossed, begun = self.line.crossed, time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(1) as trainer:
            pushed = trainer.submit(lambda: (
                self.store.push(NAME, weights, labels={"step": step}, keep=2, now=True, progress=False),
                time.monotonic()))
            if victim:
                wait_until("the step is on the line", lambda: self.line.crossed > crossed + 200_000 or pushed.done())
                victim.kill(leader)
            version, published = pushed.result()
        self.versions.append(version.version)
        wait_until(f"all followers serve step {step}", lambda: all(
            [event["version"] for event in follower.switches()] == self.versions for follower in self.followers))
        cost = Cost(
            version.bytes, published - begun, time.monotonic() - begun, self.line.crossed - crossed,
            sum(count - fetched[process] for process, count in self.fetched().items()),
            (self.near.crossed - near) // FOLLOWERS,
            sum(follower.switches()[-1]["wireBytes"] for follower in self.followers) // FOLLOWERS)
        if victim:
            victim.start(leader)
            victim.wait("complete")
        return cost


HEADING = """
       values        MB between the sites         MB to each follower      seconds until
step  changed   counted    share reported   counted    share reported  published  served"""


def row(step: object, changed: str, cost: Cost) -> str:
    def traffic(counted: int, reported: int) -> str:
        return f"{counted / 1e6:9.2f} {100 * counted / cost.size:6.2f} % {reported / 1e6:8.2f}"
    return (f"{step:>4} {changed:>8} {traffic(cost.counted, cost.reported)} "
            f"{traffic(cost.counted_by_follower, cost.reported_by_follower)} "
            f"{cost.seconds_to_publish:10.1f} {cost.seconds:7.1f}")


def tell(sites: Sites, steps: Iterable[Mapping[str, torch.Tensor]], count: int) -> None:
    victims = {count // 3 + 1: sites.primary, 2 * count // 3 + 1: sites.standby}
    costs: list[Cost] = []
    before: Bits = {}
    for step, weights in enumerate(steps):
        bits = {name: tensor.view(torch.int16).numpy() for name, tensor in weights.items()}
        changed = sum(np.count_nonzero(bits[name] != before[name]) for name in before)
        share = f"{100 * changed / sum(each.size for each in bits.values()):.2f} %" if before else "all"
        victim, before = victims.get(step), bits
        costs.append(sites.publish(step, weights, victim))
        wanted = digest(bits)
        for follower in sites.followers:
            check(follower.digest() == wanted, f"{follower.name} serves other weights than those of step {step}")
        if step == 0:
            print(HEADING)
        site = "primary" if victim is sites.primary else "standby"
        print(row(step, share, costs[-1]) + (f"  The {site}'s leader was killed." if victim else ""), flush=True)
    check(len(sites.store.versions(NAME)) == 2, "old steps were not deleted")
    summarise(costs[0], costs[1:])


def summarise(full: Cost, steps: list[Cost]) -> None:
    def median(of: Callable[[Cost], float]) -> float:
        return statistics.median(map(of, steps))

    line, follower = median(lambda cost: cost.counted), median(lambda cost: cost.counted_by_follower)
    print(f"""
A plain copy is {full.size / 1e6:.0f} MB, and would keep the line busy for {full.size / LINE_RATE:.0f} s.
The first copy, packed, took {full.counted / 1e6:.0f} MB, and was served after {full.seconds:.1f} s.
The median step took {line / 1e6:.2f} MB ({100 * line / full.size:.2f} %), \
and was served after {median(lambda cost: cost.seconds):.1f} s.
It took {follower / 1e6:.2f} MB ({100 * follower / full.size:.2f} %) to reach a follower.
""")
    check(max(line, follower) < full.size / 20, "the steps did not cross as differences")
    say("Everything held. Each follower served every step, with the hash that it has at the trainer.")


def main() -> None:
    parser = argparse.ArgumentParser(prog="run")
    parser.add_argument("--steps", metavar="N", type=int, default=20)
    parser.add_argument("--trained", metavar="FOLDER", type=Path)
    options = parser.parse_args()
    if options.steps < 3:
        parser.error("the story needs at least 3 steps")
    steps: Iterable[Mapping[str, torch.Tensor]]
    if options.trained:
        files = [options.trained / f"{step}.safetensors" for step in range(options.steps + 1)]
        for file in files:
            check(file.is_file(), f"there is no {file}. Make the steps with --train.")
        steps = map(safetensors.torch.load_file, files)
    else:
        import training

        steps = training.train(options.steps)
    with contextlib.ExitStack() as stack:
        tell(Sites(stack), steps, options.steps)


if __name__ == "__main__":
    main()
