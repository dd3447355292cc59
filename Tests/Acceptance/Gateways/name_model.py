"""What the names of one model must mean, in plain Python. `name_rules.py` compares the program with it."""

import dataclasses
from typing import NamedTuple

Files = dict[str, bytes]


class Move(NamedTuple):
    """Somebody has moved `latest` to this version."""

    version: str
    is_by_hub: bool = False


@dataclasses.dataclass
class Ref:
    """An alias or a tag. `deployed` has the versions that somebody has chosen for it, the oldest first."""

    version: str
    deployed: list[str]
    is_tag: bool = False


class Model:
    """The versions and refs of one name, and what the mirror knows of it."""

    def __init__(self, name: str) -> None:
        self.name, self.is_pushed = name, False
        # Every version that ever had a name. Some are in the trash, and some are freed.
        self.versions: dict[str, Files] = {}
        self.trash: set[str] = set()
        self.freed: set[str] = set()
        self.by_hub: set[str] = set()
        # The aliases and tags, and those that went with their versions.
        self.refs: dict[str, Ref] = {}
        self.dropped: dict[str, Ref] = {}
        # `latest`, what its followers serve, and its moves that no rollback has undone.
        self.latest: str | None = None
        self.served: str | None = None
        self.line: list[Move] = []
        # For each saved version, its last backup, and whether it was `latest` there.
        self.saved: dict[str, tuple[str, bool]] = {}
        # The commits that the cache has whole, and the one that each of the upstream's branches serves at home.
        self.cached: dict[str, Files] = {}
        self.kept: dict[str, str] = {}

    # --- what the names mean

    @property
    def visible(self) -> list[str]:
        return [each for each in self.versions if each not in self.trash | self.freed]

    @property
    def aliases(self) -> list[str]:
        return [word for word, ref in self.refs.items() if not ref.is_tag]

    @property
    def table(self) -> dict[str, str]:
        """The version of each ref."""
        return {word: ref.version for word, ref in self.refs.items()} | ({"latest": self.latest} if self.latest else {})

    @property
    def next_number(self) -> int:
        return 1 + max((int(each) for each in self.versions if each.isdecimal()), default=0)

    def own_names(self) -> dict[str, Files]:
        """The files of each version and ref. All doors and the command line know these names, and no others."""
        words = {each: each for each in self.visible} | self.table
        return {word: self.versions[version] for word, version in words.items()}

    def hub_names(self) -> dict[str, Files]:
        """What a Hub client gets without the upstream. The model's own refs come first."""
        mirrored = {} if self.is_pushed else {branch: self.cached[commit] for branch, commit in self.kept.items()}
        return self.cached | mirrored | self.own_names() | ({"main": self.versions[self.latest]} if self.latest else {})

    def followed(self, word: str) -> str | None:
        """What a new follower of a ref serves."""
        version = self.served if word == "latest" else self.refs[word].deployed[-1]
        return version if version in self.visible else None

    # --- versions

    def add(self, version: str, files: Files) -> None:
        """Publishes a version, or brings it back. That changes no ref."""
        self.versions[version] = files
        self.trash.discard(version)
        self.freed.discard(version)

    def push(self, version: str, files: Files, moves_latest: bool = True) -> None:
        self.is_pushed = True
        self.add(version, files)
        if moves_latest:
            self.move("latest", version)

    def commit(self, branch: str, version: str, changes: Files) -> None:
        """A Hub commit moves its branch, and deploys nothing."""
        self.add(version, self.hub_names()[branch] | changes)
        self.by_hub.add(version)
        if branch == "main":
            self.move_by_hub(version)
        else:
            self.refs[branch].version = version

    def delete(self, version: str, is_now: bool) -> None:
        """Its aliases and tags go with it, and `latest` goes back along its own moves."""
        (self.freed if is_now else self.trash).add(version)
        for word in [word for word, ref in self.refs.items() if ref.version == version]:
            self.dropped[word] = self.refs.pop(word)
        if version in (self.latest, self.served):
            self.settle(self.place(self.latest))

    def undelete(self, version: str) -> None:
        """Restores the refs that nobody has moved since."""
        self.add(version, self.versions[version])
        for word in [word for word, ref in self.dropped.items() if ref.version == version]:
            self.refs[word] = self.dropped.pop(word)
        before = self.latest, self.served
        self.settle(max(self.place(version), self.place(self.latest)))
        if version not in (self.latest, self.served):
            self.latest, self.served = before

    # --- refs

    def move(self, word: str, version: str, is_tag: bool = False) -> None:
        """Somebody sets a ref, which deploys the version."""
        if word == "latest":
            if (self.latest, self.served) != (version, version):
                self.line.append(Move(version))
            self.latest = self.served = version
            return
        self.dropped.pop(word, None)
        ref = self.refs.setdefault(word, Ref(version, [version], is_tag))
        ref.version = version
        if ref.deployed[-1] != version:
            ref.deployed.append(version)

    def move_by_hub(self, version: str) -> None:
        self.latest = version
        self.line.append(Move(version, is_by_hub=True))

    def adopt(self, version: str) -> None:
        """A model without `latest` gets the version that was brought in. That deploys no Hub commit."""
        if self.latest:
            return
        if version in self.by_hub:
            self.move_by_hub(version)
        else:
            self.move("latest", version)

    def roll_back(self, word: str) -> bool:
        """Returns to the version that was deployed before. False if the program must refuse."""
        if word == "latest":
            back = [place for place, move in enumerate(self.line[:self.place(self.latest)])
                    if not move.is_by_hub and move.version != self.latest and move.version in self.visible]
            if back:
                del self.line[back[-1] + 1:]
                self.settle(back[-1])
            return bool(back)
        ref = self.refs[word]
        left = ref.deployed[:-1] if ref.deployed[-1] == ref.version else ref.deployed
        if not left or left[-1] not in self.visible:
            return False
        ref.version, ref.deployed = left[-1], left
        return True

    def place(self, version: str | None) -> int:
        """The last move of `latest` to this version, or -1."""
        return max((place for place, move in enumerate(self.line) if move.version == version), default=-1)

    def settle(self, place: int) -> None:
        """`latest` names the last visible version up to this move. Followers skip the Hub's commits."""
        moves = [move for move in reversed(self.line[:place + 1]) if move.version in self.visible]
        self.latest = next((move.version for move in moves), None)
        self.served = next((move.version for move in moves if not move.is_by_hub), None)

    # --- the mirror

    def fetch(self, branch: str, commit: str, files: Files | None) -> None:
        """The upstream has named a commit, and a client has read all its files, or none.

        A branch goes on only to a commit that is whole here.
        """
        if commit in self.visible:
            # The imported version has answered, and the rules do not say whether the cache keeps anything.
            self.kept.pop(branch, None)
            return
        if files:
            self.cached[commit] = files
        if commit in self.cached:
            self.kept[branch] = commit

    def take(self, branch: str, commit: str, files: Files) -> None:
        """An import of `main` sets `latest`. Another branch becomes a ref if its name is free."""
        self.add(commit, files)
        self.kept.pop(branch, None)
        if branch not in self.refs:
            self.move("latest" if branch == "main" else branch, commit)
