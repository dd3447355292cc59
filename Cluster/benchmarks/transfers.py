"""The paths that a model takes, each timed once and checked byte for byte. Imported, never run."""

import contextlib
import os
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from costs import PATIENCE_SECONDS, Cost, chunks, new_cluster, push, timed
from distance import FAR, NEAR, Distance
from harness.cluster import Cluster
from harness.node import stop
from harness.pairs import await_site, follow, pause_link
from harness.scripts import run
from harness.waits import until
from minio_servers import MinIO, new_minio

Times = Iterator[tuple[str, float]]


def compare(model: Path, copy: Path) -> None:
    run("sh", "-c", 'diff --brief --recursive --exclude ".*" "$0" "$1" >&2', model, copy)


@contextlib.contextmanager
def destination(model: Path) -> Iterator[Path]:
    """An empty folder, which must have the model's files at the end of the block."""
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder)
        compare(model, Path(folder))


def drop_page_cache(folder: Path) -> None:
    os.sync()
    for parent, _, names in os.walk(folder):
        for file in filter(Path.is_file, (Path(parent, name) for name in names)):
            with contextlib.suppress(FileNotFoundError), file.open("rb") as opened:
                os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cold_pull(cluster: Cluster, model: Path, options: str = "") -> Cost:
    drop_page_cache(cluster.work)
    with destination(model) as folder:
        return timed(cluster, f'"$0" model pull m "$1" {options}; sync "$1" "$1"/*', folder)


def follow_once(cluster: Cluster, model: Path, folder: Path) -> Cost:
    cost = timed(cluster, '"$0" model follow m@latest "$1" --once --endpoint "$2"', folder,
                 cluster.address_of(cluster.nodes[0]))
    compare(model, folder / "current")
    return cost


def await_features(cluster: Cluster) -> None:
    until("the feature version rose", lambda: cluster.status()["featureVersion"] >= 5, PATIENCE_SECONDS, pause=0.1)


def make_standby(standby: Cluster, primary: Cluster) -> None:
    await_features(primary)
    await_features(standby)
    follow(standby, primary)
    await_revision(standby, primary.status()["revision"])
    standby.token = primary.token


def await_revision(standby: Cluster, revision: int) -> None:
    await_site(standby, "in step", lambda status: status["revision"] >= revision, PATIENCE_SECONDS)


@contextlib.contextmanager
def far_bucket(distance: Distance) -> Iterator[MinIO]:
    with contextlib.ExitStack() as stack:
        with distance.far_away():
            minio = stack.enter_context(new_minio(FAR, 1))
        yield minio


def to_clients_and_site(distance: Distance, model: Path) -> Times:
    with (new_cluster("primary", members=1, host=NEAR) as primary, distance.far_away(),
          new_cluster("standby", members=1, host=FAR) as standby):
        make_standby(standby, primary)
        pause_link(standby)
        # A single node is complete as soon as the push ends.
        yield "push", timed(primary, '"$0" model push m "$1"', model).seconds
        yield "pull", cold_pull(primary, model).seconds
        with tempfile.TemporaryDirectory() as folder:
            yield "follower", follow_once(primary, model, Path(folder)).seconds
        yield "siteLink", timed(standby, '"$0" site resume; "$0" key list none --min-revision "$1" 2>&1',
                                str(primary.status()["revision"])).seconds
        primary.kill_all()
        cold_pull(standby, model, "--stale")


def through_backup(distance: Distance, model: Path) -> Times:
    with far_bucket(distance) as minio, new_cluster("backup", members=1) as cluster:
        key, restored = cluster.work / "key", cluster.work / "restored"
        await_features(cluster)
        with distance.without_delay():
            key.write_text(cluster.document("backup", "init", minio.url("backups"), "--paused")["key"])
            # The first backup also uploads the program.
            cluster.run("backup", "run")
        push(cluster, "m", model)
        yield "backup", timed(cluster, '"$0" backup run').seconds
        yield "restore", timed(None, '"$0" backup restore --data "$1" --repository "$2" --key "$3"', restored,
                               minio.url("backups"), key).seconds
        with destination(model) as folder:
            run(cluster.program, "model", "pull", "m", folder, "--local", restored)


def through_bucket(distance: Distance, model: Path) -> Times:
    options = ("--cache-bytes", "1000GB", "--bucket-delay-milliseconds", "1")
    with far_bucket(distance) as minio, new_cluster("bucket", *options, members=1) as cluster:
        await_features(cluster)
        cluster.run("bucket", "set", minio.url("models"))
        begun = time.monotonic()
        cluster.run("model", "push", "m", model)
        until("the bucket had the model", lambda: cluster.document("bucket", "status")["bucket"]["waitingBytes"] == 0,
              cluster.command_seconds, pause=0.1)
        yield "intoBucket", time.monotonic() - begun
        stop(cluster.nodes, PATIENCE_SECONDS)
        for chunk in chunks(cluster.nodes[0].directory):
            chunk.unlink()
        cluster.start_all()
        cluster.run("cluster", "status", "--wait", "complete")
        yield "coldRead", cold_pull(cluster, model).seconds
