"""Waits for the conditions of a cluster, which take seconds to begin and to end."""

from harness.waits import seldom


def condition(site, name, says=""):
    """Waits until the site has a condition with these words, and returns its text."""
    return seldom(f"{name} said '{says}'", lambda: says in (text := site.condition(name) or "") and text)


def no_condition(site, name): seldom(f"{name} ended", lambda: not site.condition(name))
