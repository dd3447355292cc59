"""The bucket of a recorded store."""

import threading

from harness import liar
from harness.folders import write_files
from harness.waits import eventually

from .fixed_world import PORT
from .samples import read_files


class Bucket:
    """An S3 server with the objects of the folder `objects`. A store knows its address, so that is a fixed one."""

    def __init__(self, world, host):
        world.claim(host)
        self.host, self.folder, self.liar = host, world.work / "objects", liar.Liar()
        self.url = f"s3://{self.liar.bucket}/models?endpoint=http://{host}:{PORT}"
        self.liar.change(read_files(self.folder))
        self.liar.skew_seconds = world.ahead_seconds
        world.environment |= self.liar.environment
        world.closing.callback(self.liar.stop)
        server = world.closing.enter_context(liar.Server((host, PORT), liar.Handler))
        server.liar = self.liar
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        world.closing.callback(server.shutdown)

    def neighbour(self, number):
        """An address for one more node of the test that has this bucket."""
        return f"{self.host.rpartition('.')[0]}.{number}"

    def chunks(self):
        return {name for name in list(self.liar.objects) if name.startswith("models/chunks/")}

    def save(self):
        """Returns the name of the folder."""
        return write_files(self.folder, self.liar.objects).name


def await_stored(client):
    """Returns the status of the bucket."""
    return eventually("nothing waited for the bucket",
                      lambda: (now := client.json("bucket", "status")["bucket"])["waitingBytes"] == 0 and now)


def evict(world, node):
    """Restarts a node with a cache that has room for nothing."""
    world.stop(node)
    world.start(node, options=["--cache-bytes", "1", "--bucket-delay-milliseconds", "1"])
    await_stored(world.client(node))
    eventually("the cache was empty", lambda: not any(node.directory.glob("chunks/??/*")))


def make_original(directory):
    """An unpacked directory is a copy, but an upgraded one is not. The files that tell hold their inode numbers."""
    for path in directory.glob("*-origin"):
        path.write_text(f"{path.read_text().split()[0]} {path.stat().st_ino:032x}\n")
