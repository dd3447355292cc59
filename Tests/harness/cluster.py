"""Real nodes of the built program on loopback, an honest client, and the rules that hold whatever a stranger sends."""

import json
import os
import random
import subprocess
import time

from keys import Keys
from kinds import envelope
from node import BACKTRACE, SOON, Broken, Node, until
from ports import free_ports
from wire import CALL, CLIENT, REQUEST, TOKENS, Closed, Connection, Reader, Refused, Silence, call, text, u8, u32, v

# A node under attack may be slow. The attacks have their own limits for that.
os.environ.setdefault("HOLDFAST_TIMEOUT", "30")
# The most memory that one node may use, including the attack. An idle node of a debug build uses 60 MiB, and one under
# attack used 519. Nobody knows yet what uses that much.
MEMORY_MIB = 768
# These keys sort before all others, so no attack deletes them with a range.
KEPT = b"\0kept/"
# Asking again does not help, because the request is wrong or the refusal is final.
FINAL_CODES = (1, 2, 3, 4, 14, 15, 17)


class Cluster:
    """`members` nodes that know each other. Without `starts` the attack starts them itself.

    Without `writes` the cluster stays empty, as one must be that begins to follow another. The other options are those
    of Node.start.
    """

    def __init__(self, program, work, members=3, starts=True, writes=True, **options):
        self.program, self.work, self.options = program, work, options
        self.kept, self.prepared, self.siblings, self.stolen_keys = {}, False, [], {}
        self.random = random.Random()  # The runner seeds it for each attack.
        work.mkdir(parents=True)
        self.nodes = [Node(number, port, work / f"n{number}") for number, port in enumerate(free_ports(members), 1)]
        first = ",".join(f"{node.number}={node.endpoint}" for node in self.nodes)
        self.token = ""
        self.run("node", "secret", work / "secret", place=())
        for node in self.nodes:
            self.run("node", "format", "--data", node.directory, "--id", node.number, "--cluster", "hostile",
                     "--members", first, "--secret-file", work / "secret", place=())
        self.token = (self.nodes[0].directory / "admin.token").read_text().strip()
        if starts:
            for node in self.nodes:
                self.start(node)
            self.run("cluster", "status", "--wait", "ready")
            if writes:
                self.check_service()

    def start(self, node):
        TOKENS[node.endpoint] = self.token
        node.start(self.program, **self.options)

    @property
    def environment(self):
        """The environment of the administrator's commands."""
        return os.environ | BACKTRACE | {"HOLDFAST_TOKEN": self.token, "XDG_CONFIG_HOME": str(self.work)}

    def add_node(self, number):
        """Formats and starts a node that will join."""
        node = Node(number, *free_ports(), self.work / f"n{number}")
        self.run("node", "format", "--data", node.directory, "--id", number, "--join", self.nodes[0].endpoint,
                 "--listen", node.endpoint, place=())
        self.start(node)
        self.nodes.append(node)
        return node

    def another(self, **options):
        """Another cluster, which ends together with this one."""
        self.siblings.append(Cluster(self.program, self.work / f"other{len(self.siblings) + 1}", **options))
        return self.siblings[-1]

    def close(self, keeps_data=False):
        """Ends the processes and removes their data, not their logs."""
        for sibling in self.siblings:
            sibling.close(keeps_data)
        for node in self.nodes:
            node.kill()
            if not keeps_data:
                node.remove()

    # --- users of the program

    def run(self, *arguments, place=None, check=True):
        """Runs a command of the program, as an honest user does."""
        place = ["--endpoint", ",".join(node.endpoint for node in self.nodes)] if place is None else list(place)
        done = subprocess.run([self.program, *map(str, arguments), *place], capture_output=True,
                              stdin=subprocess.DEVNULL, env=self.environment, timeout=60)
        if check and done.returncode:
            raise Broken(f"'{' '.join(map(str, arguments[:2]))}' ended with status {done.returncode}: "
                         + " ".join(done.stderr.decode(errors="replace").split())[:500])
        return done

    def status(self):
        """What `cluster status` reports: leader, term, and for each node its indexes, revision and quarantine."""
        return json.loads(self.run("cluster", "status", "--json").stdout)

    def serves_users(self, count=10, value=100):
        """Users read and write as if nobody attacked the cluster."""
        for number in range(count):
            self.run("key", "put", f"user{number % 3}", "x" * value, "--timeout", 10)
            self.run("key", "get", f"user{number % 3}", "--timeout", 10)

    def push(self, name, files=1):
        """Pushes a small model with one chunk for each file."""
        directory = self.work / f"model-{name}"
        directory.mkdir(exist_ok=True)
        for number in range(files):
            (directory / f"{number}.bin").write_bytes(f"{name} {number}".encode() * 500)
        self.run("model", "push", name, directory, "--timeout", 20)

    # --- an honest client of the wire protocol

    def connect(self, node=None, purpose=REQUEST, identity=CLIENT, **options):
        return Connection((node or self.nodes[0]).endpoint, purpose, identity, **options)

    def identity(self, node):
        """What `node` tells every client about itself. It proves nothing."""
        with self.connect(node) as connection:
            return connection.peer

    def stolen(self, node):
        """The identity of `node` with a certificate, for somebody who has its disk."""
        if node not in self.stolen_keys:
            self.stolen_keys[node] = Keys(node, stolen=True)
        return self.identity(node).but(keys=self.stolen_keys[node])

    def others(self, node):
        """The identities of all members except `node`, for a liar."""
        return [self.identity(other) for other in self.nodes if other is not node and other.runs]

    def ask(self, kind, body, nodes=None, seconds=SOON):
        """The answer to a request, from any node that accepts it."""
        deadline = time.monotonic() + seconds
        last = {}
        while time.monotonic() < deadline:
            for node in filter(lambda node: node.runs, nodes or self.nodes):
                try:
                    with self.connect(node, seconds=2) as connection:
                        return connection.ask(kind, u32(2000) + body, seconds=4)
                except Refused as refusal:
                    last[node.number] = f"{node}: {refusal}"
                    if refusal.code in FINAL_CODES:
                        raise
                except (Closed, Silence) as error:
                    last[node.number] = f"{node}: {error}"
            self.check_processes()
            time.sleep(0.05)
        raise Broken(f"no answer within {seconds} s; " + ("; ".join(last.values()) or "no node runs"))

    def command(self, command, **options): return self.ask(32, envelope(command), **options)

    def put(self, key, value, **options): return self.command(u8(1) + text(key) + text(value) + v(0), **options)

    def read(self, node, prefix, **options):
        """Keys and values below a prefix, read linearizably through one node."""
        answer = Reader(self.ask(40, u8(0) + u8(0) + u8(1) + text(prefix) + v(0) + v(0), nodes=[node], **options))
        answer.v(), answer.u8(), answer.v()
        found = {}
        for _ in range(answer.v()):
            key = answer.text()
            found[key] = answer.text()
            for _ in range(5):
                answer.v()
        return found

    def leader(self):
        """The node that leads; waits until there is one."""
        def find():
            leader = json.loads(self.ask(CALL, call("cluster.status"))).get("leader")
            return next((node for node in self.nodes if node.number == leader), None)
        return until("a node led", find)

    def keep(self, **options):
        """Writes keys that no attack may remove."""
        key = KEPT + str(len(self.kept)).encode()
        value = os.urandom(8).hex().encode()
        self.put(key, value, **options)
        self.kept[key] = value

    # --- what must hold

    def judge(self, restarts):
        self.check_service()
        self.check_memory()
        if restarts:
            self.restart()

    def check_processes(self):
        ended = [f"{node} ended by {node.last_words()}" for node in self.nodes if node.ended]
        if ended:
            raise Broken("; ".join(ended))

    def check_service(self, seconds=SOON):
        """A write succeeds soon. Every node runs, soon answers a linearizable read, and has all acknowledged writes."""
        self.check_processes()
        self.keep(seconds=seconds)
        for node in filter(lambda node: node.runs, self.nodes):
            found = self.read(node, KEPT, seconds=seconds)
            lost = [key for key, value in self.kept.items() if found.get(key) != value]
            if lost:
                raise Broken(f"{node} lacks {len(lost)} of {len(self.kept)} acknowledged writes")
        self.check_processes()

    def check_life(self, node, what):
        """A trapped process keeps its port while it writes its report. A live process answers with a welcome."""
        def answers():
            try:
                return node.ended or self.identity(node)
            except (Closed, Silence):
                return False
        until(f"{node} answered after {what}", answers)
        if node.ended:
            raise Broken(f"{node} ended by {node.last_words()} after {what}")

    def check_memory(self, most=MEMORY_MIB):
        for node in filter(lambda node: node.runs, self.nodes):
            peak = node.memory_mib("VmHWM")
            if peak > most:
                raise Broken(f"{node} took {peak} MiB of memory; {most} MiB is the bound")

    def restart(self):
        """Kills all nodes and starts them again. Only this shows harmful entries in a log or a hard state."""
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            self.start(node)
        try:
            # Each node first applies again what the attacks have left in its log. That takes seconds of processor time.
            self.check_service(seconds=90)
        except Broken as broken:
            raise Broken(f"after a restart: {broken}") from None

    def explain(self, error):
        """Why a client could not go on. A node that was trapped takes seconds to end."""
        try:
            until("a node ended", lambda: any(node.ended for node in self.nodes), 6)
            self.check_processes()
        except Broken as broken:
            if " ended by " in str(broken):
                return str(broken)
        return str(error) if isinstance(error, Broken) else f"{type(error).__name__}: {error}"
