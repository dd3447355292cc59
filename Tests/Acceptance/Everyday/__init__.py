"""The program with the folders, text, disks and mishaps of everyday use: what it reports is true."""

# These files begin first, because they have the slowest tests.
FIRST = ["mixture", "histories", "typed_text", "packed_disks", "addresses", "buckets", "packing", "pushes",
         "full_disks", "advice"]
