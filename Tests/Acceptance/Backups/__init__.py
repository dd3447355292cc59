"""Backups with real processes: a restore succeeds exactly, or it says what is missing.

The tests need the programs `age` and `tar`, and a C compiler.
"""

# These files begin first, because they have the slowest tests.
FIRST = ["crashes", "documents", "stories", "members", "moments", "damage", "moves", "absences", "verbs", "crowd"]
