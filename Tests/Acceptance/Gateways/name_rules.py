"""Random pushes, uploads, tags, branches, reads, upstream commits and outages, against a model of four rules.

1. A read never changes what a name means to others, except that `main` follows the upstream's `main`.
2. A write changes only the files and the branch that it names, or it is refused before it changes anything.
3. A name that was pushed never goes upstream, in any spelling.
4. What loaded yesterday loads today without the upstream, at gateways and nodes, in every spelling.
"""

import collections

from harness.checks import expect, in_full, same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.hub_commits import commit, inline

from .names import gateway, image, load, quoted
from .s3_door import latest_folder

UPSTREAM_REVISIONS = ("main", "main", "refs/pr/1", "refs/pr/2", "step1000")


class Meaning:
    """What one name must mean."""

    def __init__(self, name):
        self.name, self.is_pushed = name, False
        # The files of the branches and tags that were written here, and of every commit that has loaded.
        self.branches, self.tags, self.loaded = {}, {}, {}
        # For each revision of the upstream, the commits that it was seen to name, oldest first.
        self.named = collections.defaultdict(list)

    def last_loaded(self, revision):
        return next((sha for sha in reversed(self.named.get(revision, [])) if sha in self.loaded), None)

    def at_home(self):
        """The files of each branch and tag that must load without the upstream."""
        if self.is_pushed:
            return self.branches | self.tags
        return {revision: self.loaded[sha] for revision in self.named if (sha := self.last_loaded(revision))}


