"""What the suites of Tests/Acceptance and the benchmarks share: nodes, sites, buckets, slow links and sample models.

Start with `world.py`, which is what a test gets. The package needs only Python's standard library.
"""
