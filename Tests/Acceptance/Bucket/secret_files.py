"""Nobody can read a bucket or a repository without its key, so no key may vanish unnoticed."""

import json
import re
import threading

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.homes import QUICK, Home, status
from harness.waits import eventually

from .doubles import apart, fresh, new_repository, owner_of, reads_all_from_the_bucket, restored, wake


def keys(file): return {each["url"]: each["key"] for each in json.loads(file.read_text()).values()}


def test_a_running_node_repairs_its_file_of_keys(world):
    """It is removed, emptied, and gets a wrong letter. After a restart, the node still has the keys."""
    site, _, _ = owner_of(world, "m@1", settings=QUICK)
    new_repository(site, "main")
    file = site.nodes[0].directory / "backup-secrets"
    sound = keys(file)
    for damage in (file.unlink, lambda: file.write_text("{}"),
                   lambda: file.write_text(file.read_text().replace("SECRET-KEY-1", "SECRET-KEY-2"))):
        damage()
        eventually("the file was repaired", lambda: file.exists() and keys(file) == sound)
    reads_all_from_the_bucket(site)
    site.back_up()


def test_a_node_repairs_a_file_of_keys_that_is_lost_just_after_its_start(world):
    """It has no repository, so only the bucket needs the file."""
    site, _, _ = owner_of(world, "m@1", settings=QUICK)
    reads_all_from_the_bucket(site)
    file = site.nodes[0].directory / "backup-secrets"
    file.unlink()
    eventually("the file was repaired", file.exists)


def test_a_damaged_key_never_replaces_a_sound_one(world):
    """The node starts with a wrong letter in the file, and the operator puts a saved file back."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    new_repository(site, "main")
    file, key = site.nodes[0].directory / "backup-secrets", home.key.read_text().strip()
    site.nodes[0].kill()
    sound = file.read_text()
    file.write_text(sound.replace(key, key.replace("KEY-1", "KEY-2")))
    condition(wake(site), "bucket-unavailable")
    file.write_text(sound)
    no_condition(site, "bucket-unavailable")
    file.unlink()
    eventually("the file was repaired", file.exists)
    same(keys(file)[home.url], key, "the key is")


def test_a_failed_first_set_prints_the_key_of_its_claim(world):
    """The listing after the claim fails."""
    liar, site = world.liar(), fresh(world)
    liar.hook = lambda each: "denied" if each.prefix == "home/owners/" and any(
        "/owners/" in name for name in list(liar.objects)) else None
    key = re.search(r"AGE-SECRET-KEY-\w+", site("bucket", "set", liar.url("home"), status="failure").text)
    liar.hook = None
    expect(key, "the command has printed no key")
    site("bucket", "set", liar.url("home"), "--key", world.key_file(key[0]))


def test_a_repeated_set_up_says_where_the_key_is(world):
    """The first run may have lost its output."""
    site, home = owner_of(world, settings=QUICK)
    site("bucket", "set", home.url, says="backup-secrets")
    repository = f"file://{world.path('repository')}"
    key = site.json("backup", "init", repository, "--paused")["key"]
    site("backup", "init", repository, "--paused", says="backup-secrets")
    same(sorted(keys(site.nodes[0].directory / "backup-secrets").values()), sorted([home.key.read_text().strip(), key]),
         "the file has")


def test_two_clusters_do_not_take_one_prefix_under_two_keys(world):
    """Both have found it empty. A refused one leaves nothing there."""
    liar, claiming, both = world.liar(), set(), threading.Event()
    sites = [fresh(world), fresh(world)]
    eventually("the feature versions rose", lambda: all(site.status()["featureVersion"] >= 5 for site in sites))

    def meet(request):
        if request.method == "PUT" and request.name.startswith("both/owners/"):
            claiming.add(request.source)
            if len(claiming) == 2:
                both.set()
            both.wait(20)
    liar.hook = meet
    ended = [each.end(None) for each in [site.begin("bucket", "set", liar.url("both")) for site in sites]]
    refused = [each.text for each in ended if each.status]
    expect(refused and all("its own prefix" in text for text in refused), [each.text for each in ended])
    same(len({name.split(".")[1] for name in list(liar.objects) if "/owners/" in name}), 2 - len(refused), "owners")


def test_a_purge_deletes_nothing_beside_a_claim_under_another_key(world):
    """Release 0.2.0 could leave two clusters in one prefix. The other one has no hold and no records."""
    site, home = owner_of(world, settings=QUICK)
    other = fresh(world, QUICK)
    elsewhere = Home(other, home.liar, "elsewhere")
    elsewhere.store(other, "m@1")
    home.liar.change({name.replace("elsewhere/", home.prefix): body for name, body in dict(home.liar.objects).items()
                      if name.startswith(("elsewhere/chunks/", "elsewhere/owners/"))})
    site("bucket", "purge", "--yes", status=2, says="another key")
    same(len(home.names), len(elsewhere.names), "the number of objects is")


def test_the_bucket_does_not_move_into_a_prefix_with_another_key(world):
    """The operator has copied it to the prefix of the other site."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    theirs = Home(fresh(world, QUICK), home.liar, "other")
    home.liar.change({name.replace(home.prefix, theirs.prefix): body for name, body in dict(home.liar.objects).items()
                      if name.startswith(home.prefix) and "/holds/" not in name})
    site("bucket", "set", theirs.url, status="failure", says="another key")
    same(status(site)["url"], home.url, "the bucket is")


