"""Old and new clusters live side by side on one bucket, through a seeded mixture of all that operators do."""

import collections
import time

from harness.checks import Broken, expect, same
from harness.folders import files_in
from harness.homes import BRIEF, Home, status
from harness.node import Node
from harness.pairs import await_standby, follow
from harness.ports import free_ports
from harness.waits import eventually, seldom

from .doubles import cloned, copied, fresh, new_repository, recovered, restored, wake
from .excuses import GRACE_SECONDS_MAX, Freeing, Ledger, Life, chunks_in

FILE_BYTES, CHUNK_BYTES_MAX, RUNNING_MAX = 20_000, 4 << 20, 3
# A cache has room for one version of two files.
SETTINGS = BRIEF | {"cacheBytes": 50_000, "bucketGraceMillisecondsMax": f"{GRACE_SECONDS_MAX}s"}
# A run has each of these steps, in an order that the seed chooses. A step first makes what it needs.
STEPS = ("push", "push_again", "delete", "erase", "evict", "back_up_all", "back_up_names",
         "restore_all", "restore_names", "keep_image", "clone", "recover", "take_over", "take_over", "switch_over",
         "replace", "lose_object", "lose_object", "fall_silent", "add_voters", "lose_leader")
Backup = collections.namedtuple("Backup", "id place state home freed has_models chunks")


def test_every_version_that_a_running_cluster_lists_can_be_pulled(world):
    """Only excuses.py excuses a loss, and the status must then name the version."""
    story = Story(world)
    try:
        for step in (story.push, story.evict, story.push, story.evict):
            step()
        for step in world.random.sample(STEPS, len(STEPS)):
            getattr(story, step)()
            story.look()
        story.outlast_grace()
        for life in story.running:
            story.pull_all(life)
    except Broken as error:
        raise Broken(f"{error} The steps: {'; '.join(story.told)}") from error


