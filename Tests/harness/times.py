"""Moments, as the commands of backups take them."""

import time


def now(): return int(time.time() * 1000)


def moment(milliseconds):
    """A time as --at takes it."""
    return time.strftime("%F %T", time.gmtime(milliseconds // 1000)) + f".{milliseconds % 1000:03}"
