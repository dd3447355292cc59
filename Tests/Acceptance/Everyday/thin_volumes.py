"""A volume that accepts writes and fails at the fsync, as a thin volume does whose pool is full."""

import os
import subprocess

import pytest

from harness.checks import expect
from harness.folders import files_in, write_files


def run(*words): subprocess.run(list(map(str, words)), check=True)


class ThinVolume:
    """ext4 on a loop device whose file lies on a small tmpfs. Only its journal and its tables have their room."""

    def __init__(self, world):
        self.pool, self.path = world.path("pool"), world.path("volume")
        self.image = self.pool / "image"
        self.pool.mkdir()
        self.path.mkdir()
        if os.geteuid() or subprocess.run(["mount", "-t", "tmpfs", "-o", "size=12m", "pool", self.pool]).returncode:
            pytest.skip("this user may not mount")
        world.closing.callback(run, "umount", "--lazy", self.pool)
        run("truncate", "--size=100M", self.image)
        run("mkfs.ext4", "-q", "-b", 4096, "-J", "size=4", "-N", 256, "-E", "lazy_itable_init=0", self.image)
        run("fallocate", "--length=8M", self.image)
        if subprocess.run(["mount", "-o", "loop", self.image, self.path]).returncode:
            pytest.skip("this machine has no loop devices")
        world.closing.callback(run, "umount", "--lazy", self.path)

    def grow(self): run("mount", "-o", "remount,size=110m", self.pool)

    def forget_cache(self):
        run("umount", self.path)
        run("mount", "-o", "loop", self.image, self.path)


@pytest.mark.parametrize("verb, option, place", [("pull", "--cached", "."), ("follow", "--once", "current")])
def test_a_repeated_pull_writes_what_a_failed_fsync_has_lost(world, verb, option, place):
    """The page cache still has the lost bytes, and a second fsync reports no error."""
    site, volume = world.site(), ThinVolume(world)
    files, target = site.publish("m@1", files=2, size=9 << 20), volume.path / "model"
    site("model", verb, "m@1", target, option, status="failure")
    volume.grow()
    site("model", verb, "m@1", target, option)
    volume.forget_cache()
    expect(files_in(target / place) == files, "the disk has other bytes than were pulled")


def test_a_repeated_pull_accepts_no_copy_that_the_disk_has_lost(world):
    """The user has copied the files, and only the first pull hears of the error."""
    site, volume = world.site(), ThinVolume(world)
    target = write_files(volume.path / "model", site.publish("m@1", files=1, size=18 << 20))
    site("model", "pull", "m@1", target, status="failure")
    volume.grow()
    site("model", "pull", "m@1", target, status="failure")