def test_a_member_with_the_wrong_key_of_a_repository_fetches_the_right_one(world):
    """Somebody has mended its file by hand, with the key of the bucket."""
    site = world.site(3, environment=apart(world, QUICK))
    home, place, node = Home(site), new_repository(site, "main"), site.nodes[2]
    file = node.directory / "backup-secrets"
    eventually("it had both keys", lambda: file.exists() and len(keys(file)) == 2)
    node.kill()
    sound = keys(file)
    file.write_text(file.read_text().replace(place.key.read_text().strip(), home.key.read_text().strip()))
    expect(keys(file) != sound, "the file is unchanged")
    wake(site)("cluster", "status", "--wait", "complete")
    same(keys(file), sound, "the keys are")


def test_no_schedule_resumes_without_its_key(world):
    """The only node has lost the file while it was down."""
    site = fresh(world, QUICK)
    new_repository(site, "main")
    site.nodes[0].kill()
    (site.nodes[0].directory / "backup-secrets").unlink()
    wake(site)("backup", "schedule", "resume", status=2, says="does not have the key")
    expect("lacks the key" in site.condition("backup-stopped"), "the status does not name the key")


def test_a_wrong_address_in_the_file_of_keys_does_no_harm(world):
    """The log has the right ones."""
    site, _, _ = owner_of(world, "m@1", settings=QUICK)
    new_repository(site, "main")
    file = site.nodes[0].directory / "backup-secrets"
    site.nodes[0].kill()
    file.write_text(json.dumps({name: each | {"url": each["url"].replace("e", "o")}
                                for name, each in json.loads(file.read_text()).items()}))
    reads_all_from_the_bucket(site)
    site.back_up()


def test_a_node_erases_no_key_while_it_lacks_that_of_a_repository(world):
    """The ID of that entry has a wrong digit. So it looks unused, but it is the only copy."""
    site = fresh(world, QUICK | {"logLevel": "debug"})
    place, file = new_repository(site, "main"), site.nodes[0].directory / "backup-secrets"
    site.nodes[0].kill()
    file.write_text(json.dumps({"0" + name[1:]: each for name, each in json.loads(file.read_text()).items()}))
    wake(site)
    eventually("the node had put off the pruning", lambda: "keeps its unused keys" in site.nodes[0].log.read_text())
    expect(place.key.read_text().strip() in file.read_text(), "the key is gone")


def test_a_restored_cluster_erases_a_key_that_it_no_longer_needs(world):
    """It never gets the key of the repository that its settings name. That must not keep it from pruning."""
    site = fresh(world, QUICK)
    place = new_repository(site, "main")
    site.back_up()
    heir = restored(world, place, site.state, settings=QUICK)
    file = heir.nodes[0].directory / "backup-secrets"
    file.write_text(json.dumps({"f" * 32: {"url": "file:///unused", "key": place.key.read_text()}}))
    wake(heir)
    eventually("the key was erased", lambda: not keys(file))
