"""Strangers who speak in a member's name. They have read the welcome that a node gives to its clients."""

import threading

import pytest

from harness.wire import CONSENSUS, REQUEST, Closed, Connection, Silence, u8, u64

from .silence import Crowd, greeted


def remembered(term):
    """A message that says that a node has held entry 1000 of this term."""
    return u8(1) + u64(term) * 3 + u64(1000) + u8(0)


@pytest.mark.own_cluster(members=3)
def test_a_memory_that_comes_before_the_true_one(cluster):
    """A stranger may be the first to speak to nodes that start. He takes no vote away for good."""
    term, left = cluster.status()["term"], threading.Event()
    words = [(node, liar) for node in cluster.nodes for liar in cluster.others(node)]

    def speak(node, liar):
        while not left.is_set():
            try:
                with Connection(node.endpoint, CONSENSUS, liar, seconds=1) as connection:
                    connection.send(22, remembered(term))
                    connection.receive(0.02)
            except (Closed, Silence):
                left.wait(0.001)

    threads = [threading.Thread(target=speak, args=each, daemon=True) for each in words]
    for node in cluster.nodes:
        node.kill()
    for thread in threads:
        thread.start()
    for node in cluster.nodes:
        cluster.start(node)
    left.wait(4)
    left.set()
    for thread in threads:
        thread.join()


@pytest.mark.own_cluster(files=1024)
def test_false_members_take_every_connection(cluster):
    """Members reach each other after a restart, however many strangers connect in their names."""
    names = {node: cluster.others(node) for node in cluster.nodes}

    def under_a_name(purpose): return lambda node: greeted(purpose, cluster.random.choice(names[node]))(node)

    with Crowd(cluster.nodes, 100, under_a_name(CONSENSUS)), Crowd(cluster.nodes, 200, under_a_name(REQUEST)):
        for node in cluster.nodes[:2]:
            node.kill()
        for node in cluster.nodes[:2]:
            cluster.start(node)
        cluster.put("a write", "under siege", seconds=30)
