"""Today's program opens what every release has stored.

The tests need a C compiler and strace.
"""
