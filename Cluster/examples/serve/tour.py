"""The story of Cluster/tour. It prints each command that a person would type, and checks what it claims."""

import argparse
import contextlib
import json
import os
import shlex
import signal
import subprocess
import textwrap
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import real_clients
from nodes import PATIENCE_SECONDS, Cluster, check, fail, free_addresses, three_nodes, wait_until
from release import checking_servers, counting_answers, write_nonsense
from story import NAME, TEXTS, Server, embed_from_plain_files, find_model, write_version
from traffic import Traffic

REPLACE_SECONDS = 10
# The last lines of the tour name these. A longer time for elections lets a leader be slow without being voted out.
SETTINGS = ["--slow-learning-milliseconds", "5s", "--slow-sample-milliseconds", "100", "--election-milliseconds", "1s",
            "--replace-after-milliseconds", f"{REPLACE_SECONDS}s"]
SPARE = 4


def heading(text: str) -> None:
    print(f"\n\n{text}\n{'=' * len(text)}", flush=True)


def narrate(text: str) -> None:
    print(f"\n{textwrap.fill(text, 79)}", flush=True)


def show(command: str, *, statuses: tuple[int, ...] = (0,), says: str = "") -> str:
    """Prints a command, runs it, and prints what it says. Returns that text."""
    print(f"\n  $ {command}", flush=True)
    done = subprocess.run(shlex.split(command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=2 * PATIENCE_SECONDS)
    if done.stdout.strip():
        print(textwrap.indent(done.stdout.rstrip(), "  "), flush=True)
    check(done.returncode in statuses, f"the command ended with status {done.returncode}")
    check(says in " ".join(done.stdout.split()), f"the command did not say '{says}'")
    return done.stdout


def poll(what: str, condition: Callable[[], object]) -> None:
    """Like `wait_until`, for a condition that starts a process and so disturbs the nodes."""
    def ask() -> bool:
        if condition():
            return True
        time.sleep(0.4)
        return False
    wait_until(what, ask)


@contextlib.contextmanager
def throttled(process: subprocess.Popen[bytes]) -> Iterator[None]:
    """Pauses a process again and again. Each pause is too short for an election."""
    is_over = threading.Event()

    def throttle() -> None:
        while not is_over.wait(0.1):
            process.send_signal(signal.SIGSTOP)
            is_over.wait(0.2)
            process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


class Tour:
    """East is the primary site at first, and west is its standby."""

    def __init__(self, east: Cluster, west: Cluster, files: dict[str, Path], signer: Path) -> None:
        self.east, self.west = east, west
        self.began = time.monotonic()
        self.times: list[tuple[str, float]] = []
        # Commands look as a person would type them: by the program's name, and with short paths.
        tools = east.work / "bin"
        tools.mkdir()
        (tools / "holdfast").symlink_to(east.program)
        (tools / "model_signing").symlink_to(signer)
        os.environ |= {"PATH": f"{tools}:{os.environ['PATH']}", "no_proxy": "127.0.0.1"}
        self.weights = write_version(files, east.work / "weights")
        os.chdir(east.work)

    @contextlib.contextmanager
    def timing(self, what: str) -> Iterator[None]:
        begin = time.monotonic()
        yield
        self.times.append((what, time.monotonic() - begin))

    def at(self, site: Cluster) -> str:
        """The option that names a running node of this site."""
        return f"--endpoint {site.endpoints[min(site.nodes)]}"

    def ask(self, site: Cluster, verb: str) -> Any:
        """The JSON of a verb at one site. It is empty while the site cannot answer, as during an election."""
        words = ["holdfast", *verb.split(), "--json", *self.at(site).split()]
        return json.loads(subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True).stdout or "{}")

    def has_condition(self, kind: str, node: int) -> bool:
        conditions = self.ask(self.east, "cluster status").get("conditions", [])
        return any((each["id"], each.get("node")) == (kind, node) for each in conditions)

    def await_standby(self, standby: Cluster, primary: Cluster) -> None:
        revision = self.ask(primary, "site status")["revision"]

        def is_in_step() -> bool:
            status = self.ask(standby, "site status")
            return bool(status and status["role"] == "standby" and status["revision"] >= revision
                        and status["recoveryPointSeconds"] is not None)
        poll("the standby has every write", is_in_step)

    def set_up(self) -> None:
        east, west = self.east, self.west
        heading("The set-up")
        narrate("Two clusters of three nodes run on this machine. East takes the writes, and west becomes its standby. "
                "East also gets a spare node, and a directory for backups.")
        west.call("site", "follow", "--primary", ",".join(east.endpoints.values()),
                  "--token", east.call("site", "enroll"),
                  *self.at(west).split(), "--token-file", west.directory(1) / "admin.token")
        east.call("backup", "init", (east.work / "backups").as_uri())
        east.endpoints[SPARE] = free_addresses(1)[0]
        east.start(SPARE, "--spare", "--listen", east.endpoints[SPARE], "--join", east.endpoints[1],
                   "--join-token", east.call("access", "token", "create", "--join"), *SETTINGS)
        poll("the spare has joined", lambda: SPARE in self.ask(east, "automation status").get("spares", []))

    def refuse_a_stranger(self) -> None:
        heading("1. A request without a token is refused")
        narrate("Nobody has set up any security. Still, every connection uses TLS, and every request needs a token.")
        Path("ca.pem").write_text(self.east.call("access", "certificate") + "\n")
        address = f"https://{self.east.endpoints[1]}"
        show(f"curl -fsS --cacert ca.pem {address}/api/models/{NAME}", statuses=(22,), says="401")
        narrate("Only the probes answer anyone, with one word.")
        show(f"curl -fsS --cacert ca.pem {address}/readyz")

    def sign(self) -> None:
        show("model_signing sign key weights --private_key ci.key --signature weights/model.sig")

    def publish(self) -> None:
        heading("2. A real model is pushed, signed, aliased and served")
        narrate("The model is all-MiniLM-L6-v2, which turns sentences into vectors. "
                "The cluster shall take only what our key has signed.")
        show("openssl ecparam -name prime256v1 -genkey -noout -out ci.key")
        show("openssl pkey -in ci.key -pubout -out ci.pub")
        show("holdfast model policy set '*' --signer ci.pub --require-signature")
        show(f"holdfast model push {NAME} weights", statuses=(2,), says="sign")
        narrate("The cluster has refused the unsigned files. So we sign them.")
        self.sign()
        with self.timing("The signed model is on most nodes"):
            show(f"holdfast model push {NAME} weights")
        show(f"holdfast model alias set {NAME} prod 1")
        narrate("A small Flask server follows the alias. Its token can only read this model.")
        # The server knows both sites, so it needs no change after a failover.
        own = os.environ["HOLDFAST_ENDPOINT"]
        os.environ["HOLDFAST_ENDPOINT"] = ",".join([own, *self.west.endpoints.values()])
        with self.timing("A new server has fetched the model, and answers"):
            self.server = Server(self.east)
        os.environ["HOLDFAST_ENDPOINT"] = own
        self.expected = embed_from_plain_files(self.weights)
        self.traffic = Traffic(self.server.address, TEXTS, {"1": self.expected})
        show(f"holdfast model serving {NAME}")
        narrate("From now on, two clients ask this server all the time. "
                "They compare each answer with what the plain files give.")

    def slow_down_a_node(self) -> None:
        heading("3. A node turns slow, and is found")
        east = self.east
        self.await_standby(self.west, east)
        east.wait("complete")
        poll("the backup has the model", lambda: any(
            each["versions"] for each in self.ask(east, "backup list").get("backups", [])))
        wait_until("the nodes have learnt what is usual",
                   lambda: all((east.directory(node) / "usual-ratios").exists() for node in (1, 2, 3)))
        show("holdfast status", statuses=(0, 1))
        slow = east.leader()
        narrate(f"Node {slow} leads. We now pause its process for two thirds of the time, as a noisy neighbour would. "
                "It still answers, so no election would help. But the nodes compare themselves with each other.")
        with throttled(east.nodes[slow]):
            with self.timing("The slow leader is found, and has handed over"):
                poll(f"node {slow} counts as slow", lambda: self.has_condition("node-slow", slow))
                poll("another node leads", lambda: east.leader() != slow)
            show("holdfast status", statuses=(1,), says="slow")
        narrate(f"Node {east.leader()} leads now. We leave node {slow} alone again, and the warning ends.")
        poll(f"node {slow} counts as well", lambda: not self.has_condition("node-slow", slow))

    def lose_a_node(self) -> None:
        heading("4. A node dies, and is replaced")
        east = self.east
        dead = east.leader()
        narrate(f"We end node {dead}, the leader, with kill -9.")
        with self.timing(f"The spare votes in its place (it waits for {REPLACE_SECONDS} s)"):
            with self.timing("The first write after the leader's death"):
                east.kill(dead)
                east.call("key", "put", "tour/after-the-node", "yes")
            show("holdfast status", statuses=(0, 1))
            narrate("Nobody types anything.")
            wanted = {1, 2, 3, SPARE} - {dead}
            poll("the spare has replaced the node", lambda: wanted == {
                each["id"] for each in self.ask(east, "cluster members").get("members", []) if each["role"] == "voter"})
        del east.endpoints[dead]
        os.environ["HOLDFAST_ENDPOINT"] = ",".join(east.endpoints.values())
        narrate("Three nodes vote again. The cluster has written down what it did, and why.")
        show("holdfast events")

    def delete_by_mistake(self) -> None:
        heading("5. The model is deleted by mistake, and comes back")
        narrate("A deletion can be undone for a day, and a version with an alias cannot be deleted. "
                "This command overrides both. The standby copies the mistake within a second.")
        show(f"holdfast model delete {NAME} --all --now --force")
        check(not self.east.json("model", "list")["models"], "the model is still there")
        self.traffic.await_answers("1")
        narrate("The server keeps the version that it has. And each push has started a backup. "
                "An undelete takes the bytes from wherever they still are.")
        with self.timing("The deleted model is back"):
            show(f"holdfast model undelete {NAME}@1")
        show(f"holdfast model verify {NAME}@prod --signer ci.pub")
        narrate("The same bytes are back under the same name, with their signature and their alias.")

    def await_version(self, version: str) -> None:
        wait_until(f"the server answers with version {version}", lambda: self.traffic.predict([0]) == version)

    def lose_a_site(self) -> None:
        heading("6. A site is lost, the other takes over, and the first returns")
        east, west = self.east, self.west
        east.call("key", "put", "tour/last-write", "yes")
        self.await_standby(west, east)
        show(f"holdfast site status {self.at(west)}")
        narrate("We end all nodes of east with kill -9. A standby cannot tell that from a cut link, so a person "
                "decides. The command says how many seconds of writes may be lost.")
        nodes = list(east.nodes)
        with self.timing("The first write after the loss of the site"):
            for node in nodes:
                east.kill(node)
            show(f"holdfast site promote --force --accept-loss 600 {self.at(west)}")
            show(f"holdfast key put tour/after-the-site yes {self.at(west)}")
        check(west.call("key", "get", "tour/last-write", *self.at(west).split()) == "yes", "east's last write is lost")
        narrate("West has east's last write, and its tokens and policies. A new release goes out from there. "
                "Only its new bytes travel.")
        (self.weights / "README.md").write_text("This version was released from the second site.\n")
        (self.weights / "model.sig").unlink()
        self.sign()
        self.traffic.expected["2"] = self.expected
        show(f"holdfast model push {NAME}@2 weights {self.at(west)}")
        with self.timing("The server follows an alias of the new primary"):
            show(f"holdfast model alias set {NAME} prod 2 {self.at(west)}")
            self.await_version("2")
        narrate("East gets its power back. It hears of the new primary, and becomes the standby by itself.")
        with self.timing("The first site is back, and has caught up"):
            for node in nodes:
                east.start(node, *SETTINGS)
            self.await_standby(east, west)
        narrate("A planned switchover makes east the primary again. It loses nothing.")
        with self.timing("The switchover back"):
            show(f"holdfast site switchover {self.at(west)}")
        check(self.ask(east, "site status")["role"] == "primary", "east is not the primary")
        check(east.call("key", "get", "tour/after-the-site") == "yes", "west's first write is lost")
        self.await_standby(west, east)
        poll("east no longer counts as fenced", lambda: self.ask(east, "status")["level"] != "critical")
        show("holdfast status", statuses=(0, 1))

    def roll_out_a_bad_model(self) -> None:
        heading("7. A bad model reaches one server, and the release undoes itself")
        narrate("Three more Flask servers follow the alias edge, and check each version with three sentences. "
                "The new version loads without an error, but a wrong export has shuffled its vocabulary.")
        write_nonsense(self.weights)
        (self.weights / "model.sig").unlink()
        self.sign()
        show(f"holdfast model push {NAME}@3 weights")
        show(f"holdfast model alias set {NAME} edge 2")
        with checking_servers(self.east, f"{NAME}@edge") as addresses, counting_answers(addresses) as answers:
            with self.timing("The bad version is caught, and the rollout is undone"):
                show(f"holdfast model rollout start {NAME} edge 3 --at-once 1 --soak 10s", statuses=(1,), says="kitten")
            check(self.ask(self.east, f"model rollout status {NAME} edge")["admitted"] == 1, "it has reached more")
            show("holdfast status", statuses=(1,))
        check(self.ask(self.east, f"model show {NAME}@edge")["version"] == "2", "the alias has moved")
        narrate(f"Clients asked all three servers meanwhile. {answers['3']} of {answers.total()} requests saw the bad "
                "version. The first server's check refused it before that server loaded it for its clients.")
        show(f"holdfast model rollout abort {NAME} edge")

    def report(self) -> None:
        heading("The measured times")
        print()
        for what, seconds in [*self.times, ("The whole tour", time.monotonic() - self.began)]:
            print(f"  {what:<58}{seconds:6.1f} s")
        narrate(f"The server gave {len(self.traffic.versions)} answers. All were right, and no request failed.")
        narrate(f"All processes shared this machine's {len(os.sched_getaffinity(0))} processors. The tour changes some "
                "settings. By default, the nodes learn their usual speed for ten minutes, and find a slow node after "
                "about a minute. A spare waits for ten minutes, and an election begins after 0.3 s instead of 1 s.")

    def tell(self) -> None:
        self.set_up()
        self.refuse_a_stranger()
        self.publish()
        with self.traffic:
            self.slow_down_a_node()
            self.lose_a_node()
            self.delete_by_mistake()
            self.lose_a_site()
        self.traffic.check()
        self.roll_out_a_bad_model()
        self.report()

    def stay(self) -> None:
        token = os.environ["HOLDFAST_TOKEN_FILE"]
        print(f"""
Everything runs on until you press Ctrl-C. In another terminal, try:

  export PATH={self.east.work}/bin:$PATH
  export HOLDFAST_ENDPOINT={os.environ["HOLDFAST_ENDPOINT"]}
  export HOLDFAST_TOKEN_FILE={token}
  holdfast status --watch
  curl {self.server.address}/predict -d '{{"texts": ["Hello, world"]}}'

The console is at https://{self.east.endpoints[min(self.east.nodes)]}/console. It takes the token in that file.""",
              flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            signal.pause()


def main() -> None:
    parser = argparse.ArgumentParser(prog="Cluster/tour")
    parser.add_argument("folder", metavar="FOLDER", nargs="?", type=Path)
    parser.add_argument("--stay", action="store_true")
    options = parser.parse_args()
    files = find_model(options.folder)
    try:
        signer = real_clients.find("signing/model_signing")
    except real_clients.Missing as error:
        fail(str(error))
    # Commands go to the cluster that was started last.
    with three_nodes("west", *SETTINGS) as west, three_nodes("east", *SETTINGS) as east:
        tour = Tour(east, west, files, signer)
        tour.tell()
        if options.stay:
            tour.stay()


if __name__ == "__main__":
    main()
