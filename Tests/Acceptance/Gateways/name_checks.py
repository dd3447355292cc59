"""The processes of `name_rules.py`, and how they are compared with its models. No check may change anything."""

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.folders import files_in
from harness.pairs import await_standby
from harness.sites import Site
from harness.waits import until
from harness.world import World

from ..Followers.following import Follower
from .name_model import Files, Model
from .names import image, load
from .replayed_names import pair
from .s3_door import latest_folder


class Deployment:
    """Two sites and a backup repository. A gateway and a follower know both sites."""

    def __init__(self, world: World, names: list[str]) -> None:
        self.world, self.dice, self.hub = world, world.random, FakeHub(world)
        self.models = [Model(name) for name in names]
        self.primary, self.standby = pair(world)
        self.primary.adopt(world.folder())
        both = {"HOLDFAST_ENDPOINT": f"{self.primary.endpoints},{self.standby.endpoints}"}
        gateway = Gateway(self.primary, "--upstream", self.hub.url, "--upstream-refresh", 0, **both)
        self.door, self.node = gateway.acting(self.primary.token), node_door(self.primary)
        self.follower = Follower(self.primary, f"{names[0]}@latest", **both)
        # The versions that the follower may have taken since the last check.
        self.deployed: set[str | None] = set()

    def spell(self, model: Model) -> str:
        return self.dice.choice([model.name, model.name, model.name.upper(), model.name.title()])

    def swap_sites(self) -> None:
        self.primary, self.standby = self.standby, self.primary
        self.node = node_door(self.primary)
        until("the gateway had reached the new primary",
              lambda: self.door.get("/api/whoami-v2", status=None).status == 200, 60)

    def check(self, touched: Model) -> None:
        """After each step: all refs and versions, the follower, and some names of the touched model."""
        self.check_tables(self.primary)
        self.check_follower()
        for model in self.models:
            same(latest_folder(self.door, model.name), model.latest and f"{model.name}@{model.latest}/",
                 f"for S3, {model.name}@latest is")
        self.check_sample(touched)
        pushed = {model.name for model in self.models if model.is_pushed}
        same([seen.path for seen in self.hub.seen if seen.name.lower() in pushed], [], "the upstream has seen")

    def check_tables(self, site: Site, *options: str) -> None:
        rows = site.json("model", "alias", "list", *options)["aliases"]
        found = {f"{row['name']}@{row['alias']}": row["version"] for row in rows}
        wanted = {f"{model.name}@{word}": version for model in self.models for word, version in model.table.items()}
        same(found.items() ^ wanted.items(), set(), "the program and the model differ in these refs")
        same(site.versions(*options).keys() ^ {f"{each.name}@{word}" for each in self.models for word in each.visible},
             set(), "the program and the model differ in these versions")

    def check_follower(self) -> None:
        """It comes to serve what is deployed, and takes nothing else on the way. Without that, it keeps its version."""
        model, follower = self.models[0], self.follower
        self.deployed.add(wanted := model.followed("latest"))

        def has_arrived() -> bool:
            expect(follower.process.poll() is None, f"the follower has ended: {follower.text[-1200:]}")
            taken = [each["version"] for each in follower.events if each["event"] in ("ready", "switched")]
            same(set(taken[follower.seen:]) - self.deployed, set(), "the follower took versions that nobody deployed")
            follower.seen = len(taken)
            return not wanted or taken[-1:] == [wanted] and self.follower_has(model.versions[wanted])
        until(f"the follower served {wanted}", has_arrived, 60)
        self.deployed = {wanted}

    def follower_has(self, files: Files) -> bool:
        """After a failover, it may still have to replace a lost version of the same name."""
        try:
            return files_in(self.follower.directory / "current") == files
        except FileNotFoundError:
            return False

    def check_sample(self, model: Model) -> None:
        if names := model.hub_names():
            for word in sorted({self.dice.choice(list(names)), *names.keys() & {"main"}}):
                self.check_hub(model, word)
        if (names := model.own_names()) and self.dice.random() < 0.5:
            self.check_own(model, self.dice.choice([*names, *model.table, *model.table]))
        if not model.latest:
            self.door.get(f"/v2/{model.name}/manifests/latest", status=404)
        if gone := sorted(model.trash | model.freed):
            self.door.get(f"/models/{model.name}@{self.dice.choice(gone)}/config.json", status=404)

    def check_hub(self, model: Model, word: str) -> None:
        """The gateway would ask the upstream for a mirrored name, so only a node is asked for those."""
        is_home = model.is_pushed or self.hub.is_down
        door, name = self.dice.choice([self.door, self.node]) if is_home else self.node, self.spell(model)
        expect(load(door, name, word) == model.hub_names()[word], f"at {door.url}, {name}@{word} has other files")

    def check_own(self, model: Model, word: str) -> None:
        files, version = model.own_names()[word], model.table.get(word, word)
        found = {"a pull": self.primary.pull(f"{model.name}@{word}"), "OCI": image(self.door, model.name, word),
                 "S3": {path: self.door.get(f"/models/{model.name}@{version}/{path}").body for path in files}}
        same([reader for reader in found if found[reader] != files], [], f"{model.name}@{word} has other files for")

    def check_everything(self) -> None:
        """In the end, without the upstream. The standby has the same refs."""
        self.hub.is_down = True
        for model in self.models:
            for word in model.hub_names():
                self.check_hub(model, word)
            for word in model.table:
                self.check_own(model, word)
        await_standby(self.primary, self.standby)
        self.check_tables(self.standby, "--stale")
