"""Random pushes, moves, Hub commits, fetches, deletions, recoveries and failovers, against a model of five rules.

1. A ref moves only when somebody has moved it.
2. Every name gives the content that the model predicts: for a pull, the Hub API, S3 and OCI.
3. A read changes nothing that a follower, S3 or OCI sees.
4. A follower never serves a Hub commit that nobody has deployed.
5. A name that was pushed never goes upstream.
"""

import copy
import hashlib
from collections.abc import Callable

from harness.checks import expect, in_full, same
from harness.folders import files_in, write_files
from harness.hub_commits import commit, inline
from harness.pairs import await_site, await_standby
from harness.waits import eventually
from harness.world import World

from .name_checks import Deployment
from .name_model import Files, Model
from .names import imports, load

# The first is pushed from the start, the second never, and the third after it was fetched.
NAMES = ["acme/tiny", "org/m", "team/late"]
PRIVATE, PUBLIC = NAMES[:2]
Step = Callable[[Model], str | None]


class Run(Deployment):
    """Each step changes the store and the model alike. It returns what it did, or None if it does not apply."""

    def __init__(self, world: World) -> None:
        super().__init__(world, NAMES)
        self.number, self.outage_end, self.has_failed_over = 0, 0, False
        # Each branch of the upstream, with all the commits that it has named.
        self.history = {(name, branch): [self.hub.commit(name, self.files(), branch=branch)]
                        for name in NAMES for branch in ("main", "dev")}

    def files(self) -> Files:
        """New files. One of them is the same everywhere, and one is large enough for Git LFS."""
        return {"config.json": b'{"mark": "%s"}' % self.dice.randbytes(8).hex().encode(), "same.txt": b"same",
                "weights.bin": self.dice.randbytes(11_000)}

    def new_name(self, model: Model) -> str:
        """A hash, a release or a number. Each may sort before or after the earlier ones."""
        while True:
            dice = self.dice
            word = dice.choice([dice.choice("af") + dice.randbytes(3).hex(), str(dice.randrange(1, 60)),
                                f"v{dice.randrange(3)}.{dice.randrange(12)}{dice.choice(['', '-rc1'])}"])
            if word not in model.versions:
                return word

    def given_number(self, model: Model) -> str:
        """The number of the version that the last command has made. A forced promotion makes numbers leap."""
        if not self.has_failed_over:
            return str(model.next_number)
        [number] = {row["version"] for row in self.primary.versions(model.name).values()} - set(model.visible)
        expect(int(number) >= model.next_number, f"the new version has the number {number}")
        return number

    def pick(self, words: list[str]) -> str | None:
        return self.dice.choice(words) if words else None

    # --- pushes and refs

    def send(self, target: str, files: Files, *options: str, status: int = 0) -> str:
        self.primary("model", "push", target, write_files(self.world.path("model"), files), *options, status=status)
        return " ".join(["push", target, *options])

    def push_as(self, model: Model, version: str, *options: str) -> str:
        model.push(version, files := self.files(), moves_latest="--no-latest" not in options)
        return self.send(f"{model.name}@{version}", files, *options)

    def first_push(self, model: Model) -> str:
        self.hub.seen.clear()
        return self.push_as(model, self.new_name(model))

    def push(self, model: Model, *options: str) -> str | None:
        return self.push_as(model, self.new_name(model), *options) if model.is_pushed else None

    def push_aside(self, model: Model) -> str | None: return self.push(model, "--no-latest")

    def push_next(self, model: Model) -> str | None:
        if not model.is_pushed:
            return None
        done = self.send(model.name, files := self.files())
        model.push(self.given_number(model), files)
        return f"{done}, which makes {model.latest}"

    def push_again(self, model: Model) -> str | None:
        """The same files change nothing, and other files are refused."""
        if not model.is_pushed or not (version := self.pick([each for each in model.visible if each != model.latest])):
            return None
        self.send(f"{model.name}@{version}", self.files(), status=2)
        return f"repeated {self.send(f'{model.name}@{version}', model.versions[version])}"

    def set_ref(self, model: Model, word: str, version: str | None, *options: str) -> str | None:
        if not version:
            return None
        self.primary("model", "alias", "set", model.name, word, version, *options)
        model.move(word, version, is_tag="--tag" in options)
        return " ".join(["alias set", model.name, word, version, *options])

    def move_alias(self, model: Model) -> str | None:
        return self.set_ref(model, self.dice.choice(["prod", "prod", *model.aliases]), self.pick(model.visible))

    def move_latest(self, model: Model) -> str | None: return self.set_ref(model, "latest", self.pick(model.visible))

    def deploy(self, model: Model) -> str | None:
        """Sets a ref to the commit to which a Hub client has moved it."""
        word = self.pick([word for word, version in model.table.items() if model.followed(word) != version])
        return word and self.set_ref(model, word, model.table[word])

    def roll_back(self, model: Model, word: str | None) -> str | None:
        if word not in model.table:
            return None
        is_possible = model.roll_back(word)
        self.primary("model", "rollback", model.name, word, status=0 if is_possible else "failure")
        return f"{'rollback' if is_possible else 'refused rollback'} of {model.name}@{word}"

    def roll_back_alias(self, model: Model) -> str | None:
        moved = [word for word in model.aliases if model.refs[word].deployed != [model.table[word]]]
        return self.roll_back(model, self.pick(moved))

    def roll_back_latest(self, model: Model) -> str | None:
        return self.roll_back(model, "latest") if len(model.line) > 1 else None

    def delete_ref(self, model: Model) -> str | None:
        if not (word := self.pick(list(model.refs))):
            return None
        self.primary("model", "alias", "delete", model.name, word)
        del model.refs[word]
        return f"alias delete {model.name} {word}"

    # --- the Hub's writes

    def upload(self, model: Model, branch: str | None) -> str | None:
        """A new follower of the branch takes the version from before."""
        if not model.is_pushed or (word := "latest" if branch == "main" else branch) not in model.table:
            return None
        path, content = self.dice.choice(["README.md", "a/b.txt"]), b"upload %d" % self.number
        commit(self.dice.choice([self.door, self.node]), self.spell(model), inline(path, content), branch=branch)
        model.commit(branch, self.given_number(model), {path: content})
        directory, served = self.world.path("followed"), model.followed(word)
        self.primary("model", "follow", f"{model.name}@{word}", directory, "--once", status=0 if served else "failure")
        expect(files_in(directory / "current") == model.versions.get(served, {}), f"a new follower lacks {served}")
        return f"Hub commit to {model.name}@{branch}, which makes {model.table[word]}"

    def upload_main(self, model: Model) -> str | None:
        return self.upload(model, "main") if model.name == PRIVATE or self.dice.random() < 0.3 else None

    def upload_branch(self, model: Model) -> str | None: return self.upload(model, self.pick(model.aliases))

    def upload_refused(self, model: Model) -> str | None:
        if model.is_pushed or not model.hub_names():
            return None
        commit(self.door, self.spell(model), inline("README.md", b"ours"), status=400)
        return f"refused Hub commit to {model.name}"

    def branch(self, model: Model, is_tag: bool = False) -> str | None:
        if not model.is_pushed or not (start := self.pick(list(model.own_names()))):
            return None
        word = f"v9.{self.number}" if is_tag else f"b{self.number}"
        path, body = (f"tag/{start}", {"tag": word}) if is_tag else (f"branch/{word}", {"startingPoint": start})
        self.dice.choice([self.door, self.node]).request("POST", f"/api/models/{self.spell(model)}/{path}", body)
        model.move(word, model.table.get(start, start), is_tag)
        return f"Hub {'tag' if is_tag else 'branch'} {word} at {model.name}@{start}"

    def tag(self, model: Model) -> str | None: return self.branch(model, is_tag=True)

    # --- the mirror

    def upstream_commit(self, model: Model) -> str | None:
        if model.is_pushed:
            return None
        branch = self.dice.choice(["main", "main", "dev"])
        sha = self.hub.commit(model.name, self.files(), branch=branch, first_digit=self.dice.choice("07f"))
        self.history[model.name, branch].append(sha)
        return f"upstream commit {sha} to {model.name}@{branch}"

    def upstream_reset(self, model: Model) -> str | None:
        place = model.name, "main"
        if model.is_pushed or not (sha := self.pick([s for s in self.history[place] if s != self.hub.branches[place]])):
            return None
        self.hub.branches[place] = sha
        return f"upstream reset of {model.name} to {sha}"

    def outage(self, model: Model) -> str | None:
        """It lasts for the next steps too."""
        if model.is_pushed or not (branches := sorted(model.hub_names().keys() & {"main", "dev"})):
            return None
        self.hub.is_down, self.outage_end = True, self.number + self.dice.randrange(1, 5)
        for branch in branches:
            expect(load(self.door, model.name, branch) == model.hub_names()[branch], f"{branch} has other files")
        return f"the upstream fails, and is back after step {self.outage_end}"

    def read(self, model: Model, is_look: bool = False) -> str | None:
        """Through the gateway. A look asks only which commit a branch names."""
        if model.is_pushed or self.hub.is_down:
            return None
        name, branch = self.spell(model), self.dice.choice(["main", "main", "dev"])
        pinned = model.table.get("latest" if branch == "main" else branch)
        sha = pinned or self.hub.branches[model.name, branch]
        files = self.hub.commits[model.name, sha][0]
        answer = self.door.request("HEAD", f"/{name}/resolve/{branch}/config.json")
        same(answer.headers["X-Repo-Commit"], sha, f"{name}@{branch} is")
        expect(is_look or load(self.door, name, branch) == files, f"{name}@{branch} has other files")
        if not pinned:
            model.fetch(branch, sha, None if is_look else files)
        return f"{'look at' if is_look else 'load'} {name}@{branch}, which is {sha}"

    def look(self, model: Model) -> str | None: return self.read(model, is_look=True)

    def read_stranger(self, model: Model) -> str | None:
        """Revisions that only the upstream's model of a pushed name has."""
        if not model.is_pushed:
            return None
        for revision in ("dev", "refs%2Fpr%2F1", "e" * 40):
            self.door.get(f"/{self.spell(model)}/resolve/{revision}/config.json", status=404)
        return f"miss the upstream's revisions of {model.name}"

    def take(self, model: Model, branch: str = "main") -> str | None:
        if model.name != PUBLIC or self.hub.is_down:
            return None
        imports(self.primary, self.hub, f"{model.name}@{branch}")
        sha = self.hub.branches[model.name, branch]
        model.take(branch, sha, self.hub.commits[model.name, sha][0])
        return f"import {model.name}@{branch}, which is {sha}"

    def take_branch(self, model: Model) -> str | None: return self.take(model, "dev")

    # --- deletions, and the ways back

    def remove(self, model: Model, version: str | None, *options: str) -> str | None:
        """An alias or a tag protects its version from all but --force."""
        if not version:
            return None
        words = ["delete", f"{model.name}@{version}", *options]
        if any(ref.version == version for ref in model.refs.values()):
            self.primary("model", *words, status=2)
            words.append("--force")
        self.primary("model", *words)
        model.delete(version, is_now="--now" in options)
        return " ".join(words)

    def delete(self, model: Model) -> str | None: return self.remove(model, self.pick(model.visible))

    def delete_latest(self, model: Model) -> str | None: return self.remove(model, model.latest)

    def delete_forced(self, model: Model) -> str | None:
        return self.remove(model, self.pick([ref.version for ref in model.refs.values()]))

    def delete_now(self, model: Model) -> str | None: return self.remove(model, self.pick(model.visible), "--now")

    def undelete(self, model: Model) -> str | None:
        """From the trash, or from wherever the bytes of a saved version are."""
        if not (version := self.pick(sorted(model.trash | model.freed & model.saved.keys()))):
            return None
        self.primary("model", "undelete", f"{model.name}@{version}")
        model.undelete(version)
        return f"undelete {model.name}@{version}"

    def undelete_from_backup(self, model: Model) -> str | None:
        """Frees a saved version that shares its weights with no other, and waits until no site has them."""
        weights = [files["weights.bin"] for each in self.models
                   for files in [*each.versions.values(), *each.cached.values()]]
        if not model.is_pushed or not (version := self.pick([
                each for each in model.visible
                if each in model.saved and weights.count(model.versions[each]["weights.bin"]) == 1])):
            return None
        done = self.remove(model, version, "--now")
        self.check(model)
        digest = hashlib.sha256(model.versions[version]["weights.bin"]).hexdigest()
        chunks = [site.nodes[0].directory / "chunks" / digest[:2] / digest[2:] for site in (self.primary, self.standby)]
        eventually("both sites had removed the weights", lambda: not any(each.exists() for each in chunks))
        sources = self.primary.json("model", "undelete", f"{model.name}@{version}")["sources"]
        same(sources, {version: "backup"}, "the bytes came from")
        model.undelete(version)
        return f"{done}, and undelete it from a backup"

    def back_up(self, _: Model) -> str:
        backup = self.primary.back_up()["id"]
        for model in self.models:
            model.saved |= {version: (backup, version == model.latest) for version in model.visible}
        return f"backup {backup}"

    def bring_back(self, model: Model, version: str | None, target: str | None) -> str | None:
        if not version:
            return None
        backup, was_latest = model.saved[version]
        words = ["--model", f"{model.name}@{version}", *(["--as", f"{model.name}@{target}"] if target else [])]
        self.primary("backup", "extract", backup, *words)
        model.add(target or version, model.versions[version])
        if was_latest:
            model.adopt(target or version)
        return " ".join(["extract", backup, *words])

    def extract(self, model: Model) -> str | None:
        return self.bring_back(model, self.pick([each for each in model.saved if each not in model.visible]), None)

    def extract_as(self, model: Model) -> str | None:
        return self.bring_back(model, self.pick(list(model.saved)), self.new_name(model)) if model.is_pushed else None

    def copy(self, model: Model) -> str | None:
        source = self.dice.choice(self.models)
        if not model.is_pushed or not (word := self.pick(list(source.own_names()))):
            return None
        model.add(version := self.new_name(model), source.own_names()[word])
        model.adopt(version)
        self.primary("model", "copy", f"{source.name}@{word}", f"{model.name}@{version}")
        return f"copy {source.name}@{word} to {model.name}@{version}"

    # --- the sites

    def switch_over(self, _: Model) -> str:
        self.primary("site", "switchover")
        self.swap_sites()
        return "switchover"

    def fail_over(self, _: Model) -> str:
        """The standby lacks some steps, and takes one of its own. Then the old primary rejoins, and replays."""
        old, new = self.primary, self.standby
        await_standby(old, new)
        new.kill_all()
        shared = copy.deepcopy(self.models)
        print("the standby dies")
        self.attempt(self.dice.choice([self.delete, self.delete_forced, self.roll_back_latest]))
        for kind in self.dice.sample([self.push_next, self.upload_main, self.move_alias, self.tag], 2) + [self.push]:
            self.attempt(kind)
        old.kill_all()
        new.start_all()
        new("site", "promote", "--force", "--accept-loss", "unknown")
        print("the primary dies, and the standby is promoted")
        lost, self.models, self.has_failed_over = self.models, copy.deepcopy(shared), True
        self.swap_sites()
        self.check(self.models[0])

        def push_lost_name(model: Model) -> str | None:
            version = self.pick([each for each in lost[NAMES.index(model.name)].versions if each not in model.versions])
            return version and self.push_as(model, version)
        self.attempt(self.dice.choice([self.push_next, self.move_alias, push_lost_name]))
        old.start_all()
        await_site(old, "fenced", lambda status: status["role"] == "fenced")
        old("site", "rejoin")
        await_standby(new, old)
        self.check_tables(old, "--stale")
        replay = old("site", "orphans", "replay", "--if-unchanged", "--save-skipped", old.path("saved"), status=None)
        expect(replay.status in (0, 3), f"the replay has failed: {replay.text}")
        for model, before, after in zip(self.models, shared, lost, strict=True):
            # A version whose name the new primary has given to other files stays out.
            for version in [each for each in after.visible if each not in model.versions]:
                model.add(version, after.versions[version])
                model.by_hub |= after.by_hub & {version}
            latest = after.latest
            if latest not in (None, before.latest) and model.versions[latest] == after.versions[latest]:
                model.adopt(latest)
        old("site", "orphans", "drop", "--through", 10**15, "--yes")
        return "rejoin and replay"

    # --- the order of the steps

    def step(self, kind: Step, model: Model) -> bool:
        self.hub.is_down = self.number < self.outage_end
        try:
            done = kind(model)
        except BaseException:
            print(f"{self.number + 1}: {kind.__name__} of {model.name} has failed")
            raise
        if done:
            self.number += 1
            print(f"{self.number}: {done}")
            self.check(next(each for each in self.models if each.name == model.name))
        return bool(done)

    def attempt(self, kind: Step) -> bool:
        """Takes a step with any model to which it applies."""
        return any(self.step(kind, model) for model in self.dice.sample(self.models, len(self.models)))

    def play(self, deck: list[Step]) -> None:
        """Takes all these steps, in any order. While none of the rest applies, other steps prepare the ground."""
        self.dice.shuffle(deck)
        others = [self.push, self.move_alias, self.upload_main, self.delete, self.back_up, self.upstream_commit,
                  self.read]
        for _ in range(len(deck) + 100):
            if not deck:
                return
            if kind := next(filter(self.attempt, deck), None):
                deck.remove(kind)
            else:
                self.attempt(self.dice.choice(others))
        same([kind.__name__ for kind in deck], [], "these steps never applied")


def test_a_name_means_one_thing_whatever_happens(world: World, random_seed: str) -> None:
    """Each round takes every kind of step. A failure prints the seed and the steps."""
    print(f"To take the same steps again, add: --seed {random_seed.split()[0]}")
    run, rounds = Run(world), 8 if in_full("7 of 8 rounds of random steps") else 1
    once = [run.push_aside, run.push_next, run.push_again, run.move_latest, run.deploy, run.roll_back_alias,
            run.roll_back_latest, run.delete_ref, run.upload_branch, run.upload_refused, run.branch, run.tag,
            run.upstream_reset, run.outage, run.read_stranger, run.take, run.take_branch, run.delete, run.delete_latest,
            run.delete_forced, run.delete_now, run.undelete_from_backup, run.back_up, run.extract, run.extract_as,
            run.copy, run.switch_over, run.fail_over]
    twice = [run.push, run.move_alias, run.upload_main, run.upstream_commit, run.read, run.look, run.undelete]
    run.step(run.first_push, run.models[0])
    for model in run.models[1:]:
        run.step(run.read, model)
    for number in range(rounds):
        run.play(once + twice * 2)
        if number == rounds // 2:
            run.step(run.first_push, run.models[2])
    run.check_everything()
