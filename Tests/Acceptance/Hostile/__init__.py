"""An attacker's client against real nodes: nothing that a stranger or a lying member sends ends, fills
or stops one.
"""

# These files begin first, in this order. `handshakes` waits for them all.
FIRST = ["gone", "impostors", "silence", "liars", "strangers", "readers", "floods", "manifests", "pages", "screens",
         "boundaries", "sites", "repositories", "credentials"]
