"""The list of attacks. Each attack is a function that takes a running cluster. Its docstring names the rule it tests."""

from dataclasses import dataclass

ATTACKS = []


@dataclass
class Attack:
    name: str
    rule: str
    run: object
    # None if the attack runs on the shared cluster. Otherwise the options of its own cluster.
    cluster: dict | None = None
    # Whether the attack may leave something harmful in a log. All nodes are then killed and must start again, as after
    # each file.
    restarts: bool = False

    @property
    def file(self): return self.run.__module__


def attack(function=None, *, restarts=False, **cluster):
    """Registers an attack. Arguments of Cluster give it a cluster of its own."""
    def register(function):
        name = function.__name__.replace("_", "-")
        rule = " ".join(function.__doc__.split())
        ATTACKS.append(Attack(name, rule, function, cluster or None, restarts))
        return function
    return register(function) if function else register
