"""The bucket and its key are enough: for a restored cluster, at a new address, and with nothing else left."""

import re

from harness.checks import expect, same
from harness.conditions import condition
from harness.homes import QUICK, Home, drop_cache, status, stored
from harness.pairs import await_standby, follow, switch_over
from harness.sites import State
from harness.waits import eventually

from .doubles import (attached, copied, fresh, names_only, owner_of, reads_all_from_the_bucket, recovered, restored,
                      source, wake)


def imports(site, home, *words, **options):
    return site("bucket", "import", home.url, "--key", home.key, *words, **options)


def test_a_backup_of_the_site_without_a_bucket_comes_back_with_that_of_the_other(world):
    """After a switchover, the primary has only disks, and its backup has only names."""
    first, home = owner_of(world)
    second = fresh(world)
    follow(second, first)
    switch_over(first, second)
    second.publish("m@1")
    await_standby(second, first)
    stored(first)
    place = names_only(second)
    for site in (first, second):
        site.nodes[0].kill()
    attached(restored(world, place, second.state), home).holds(second.state)


def test_a_backup_from_before_the_bucket_comes_back_with_it(world):
    """The restored cluster only reads, and needs the right key."""
    site = fresh(world)
    site.publish("m@1")
    place, home = names_only(site), Home(site)
    stored(site)
    site.nodes[0].kill()
    copy, since = wake(restored(world, place, site.state)), len(home.liar.requests)
    copy("bucket", "set", home.url, "--key", place.key, status="failure", says="key")
    copy("bucket", "set", home.url, "--key", home.key)
    copy.holds(site.state)
    copy("cluster", "status", "--wait", "complete")
    same((status(copy)["isOwn"], home.changes(since)), (False, []), "the ownership and the changes are")


def test_a_chunk_is_found_under_a_newer_name(world):
    """The rows of the backup name objects that were lost and stored again."""
    site, home, names = owner_of(world, "m@1")
    place = names_only(site)
    home.liar.change(dict.fromkeys(names))
    site("bucket", "check", status=None)
    eventually("the objects were stored again", lambda: len(home.names) == len(names))
    site.nodes[0].kill()
    attached(restored(world, place, site.state), home).holds(site.state)


def test_a_wrong_key_never_replaces_the_right_one(world):
    """The bucket has lost all but the chunks, so only these can tell."""
    site, home, names = owner_of(world, "m@1")
    site.nodes[0].kill()
    home.liar.change(dict.fromkeys(set(home.liar.objects) - names))
    drop_cache(site, site.nodes[0])
    condition(site, "bucket-unavailable", says="holdfast bucket set")
    site("bucket", "set", home.url, "--key", world.seed.key, status="failure", says="key")
    site("bucket", "take-over", "--key", world.seed.key, status="failure", says="key")
    site("bucket", "set", home.url, "--key", home.key)
    site.holds(site.state)


def test_a_new_address_is_compared_with_the_rows(world):
    """A copy that lacks one object is refused, and so is one with a cut object. A whole copy is taken."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    url, [large] = home.liar.url("new"), home.largest(1)
    objects = dict(home.liar.objects)
    home.liar.change({name.replace("home/", "new/"): data for name, data in objects.items()})
    for data in (None, objects[large][:-1]):
        home.liar.change({large.replace("home/", "new/"): data})
        site("bucket", "set", url, status="failure", says="--force")
        same(status(site)["url"], home.url, "the address is")
    home.liar.change({large.replace("home/", "new/"): objects[large]})
    site("bucket", "set", url)
    home.liar.change(dict.fromkeys(home.names))
    reads_all_from_the_bucket(site)


def test_an_import_brings_the_undeleted_versions_back_and_reads_no_weights(world):
    """All nodes are gone, and there is no backup. The records show no name, and a second import changes nothing."""
    site, home, *_ = owner_of(world, "team/secret@1", "team/secret@2", "undone@1", "hidden@1", "freed@1",
                              settings=QUICK)
    site("model", "alias", "set", "team/secret", "prod", "1")
    site.delete("freed@1")
    for version in ("hidden@1", "undone@1"):
        site("model", "delete", version)
    del site.written.models["hidden@1"]

    def records_say(*states): eventually(f"the records said {states}", lambda: list(states) == sorted(
        name.rsplit(".", 1)[1] for name in list(home.liar.objects) if "versions/" in name))
    records_say("deleted", "deleted", "erased", "listed", "listed")
    site("model", "undelete", "undone@1")
    records_say("deleted", "erased", "listed", "listed", "listed")
    site.nodes[0].kill()
    expect(not any("secret" in name or b"secret" in data for name, data in home.liar.objects.items()), "a name shows")
    empty, since = fresh(world, QUICK), len(home.liar.requests)
    said = imports(empty, home).text.lower()
    expect("aliases" in said and "policies" in said, said)
    empty("cluster", "status", "--wait", "complete")
    same([each for each in home.liar.requests[since:] if each.method == "GET" and not each.range
          and len(home.liar.objects.get(each.name, b"")) > 20_000], [], "the reads of weights are")
    imports(empty, home)
    empty.holds(site.state)
    expect(empty.pull("team/secret@latest") == site.state.models["team/secret@2"], "another version is the latest")
    same([each for each in home.changes() if each.source == source(empty)], [], "the changes are")


def test_an_import_names_a_version_that_lacks_an_object(world):
    """It brings the others, and lists nothing that cannot be pulled."""
    site, home, _, names = owner_of(world, "whole@1", "torn@1")
    site.nodes[0].kill()
    home.liar.change({max(names, key=lambda name: len(home.liar.objects[name])): None})
    empty = fresh(world)
    imports(empty, home, status=1, says="torn@1")
    empty.holds(State({}, {"whole@1": site.state.models["whole@1"]}))


def test_an_import_never_chooses_between_two_histories(world):
    """Two owners have given one name to different files. Each history comes back when it is named."""
    site, home, _ = owner_of(world, "m@1")
    other = recovered(copied(site))
    home.store(site, "m@2")
    site.nodes[0].kill()
    wake(other)("bucket", "take-over")
    home.store(other, "m@2")
    other.nodes[0].kill()
    empties = [fresh(world), fresh(world)]
    said = imports(empties[0], home, status="failure", says="--history").text
    expect("m@2" not in empties[0].versions(), "the import has chosen")
    for empty, history in zip(empties, re.findall("History ([0-9a-f]+)", said), strict=True):
        imports(empty, home, "--history", history)
        expect(empty.pull("m@1") == site.state.models["m@1"], "the common version has other bytes")
    found = [empty.pull("m@2") for empty in empties]
    expect(all(each.state.models["m@2"] in found for each in (site, other)), "a history is missing")