class Run:
    """Each step changes the store and the model alike, and returns what it did, or None if it does not apply."""

    def __init__(self, world):
        self.dice, self.hub, self.site, self.number = world.random, FakeHub(world), world.site(), 0
        self.hub.page_entries = 100
        self.door, self.node = gateway(self.site, self.hub), node_door(self.site)
        self.authors = [self.door.acting(self.site.token), self.node]
        self.private, self.public, self.late = self.all = [Meaning(each) for each in ("acme/tiny", "org/m", "Org/late")]
        for each in self.all:
            for revision in ("main", "refs/pr/1"):
                self.hub.commit(each.name, self.files(), branch=revision)

    def files(self):
        """New files. One of them is the same everywhere, and one is large enough for Git LFS."""
        return {"config.json": self.dice.randbytes(8).hex().encode(), "same.txt": b"same",
                "weights.bin": self.dice.randbytes(11_000)}

    def spell(self, name): return self.dice.choice([name, name.lower(), name.upper(), name.title()])

    def spell_revision(self, each, revision):
        if revision.startswith("refs/"):
            return revision
        prefix = "refs/tags/" if revision in each.tags else "refs/heads/"
        return self.dice.choice([revision, prefix + revision, "HEAD" if revision == "main" else revision])

    # --- writes

    def push(self, each):
        if each is self.public:
            return None
        if not each.is_pushed:
            each.name, each.is_pushed = self.spell(each.name), True
        version = f"{each.name}@v1.{self.number}.0"
        each.branches["main"] = self.site.publish(version, content=self.files())
        return f"push {version}"

    def upload(self, each):
        name, author = self.spell(each.name), self.dice.choice(self.authors)
        path, content = self.dice.choice(["config.json", "README.md", "a/b.txt"]), b"upload %d" % self.number
        if each.is_pushed:
            branch = self.dice.choice(list(each.branches))
            commit(author, name, inline(path, content), branch=branch)
            each.branches[branch] = each.branches[branch] | {path: content}
            return f"upload {path} to {name}@{branch}"
        return each.named and commit(author, name, inline(path, content), status=400) and f"refused upload to {name}"

    def tag(self, each):
        # Some would sort above every pushed version.
        tag = self.dice.choice(["t{}", "v9.{}.0", "9000{}"]).format(self.number)
        name, start = self.spell(each.name), self.dice.choice(list(each.branches) or ["main"])
        if not each.is_pushed and not each.named:
            return None
        self.dice.choice(self.authors).request(
            "POST", f"/api/models/{name}/tag/{start}", {"tag": tag}, status=200 if each.is_pushed else 400)
        if each.is_pushed:
            each.tags[tag] = each.branches[start]
        return f"{'tag' if each.is_pushed else 'refused tag'} {name}@{start} as {tag}"

    def branch(self, each):
        if not each.is_pushed:
            return None
        name, branch, start = self.spell(each.name), f"b{self.number}", self.dice.choice(list(each.at_home()))
        self.dice.choice(self.authors).request("POST", f"/api/models/{name}/branch/{branch}", {"startingPoint": start})
        each.branches[branch] = each.at_home()[start]
        return f"branch {name}@{start} as {branch}"

    # --- the upstream

    def upstream_name(self, each): return self.hub.own_name(each.name)

    def upstream_commit(self, each):
        if each.is_pushed:
            return None
        name, revision = self.upstream_name(each), self.dice.choice(UPSTREAM_REVISIONS)
        sha = self.hub.commit(name, self.files(), branch=revision, first_digit=self.dice.choice("07f"))
        return f"upstream commit {sha} to {name}@{revision}"

    def upstream_reset(self, each):
        """`main` goes to any commit: a pull request is merged, or a mistake is taken back."""
        name = self.upstream_name(each)
        self.hub.branches[name, "main"] = sha = self.dice.choice([sha for own, sha in self.hub.commits if own == name])
        return f"upstream reset of {name} to {sha}"

    def outage(self, each):
        if not self.hub.is_down and self.dice.random() < 0.5:
            return None
        self.hub.is_down = not self.hub.is_down
        return "the upstream fails" if self.hub.is_down else "the upstream is back"

    # --- reads

    def read(self, each, is_look=False):
        """Through the gateway. A look asks only which commit a revision names."""
        name, own = self.spell(each.name), self.upstream_name(each)
        is_online = not (each.is_pushed or self.hub.is_down)
        revisions = [word for known, word in self.hub.branches if known == own] if is_online else list(each.at_home())
        if not revisions:
            return None
        revision = self.dice.choice(revisions)
        spelt = self.spell_revision(each, revision)
        sha = self.door.request("HEAD", f"/{name}/resolve/{quoted(spelt)}/config.json").headers["X-Repo-Commit"]
        if is_online:
            same(sha, self.hub.branches[own, revision], f"{name}@{spelt} is")
            each.named[revision].append(sha)
        if not is_look:
            wanted = self.hub.commits[own, sha][0] if is_online else each.at_home()[revision]
            same(load(self.door, name, spelt), wanted, f"{name}@{spelt} has")
            each.loaded[sha] = wanted
        return f"{'look at' if is_look else 'load'} {name}@{spelt}"

    def look(self, each): return self.read(each, is_look=True)

    def read_stranger(self, each):
        """A revision that only the upstream's model of a pushed name has."""
        if not each.is_pushed:
            return None
        name, revision = self.spell(each.name), self.dice.choice(["refs/pr/1", "step1000", "e" * 40])
        self.door.get(f"/{name}/resolve/{quoted(revision)}/config.json", status=404)
        return f"miss {name}@{revision}"

    # --- checks, none of which may change anything

    def check(self, each, is_touched):
        """All names are checked by S3. The one that the step has named is checked everywhere."""
        name, refs = self.spell(each.name), each.at_home()
        asked = [seen.path for seen in self.hub.seen if seen.name.lower() == each.name.lower()]
        expect(not (each.is_pushed and asked), f"the pushed name has gone upstream: {asked}")
        latest = refs.get("main")
        folder = latest_folder(self.door, name)
        same(folder and self.door.get(f"/models/{folder}config.json").body, latest and latest["config.json"],
             f"for S3, {name}@latest has")
        if not is_touched:
            return
        others = sorted(refs.keys() - {"main"})
        for revision in ["main"] * bool(latest) + self.dice.sample(others, min(len(others), 2)):
            spelt = self.spell_revision(each, revision)
            same(load(self.node, name, spelt), refs[revision], f"at the node, {name}@{spelt} has")
        if each.loaded:
            sha = self.dice.choice(list(each.loaded))
            spelt = self.dice.choice([sha, sha.upper(), *([] if each.is_pushed else [sha[:7], sha[:10].upper()])])
            # A number does not name the commit of a pull request.
            spelt = sha if spelt.isdecimal() else spelt
            same(load(self.dice.choice([self.door, self.node]), name, spelt), each.loaded[sha], f"{name}@{spelt} has")
        if not latest:
            self.door.get(f"/v2/{name.lower()}/manifests/latest", status=404)
            return
        same(image(self.door, name.lower()), latest, f"the image {name.lower()}:latest has")
        if self.dice.random() < 0.3:
            [name] = self.site.versions(f"{each.name}@latest")
        same(self.site.pull(name), latest, f"a pull of {name} has")

    def step(self, kind, each):
        self.number += 1
        self.hub.seen.clear()
        if not (done := kind(each)):
            return False
        print(f"{self.number}: {done}")
        if kind not in (self.upstream_commit, self.upstream_reset, self.outage):
            for other in self.all:
                self.check(other, other is each)
        return True


def test_names_keep_their_meaning_whatever_happens(world):
    """One name is pushed from the start, one never, and one after it was fetched. A failure prints the steps."""
    run, steps = Run(world), 400 if in_full("340 of 400 random steps") else 60
    kinds = {run.read: 7, run.look: 3, run.upstream_commit: 5, run.upstream_reset: 1, run.outage: 2, run.push: 1,
             run.upload: 4, run.tag: 2, run.branch: 3, run.read_stranger: 1}
    run.step(run.push, run.private)
    for number in range(steps):
        if number == steps * 2 // 3:
            run.step(run.push, run.late)
        while True:
            [kind], [each] = run.dice.choices(list(kinds), list(kinds.values())), run.dice.choices(run.all, [1, 2, 2])
            if (kind != run.push or each.is_pushed) and run.step(kind, each):
                break
    run.hub.stop()
    for each in run.all:
        for revision, files in (each.at_home() | each.loaded).items():
            for door in (run.door, run.node):
                same(load(door, each.name, revision), files, f"in the end, {each.name}@{revision} at {door.url} has")