class Story:
    def __init__(self, world):
        self.world, self.random, self.ledger = world, world.random, Ledger(world.liar())
        self.running, self.images, self.backups, self.told = [], [], [], []
        self.files, self.chunks = {}, {}  # by version; no name is used twice
        self.gone = []  # the versions that somebody has deleted
        # An older program is judged by its losses, and not by the holds that it does not know.
        self.knows_holds = self.found().site.status()["featureVersion"] >= 5

    def tell(self, text):
        self.told.append(text)
        with open(self.world.work / "steps.log", "a") as log:
            print(time.strftime("%T"), text, file=log)

    # --- the rule

    def look(self):
        """Pulls each version of which the cluster and its bucket lack a chunk, and one more.

        To pull everything each time would mend the wrong rows that the next step shall meet.
        """
        self.await_holds(self.running)
        for life in sorted(self.running, key=lambda each: each.is_standby):
            for version in list(life.versions):
                if self.chunks[version] - self.ledger.at_hand(life):
                    self.pull(life, version)
        life = self.random.choice(self.running)
        if life.versions:
            self.pull(life, self.random.choice(list(life.versions)))
        while len(self.running) > RUNNING_MAX:
            self.retire(self.random.choice(self.running[:-1]))

    def await_holds(self, lives):
        """So a running cluster cannot earn an excuse by its own silence."""
        begin = time.monotonic()
        for life in lives if self.knows_holds else ():
            eventually(f"{life} wrote a hold", lambda life=life: max([0, *self.ledger.times(life, "PUT")]) > begin - 1)

    def pull_all(self, life):
        same(sorted(life.site.versions()), sorted(life.versions), f"{life} lists")
        for version in list(life.versions):
            self.pull(life, version)

    def pull(self, life, version):
        """A repair may take its time. An excused version is pushed again or deleted, as the status advises."""
        said = []

        def is_settled():
            directory = self.world.path("pulled")
            command = life.site.begin("model", "pull", version, directory).end(None)
            said.append(command.text)
            if command.status == 0:
                expect(files_in(directory) == self.files[version], f"{life} gave other bytes for {version}.")
                return True
            lost = self.chunks[version] - self.ledger.within_reach(life)
            for chunk in lost:
                for each in filter(None, (life, life.partner)):
                    fault = self.ledger.fault(each, chunk)
                    expect(not fault, f"{each} has LOST {version}: {fault}.")
            if lost:
                self.mourn(life, version)
            return lost
        try:
            seldom(f"{life} gave {version}, of which every chunk has a copy.", is_settled)
        except Broken as error:
            raise Broken(f"{error} The pull said: {said[-1][:400]}") from error

    def mourn(self, life, version):
        self.tell(f"{life} is excused for {version}")
        seldom(f"the status of {life} named {version}.", lambda: version in life.site("status", status=None).text)
        writer = life.partner if life.is_standby else life
        if self.random.random() < 0.5:
            self.free(writer, version)
        else:
            self.send(writer, version)
            expect(writer.site.pull(version) == self.files[version], f"{writer} gave other bytes for {version}.")

    # --- clusters

    def life(self, site, home, parent=None):
        self.ledger.lives.append(Life(f"c{len(self.ledger.lives) + 1}", site, home, parent))
        return self.ledger.lives[-1]

    def found(self):
        site = fresh(self.world, SETTINGS)
        self.running.append(self.life(site, Home(site, self.ledger.liar, f"home{len(self.ledger.lives)}")))
        return self.running[-1]

    def start(self, life):
        life.has(life.cached)
        wake(life.site)
        if life not in self.running:
            self.running.append(life)
        return life

    def retire(self, life):
        """Two sites end together."""
        lives = [each for each in self.running if each in (life, life.partner)]
        for each in lives:
            self.pull_all(each)
        for each in lives:
            self.tell(f"{each} ends")
            each.kill()
            self.running.remove(each)

    def writer(self): return self.random.choice([each for each in self.running if not each.is_standby])

    def single(self):
        """A cluster without a second site, on its first node. A later node's clone sees its original, and ends."""
        lives = [each for each in self.running if not each.partner and [node.number for node in each.site.nodes] == [1]]
        return self.random.choice(lives or [self.restore_all()])

    def several(self):
        """A cluster of three voters."""
        return self.random.choice([each for each in self.running if len(each.site.nodes) > 1] or [self.add_voters()])

    def join(self, life, *options):
        site = life.site
        new = Node(max(node.number for node in site.nodes) + 1, *free_ports(), self.world.path("member"))
        token = site("access", "token", "create", "--join").output.decode().strip()
        new.start(site.program, environment=site.options["environment"], arguments=[
            "--listen", new.endpoint, "--join", site.nodes[0].endpoint, "--join-token", token, *options])
        # Each directory knows its address by now.
        site.options["arguments"] = []
        site.nodes.append(new)
        new.number = eventually(f"{life} listed a new node.", lambda: next(
            (each["id"] for each in site.status()["nodes"] if each["endpoint"] == new.endpoint), None))

    def owner(self):
        """A cluster that has stored everything, and believes that it owns its bucket."""
        lives = [each for each in self.running if not each.is_standby]
        self.random.shuffle(lives)
        return next((each for each in lives if self.settle(each)), None) or self.take_over(lives[0])

    def count_lost(self, life):
        """How many chunks of the cluster's versions have no copy that it can reach."""
        return len(set().union(*map(self.chunks.get, life.versions)) - self.ledger.within_reach(life))

    def settle(self, life):
        """Waits until the cluster has stored everything, or only reads. Returns whether it is the owner."""
        def ask():
            now = status(life.site)
            # A chunk that the cluster knows to be lost waits for ever, and counts with the largest size.
            chunks, rest = divmod(now["waitingBytes"], CHUNK_BYTES_MAX)
            is_stored = rest == 0 and (chunks == 0 or chunks <= self.count_lost(life))
            return (not now["isOwn"] or is_stored) and now
        if life.partner and not life.is_standby:
            await_standby(life.site, life.partner.site)
            self.settle(life.partner)
        return eventually(f"{life} had stored everything.", ask)["isOwn"]

    def check(self, life):
        begin = time.monotonic()
        life.site("bucket", "check", status=None)
        life.site.erase(status=None)
        life.checks.append((begin, time.monotonic()))

    # --- versions

    def new_version(self, contents):
        """A push into an empty store shows all chunks of the version, with those of its manifest."""
        version = f"m{len(self.files) + 1:02}@1"
        directory, store = self.world.work / version, self.world.path("store")
        self.files[version] = {f"{number}.bin": data for number, data in enumerate(contents)}
        directory.mkdir()
        for name, data in self.files[version].items():
            (directory / name).write_bytes(data)
        self.world("model", "push", version, directory, "--local", store)
        self.chunks[version] = chunks_in(store)
        return version

    def new_file(self): return self.random.randbytes(FILE_BYTES)

    def send(self, life, version):
        self.tell(f"{life} gets {version}")
        life.has(self.chunks[version])
        life.site("model", "push", version, self.world.work / version)
        life.versions[version] = self.files[version]
        return self.settle(life)

    def free(self, life, version):
        self.tell(f"{life} deletes {version}")
        for each in filter(None, (life, life.partner)):
            known = {backup.id for backup in each.backups if version in backup.state.models}
            each.freed.append(Freeing(self.chunks[version], time.monotonic(), known))
        life.site.delete(version)
        self.gone.append(version)
        if life.partner:
            await_standby(life.site, life.partner.site)

    def any_version(self, life):
        """If it can, it takes one that another running cluster lists too."""
        if not life.versions:
            self.push(life)
        others = [each for each in self.running if each is not life and each.home is life.home]
        shared = [version for version in life.versions if any(version in each.versions for each in others)]
        return self.random.choice(shared or list(life.versions))

    # --- steps

    def push(self, life=None):
        """One file is new, and some earlier version has the other."""
        old = [data for files in self.files.values() for data in files.values()] or [self.new_file()]
        self.send(life or self.writer(), self.new_version([self.new_file(), self.random.choice(old)]))

    def push_again(self):
        """The objects of these files may be marked."""
        if not self.gone:
            self.delete()
        self.send(self.owner(), self.new_version(self.files[self.gone[-1]].values()))

    def evict(self):
        """A new version fills the cache."""
        self.send(self.owner(), self.new_version([self.new_file(), self.new_file()]))

    def delete(self):
        life = self.writer()
        self.free(life, self.any_version(life))

    def erase(self):
        life = self.owner()
        self.free(life, self.any_version(life))
        self.tell(f"{life} erases")
        self.check(life)

    def back_up(self, life, has_models):
        self.tell(f"{life} backs up {'all' if has_models else 'names'}")
        name = f"{life}-{'all' if has_models else 'names'}"
        place = next((each.place for each in life.backups if each.has_models == has_models), None)
        place = place or new_repository(life.site, name)
        made = life.site.back_up("--repository", name, *([] if has_models else ["--exclude", "*"]))
        chunks = set().union(*(self.chunks[each] for each in life.versions if has_models))
        life.backups.append(Backup(made["id"], place, life.site.state, life.home, list(life.freed), has_models, chunks))
        self.backups.append(life.backups[-1])
        return life.backups[-1]

    def back_up_all(self): return self.back_up(self.writer(), True)

    def back_up_names(self): return self.back_up(self.owner(), False)

    def restore(self, backup):
        site = restored(self.world, backup.place, backup.state, backup.id, settings=SETTINGS)
        life = self.life(site, backup.home, backup)
        life.origin = backup.id
        self.tell(f"{life} is restored from backup {self.backups.index(backup) + 1}")
        self.start(life).site("bucket", "set", life.home.url, "--key", life.home.key)
        return self.arrive(life)

    def arrive(self, life):
        """A cluster from the past may have losses, which are judged before it does anything."""
        self.await_holds([life])
        if life.site.json("site", "status")["role"] == "primary":
            # The copy of a primary would keep freed versions for a standby that never comes.
            life.site("site", "limit", "--keep-bytes", 1, "--keep-hours", 1)
        for version in list(life.versions):
            if self.chunks[version] - self.ledger.at_hand(life):
                self.pull(life, version)
        return life

    def restore_all(self):
        known = [each for each in self.backups if each.has_models]
        return self.restore(self.random.choice(known or [self.back_up_all()]))

    def restore_names(self):
        known = [each for each in self.backups if not each.has_models]
        return self.restore(self.random.choice(known or [self.back_up_names()]))

    def image_of(self, parent, make=cloned):
        if len(parent.site.nodes) > 1:
            parent.site("cluster", "status", "--wait", "complete")
        life = self.life(make(parent.site, SETTINGS), parent.home, parent)
        self.tell(f"{life} is {make.__name__} from {parent}")
        return life

    def keep_image(self):
        """It is old when a later step starts it."""
        self.images.append(self.image_of(self.single(), self.random.choice((cloned, copied))))

    def clone(self):
        """The clone deletes something, as one does in a copy for practice."""
        life = self.images.pop() if self.images and self.random.random() < 0.5 else self.image_of(self.single())
        self.tell(f"{life} starts")
        self.arrive(self.start(life))
        self.free(life, self.any_version(life))

    def recover(self):
        life = self.images.pop() if self.images else self.image_of(self.writer(), copied)
        self.tell(f"{life} is recovered")
        recovered(life.site)
        return self.arrive(self.start(life))

    def take_over(self, life=None):
        life = life or self.random.choice([each for each in self.running if not status(each.site)["isOwn"]]
                                          or [self.restore_names()])
        self.tell(f"{life} takes over")
        life.site("bucket", "take-over", "--key", life.home.key)
        expect(self.settle(life), f"{life} does not own the bucket that it has taken over.")
        return life

    def switch_over(self):
        old = next((each for each in self.running if each.partner and not each.is_standby), None) or self.writer()
        if not old.partner:
            new = self.found()
            follow(new.site, old.site)
            # The primary's tokens cross the link like any write.
            await_standby(old.site, new.site)
            new.site.token, new.site.written = old.site.token, old.site.written
            old.partner, new.partner, new.is_standby = new, old, True
        self.tell(f"{old} switches over to {old.partner}")
        self.settle(old)
        # Status 2 says that the standby was too slow, or that a repair is under way.
        seldom(f"{old} switched over.", lambda: old.site("site", "switchover", status=None).status == 0)
        old.is_standby, old.partner.is_standby = True, False
        self.push(old.partner)

    def replace(self):
        """The steps of ReplaceNode.md, for the only node or for one of three."""
        life = self.random.choice((self.single, self.several))()
        old = self.random.choice(life.site.nodes)
        self.tell(f"{life} replaces {old}")
        self.check(life)
        self.join(life, "--replace", str(old.number))
        eventually(f"the old node of {life} was removed.", lambda: old.ended)
        life.site.nodes.remove(old)
        life.site("cluster", "status", "--wait", "complete")
        self.pull_all(life)

    def add_voters(self):
        life = self.random.choice([each for each in self.running if len(each.site.nodes) == 1] or [self.restore_all()])
        self.tell(f"{life} gets two more voters")
        self.join(life)
        self.join(life)
        seldom(f"{life} had three voters.", lambda: [
            each["role"] for each in life.site.json("cluster", "members")["members"]] == ["voter"] * 3)
        return life

    def lose_leader(self):
        """The others store and evict meanwhile, so the former leader comes back with old rows."""
        life = self.several()
        number = life.site.status()["leader"]
        leader = next(node for node in life.site.nodes if node.number == number)
        self.tell(f"{life} loses its leader, {leader}")
        leader.kill()
        self.push(life.partner if life.is_standby else life)
        wake(life.site)

    def lose_object(self):
        """A node with a copy stands still meanwhile. Otherwise nobody could tell whether it had evicted it before."""
        life = self.owner()
        version = self.random.choice([self.any_version(life), list(life.versions)[-1]])
        chunk = self.random.choice(sorted(self.chunks[version]))
        keepers = [each for each in self.running if each.home is life.home and chunk in each.cached]
        self.tell(f"the bucket of {life} loses {chunk[:8]} of {version}")
        for each in keepers:
            each.kill()
        self.ledger.destroy(life.home, chunk)
        for each in keepers:
            self.start(each)
        # Nobody knows of the loss yet. The next push evicts the chunk, or is told to skip it.
        after = self.new_version(self.random.choice([self.files[version].values(), [self.new_file(), self.new_file()]]))
        self.send(life, after)

    def dependant(self, owner):
        """Another cluster, and a version of both for which that one needs the bucket. Without one, it makes a copy."""
        pairs = [(each, version) for each in self.running
                 if each is not owner and each.home is owner.home and not each.partner
                 for version in each.versions
                 if version in owner.versions and self.chunks[version] - each.cached]
        if pairs:
            return self.random.choice(pairs)
        while len(owner.versions) < 2:
            self.push(owner)
        life = self.image_of(owner, copied)
        recovered(life.site)
        return self.arrive(self.start(life)), next(iter(owner.versions))

    def outlast_grace(self, is_silent=False):
        """An owner frees a version that another cluster lists. It frees a new one too, whose objects must go."""
        owner, passing = self.owner(), self.new_version([self.new_file()])
        other, version = self.dependant(owner)
        if is_silent:
            self.tell(f"{other} falls silent")
            other.kill()
        if not self.send(owner, passing):
            self.take_over(owner)
        self.free(owner, version)
        self.free(owner, passing)
        self.tell("a grace period passes")
        try:
            seldom(f"{owner} deleted the objects of {passing}.", lambda: not (
                self.chunks[passing] & self.ledger.in_bucket(owner.home) and status(owner.site)["isOwn"]))
        except Broken as error:
            plan = owner.site("bucket", "purge", "--dry-run", status=None).text
            raise Broken(f"{error} Its status: {status(owner.site)}. A purge says: {plan}") from error
        if is_silent:
            self.start(other)

    def fall_silent(self):
        """A cluster is down for a whole grace period, which ends its protection."""
        self.outlast_grace(is_silent=True)
