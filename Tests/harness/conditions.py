"""Waits for the conditions of a cluster, which take seconds to begin and to end."""

import time

from node import until


def condition(site, name, says=""):
    """Waits until the site has a condition with these words, and returns its text."""
    return seldom(f"{name} said '{says}'", lambda: says in (text := site.condition(name) or "") and text)


def no_condition(site, name): seldom(f"{name} ended", lambda: not site.condition(name))


def seldom(what, holds):
    """Like `eventually`, with fewer processes: a node looks for conditions only once a second."""
    return until(what, lambda: holds() or time.sleep(1), 60)
