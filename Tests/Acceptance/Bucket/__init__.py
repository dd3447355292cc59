"""A bucket as the home of chunks, with real processes: caches, outages, damage, copies, and a real SeaweedFS."""

# These files begin first, because they have the slowest tests.
FIRST = ["lifetimes", "storm", "volumes", "grace", "owners", "attaching", "records", "outages", "hints", "copies",
         "caches", "whereabouts", "mending", "newcomers", "last_copies", "erasures", "verdicts", "clocks", "orphans",
         "silences", "bystanders", "replays", "heirs", "bad_files", "setbacks", "secret_files", "bad_records"]
