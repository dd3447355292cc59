"""Today's program opens what every release has stored, and offers scripts all that every release has offered.

The tests need a C compiler and strace.
"""
