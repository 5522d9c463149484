#!/usr/bin/env tests/tools/python
"""The console in a real browser, checked by its visible text and operated by keyboard."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import unittest

from tests.harness import kvctl, ports, report, secure
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import Cluster, eventually
from tests.harness.local_console import LocalConsole, limited_user
from tests.harness.relay import Relay
from tests.harness.rest import Rest, b64
from tests.interop import browser
from tests.interop.browser import Keys
from tests.interop.console_page import PAUSE, SECONDS, Page, long_only

STAGE = 2
NEEDS = ["servers", "browser"]

HOSTILE = "/names/größe <img src=x onerror=document.title=1> \u202e.txt"
MANUAL = pathlib.Path(browser.ROOT, "docs", "console.md")
MANY = 12000


class Console(unittest.TestCase):
    @classmethod
    def age(cls):
        """Lets time pass after the keys were written."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("browser-" + cls.__name__, options={"--bcrypt-cost": "4"})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        cls.member = cls.cluster.followers()[0]
        client = cls.member.client
        client.put(b"/shop/mode.json", b'{\n "mode": "closed",\n "limit": 10\n}')
        client.put(HOSTILE.encode(), b"<script>document.title = 1</script>")
        client.put(b"/names/\xff\x00", bytes(range(256)))
        client.put(b"/old/kept", b"value of kept")
        client.put(b"/old/edited", b"before the edit")
        with Rest(cls.member) as rest:
            lease = rest.call("lease/grant", {"TTL": 3600})[1]["ID"]
            assert rest.call("lock/lock", {"name": b64("/old-lock"), "lease": lease})[0] == 200
        client.put(b"/other", b"")
        cls.age()
        client = cls.member.client
        client.put(b"/old/edited", b"after the edit")
        client.put(b"/shop/mode.json", b'{\n "mode": "open",\n "limit": 10\n}')

    def setUp(self):
        self.page = self.enterContext(Page())
        self.addCleanup(lambda: self.assertEqual(self.page.browser_errors(), []))

    def test_overview_shows_the_leader_and_missing_members(self):
        leader = self.cluster.leader()
        self.page.open(self.member)
        self.page.sees(leader.name + " is leader", "3 of 3 members", "/shop/mode.json")
        self.page.sees("History", "at least ")
        self.assertNotIn("unreachable", self.page.text())
        other = next(one for one in self.cluster.followers() if one is not self.member)
        other.kill()
        self.page.sees(other.name + " has been unreachable", "2 of 3 members")
        self.cluster.start(other)
        self.page.sees("3 of 3 members")
        self.page.misses("unreachable")

    def test_a_key_is_found_and_compared_by_keyboard(self):
        self.page.open(self.member, "keys")
        self.page.sees("/shop/")
        self.page.press("/", "MODE.js")
        self.page.sees("1 found")
        self.page.press(Keys.ARROW_DOWN, Keys.ENTER)
        self.page.sees("version 2", "by 127.0.0.1")
        self.assertEqual([self.page.count("del"), self.page.count("ins")], [1, 1])
        self.member.client.put(b"/shop/mode.json", b"{}")
        self.page.sees("version 3")
        self.page.press(Keys.ESCAPE)
        self.page.sees("/names/")

    def test_old_keys_and_locks_are_shown(self):
        self.page.open(self.member, "keys//old/kept")
        self.page.sees("value of kept")
        breadcrumb = self.page.browser.find_element("css selector", "h1 a")
        self.assertEqual(breadcrumb.value_of_css_property("text-decoration-line"), "underline")
        self.page.open(self.member, "keys//old/edited")
        self.page.sees("before the edit", "after the edit")
        self.page.open(self.member, "locks")
        self.page.sees("/old-lock")
        self.page.has_no_notice()

    def test_the_tree_is_walked_by_keyboard(self):
        self.page.open(self.member, "keys")
        self.page.sees("/names/", "/shop/")
        self.page.browser.execute_script("""
            [...document.querySelectorAll("[role=treeitem]")]
                .find((item) => item.innerText === "/names/").focus()""")
        self.page.press(Keys.ARROW_RIGHT)
        eventually("the folder is open", lambda: "\\xff\\x00" in self.page.text("[role=tree]"))
        self.page.press(Keys.ARROW_DOWN, Keys.ARROW_LEFT, Keys.ARROW_LEFT)
        self.page.misses("\\xff\\x00", "[role=tree]")

    def test_names_and_values_stay_text(self):
        self.page.open(self.member, "keys/" + HOSTILE.replace("<", "%3C"))
        self.page.sees("größe <img src=x onerror=document.title=1> \\u{202e}.txt",
                       "<script>document.title = 1</script>")
        self.assertEqual(self.page.count("main img, main script"), 0)
        self.assertNotEqual(self.page.browser.title, "1")
        self.page.open(self.member, "keys//names/%FF%00")
        self.page.sees("Binary value", "00 01 02 03")

    def test_of_many_keys_only_the_expanded_ones_are_read(self):
        with Rest(self.member) as rest:
            for start in range(0, MANY, 100):
                puts = [{"request_put": {"key": b64("/many/%05d" % i), "value": b64("v")}}
                        for i in range(start, start + 100)]
                self.assertEqual(rest.call("kv/txn", {"success": puts})[0], 200)
        self.page.open(self.member, "keys")
        self.page.sees("/many/")
        self.page.press("/", "%05d" % (MANY - 1))
        self.page.sees("1 found", "/many/%05d" % (MANY - 1))
        self.page.press(Keys.ESCAPE)
        self.page.open(self.member, "keys//many/00007")
        self.page.sees("Show more", "00199")
        self.assertLess(self.page.count("[role=treeitem]"), 300)

    def test_waiters_and_the_holder_of_a_lock_are_shown(self):
        ended = []
        for place in ("deploy", "waiter 1"):
            process = subprocess.Popen(kvctl.command(
                [self.member], "lock", "deploy", "--wait", "1h", "--", "sleep", "600"))
            ended.append(process)
            self.addCleanup(process.wait)
            self.addCleanup(process.terminate)
            self.page.open(self.member, "locks")
            self.page.sees("deploy", "pid %d" % process.pid, place)
        ended[0].terminate()
        self.page.misses("pid %d" % ended[0].pid)

    def test_releases_and_hosts(self):
        folder = os.path.join(self.cluster.folder, "conf")
        os.makedirs(folder, exist_ok=True)
        self.member.client.put(b"/app.hosts/web-1", b'{"wanted":"v0","state":"failed"}')
        for release, port in (("v0", 80), ("v1", 443)):
            with open(os.path.join(folder, "a.conf"), "w", encoding="ascii") as file:
                file.write("port = %d" % port)
            kvctl.must([self.member], "import", folder, "--prefix", "/app", "--release",
                       "--release-id", release, "--message", "port %d" % port)
        self.member.client.put(b"/app.hosts/web-1", json.dumps({
            "release": "v0", "wanted": "v1", "state": "refused",
            "why": "unknown directive <b>"}).encode())
        self.page.open(self.member, "releases")
        self.page.sees("port 443", "current v1", "refused v1", "unknown directive <b>")
        self.assertEqual(self.page.count("main .badge.good"), 0)
        self.page.open(self.member, "releases//app")
        self.page.sees("crashed on 1 host")
        self.page.open(self.member, "releases//app/releases/v1")
        self.page.sees("v1 compared with v0", "a.conf", "port = 80", "port = 443")

    def test_it_fits_a_phone_screen(self):
        browser.resize(self.page.browser, 360, 740)
        for view in ("", "keys", "keys//shop/mode.json", "locks", "releases", "users"):
            self.page.open(self.member, view)
            self.page.sees("is leader, 3/3")
            wide = self.page.browser.execute_script(
                "return document.documentElement.scrollWidth > innerWidth")
            self.assertFalse(wide, view)

    def test_an_unreachable_member_is_reported(self):
        other = next(one for one in self.cluster.followers() if one is not self.member)
        self.page.open(other)
        self.page.sees("3 of 3 members")
        other.kill()
        self.page.sees("This member has not responded", self.member.endpoint)
        self.cluster.start(other)
        self.page.misses("This member has not responded")


@long_only
class Compacted(Console):
    @classmethod
    def age(cls):
        cls.member.client.compact(cls.member.client.status().header.revision)


@long_only
class Restored(Console):
    @classmethod
    def age(cls):
        backup = os.path.join(cls.cluster.folder, "backup.db")
        kvctl.must([cls.member], "snapshot", "save", backup)
        for member in cls.cluster.members:
            member.kill()
            shutil.rmtree(member.data_dir)
            kvctl.must([member], "snapshot", "restore", backup, "--name", member.name,
                       "--data-dir", member.data_dir,
                       "--initial-advertise-peer-urls", member.peer_url,
                       "--initial-cluster", cls.cluster.initial_cluster())
        cls.cluster.start_and_wait()
        cls.member = cls.cluster.followers()[0]


class Health(unittest.TestCase):
    def setUp(self):
        self.page = self.enterContext(Page())

    def test_a_hanging_member_is_not_shown_as_healthy(self):
        metrics = "http://127.0.0.1:%d" % ports.take()
        with Cluster("console-hang", size=1, options={"--listen-metrics-urls": metrics}) as cluster:
            member = cluster.start_and_wait().members[0]
            for url, healthy in ((member.client_url, "Healthy"), (metrics, "member is ready")):
                self.page.browser.get(url + "/ui/")
                self.page.sees(healthy, "updated ")
                member.pause()
                self.page.sees("Health unknown", "This member has not responded")
                self.assertNotIn(healthy, self.page.text())
                self.assertRegex(self.page.text("#age"), r"updated ([89]|\d\d) s ago")
                member.resume()
                self.page.sees(healthy)
                self.page.misses("has not responded")

    def test_a_key_that_was_opened_during_a_hang_is_loaded_afterward(self):
        with Cluster("console-hang-key", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            member.client.put(b"/key", b"its value")
            self.page.open(member)
            self.page.sees("Healthy")
            member.pause()
            self.page.open(member, "keys//key")
            eventually("its requests have timed out",
                       lambda: re.search(r"updated (1[4-9]|[2-9]\d) s", self.page.text("#age")),
                       SECONDS, PAUSE)
            member.resume()
            self.page.sees("its value")

    def test_lists_that_could_not_be_read_are_not_shown_as_empty(self):
        with Cluster("console-hang-lists", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            member.client.put(b"/key", b"its value")
            self.page.open(member, "keys//key")
            self.page.sees("its value")
            member.pause()
            self.page.open(member)
            self.page.sees("Health unknown", "Loading ...")
            self.assertNotRegex(self.page.text(), "No events|No changes")
            self.page.open(member, "locks")
            self.page.misses("Health unknown")
            self.assertNotIn("No locks", self.page.text())
            member.resume()
            self.page.sees("No locks")

    def test_versions_that_are_compacted_while_they_are_listed_disappear(self):
        with Cluster("console-compaction", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            for i in range(5):
                member.client.put(b"/key", b"value %d" % i)
            self.page.open(member, "keys//key")
            self.page.sees("value 4")
            member.client.compact(member.client.put(b"/other", b""))
            self.page.browser.execute_script(
                "document.querySelector('.versions li:last-child button').click()")
            eventually("one version is left", lambda: self.page.count(".versions li") == 1)
            self.page.sees("value 4")
            self.page.has_no_notice()

    def test_the_certificates_and_backups_of_other_members_are_shown(self):
        with Cluster("console-vitals") as cluster:
            m1, m2, m3 = cluster.members
            pki, backups = (os.path.join(cluster.folder, name) for name in ("pki", "backups"))
            secure.cert("init", pki, "--members", "m2", "--days", "3")
            os.mkdir(backups)
            cluster.start(m1)
            m2.start(dict(cluster.options_of(m2), **{
                "--listen-client-urls": "%s,https://127.0.0.1:%d" % (m2.client_url, ports.take()),
                "--cert-file": pki + "/m2.crt", "--key-file": pki + "/m2.key"}))
            m3.start(dict(cluster.options_of(m3),
                          **{"--backup-dir": backups, "--backup-sync": "false"}))
            self.page.open(m1)
            self.page.sees("Needs immediate action", "A certificate of m2 expires in 2 d",
                           "Backups of m3: failing or overdue, last ", seconds=90)
            card = "[aria-label^=Disks]"
            self.assertRegex(self.page.text(card), r"m1\t[\d.]+ .iB\tnone\toff\nm2\t[\d.]+ .iB")
            m2.pause()
            self.page.sees("m2 has been unreachable", "m2\tnot reported")


# While window.fault is set, the responses with a key's history fail or are held back.
FAULTY = """
    const realFetch = fetch;
    window.fetch = async (url, options) => {
        const reply = await realFetch(url, options);
        if (!url.endsWith("history/changes")) {
            return reply;
        }
        const text = await reply.text();
        while (window.fault === "hold") {
            window.isHeld = true;
            await new Promise((resolve) => setTimeout(resolve, 100));
        }
        if (window.fault === "fail") {
            return new Response('{"message": "injected failure"}', {status: 503});
        }
        return new Response(text);
    };
"""


class FaultyReads(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster("console-reads", size=1))
        self.member = cluster.start_and_wait().members[0]
        self.member.client.put(b"/key", b"first value")
        self.page = self.enterContext(Page())
        self.page.inject(FAULTY)
        self.script = self.page.browser.execute_script

    def test_a_failure_is_shown_until_the_key_was_read_again(self):
        self.page.open(self.member, "keys//key")
        self.page.sees("first value")
        self.script("window.fault = 'fail'")
        self.member.client.put(b"/key", b"second value")
        self.page.sees("injected failure")
        self.member.client.put(b"/other", b"")
        self.page.sees("/other", "injected failure")
        self.script("window.fault = null")
        self.page.sees("second value")
        self.page.has_no_notice()

    def test_a_change_during_a_slow_first_read_is_not_missed(self):
        self.page.inject("window.fault = 'hold'")
        self.page.open(self.member, "keys//key")
        eventually("the key was read", lambda: self.script("return window.isHeld"), SECONDS, PAUSE)
        self.member.client.put(b"/key", b"second value")
        self.page.sees("Still reading")
        self.script("window.fault = null")
        self.page.sees("second value")
        self.page.has_no_notice()


# Counts the API requests, and stops the clock so that no periodic refresh is among them.
COUNTING = """
    window.calls = 0;
    const [realFetch, realTimeout, now] = [fetch, setTimeout, Date.now()];
    window.fetch = (...all) => { window.calls++; return realFetch(...all); };
    window.setTimeout = (work, ms) => ms >= 2000 ? 0 : realTimeout(work, ms);
    Date.now = () => now;
"""
SERVICES, RELEASES, HOSTS, FILES = 100, 200, 1000, 5000
BUDGET = 50
BIG = "/svc/web"  # sorts last


@long_only
class Fleet(unittest.TestCase):
    """At the sizes of a large installation, the console agrees with kvctl -w json."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("console-fleet", size=1)
        cls.addClassCleanup(cls.cluster.close)
        cls.member = cls.cluster.start_and_wait().members[0]
        for i in range(SERVICES - 1):
            cls.publish("small", "/svc/s%02d" % i, "v1", {"a": "1"})
        for i in range(RELEASES - 3):
            cls.publish("small", BIG, "v%d" % i, {"a": str(i)})
        files = {"f%04d" % i: "1" for i in range(FILES - 1)}
        cls.publish("large", BIG, "old", dict(files, secret="first-secret"))
        changed = {name: "2" for name in list(files)[-60:]}
        cls.publish("large", BIG, "live", dict(changed, secret="second-secret"))
        cls.publish("small", BIG, "staged", {"a": "staged"}, "--to", "none")

    @classmethod
    def publish(cls, directory, prefix, release, files, *more):
        directory = os.path.join(cls.cluster.folder, directory)
        os.makedirs(directory, exist_ok=True)
        for name, content in files.items():
            with open(os.path.join(directory, name), "w", encoding="ascii") as file:
                file.write(content)
            os.chmod(file.name, 0o600 if name == "secret" else 0o644)
        kvctl.must([cls.member], "import", directory, "--prefix", prefix, "--release-id", release,
                   *more)

    def setUp(self):
        self.page = self.enterContext(Page())
        self.page.inject(COUNTING)

    def report_hosts(self):
        """The last 50 hosts fail, 10 lag and 5 have no lease. Returns the lease of the others."""
        with Rest(self.member) as rest:
            lease = rest.call("lease/grant", {"TTL": 7 * 86400})[1]["ID"]
            puts = []
            for i in range(HOSTS):
                said = {"release": "live", "wanted": "live", "state": "runs"}
                if i >= HOSTS - 50:
                    said.update(release="old", state=("refused", "failed")[i % 2], why="bad port")
                elif 500 <= i < 510:
                    said.update(release="old", wanted="old")
                puts.append({"request_put": {
                    "key": b64("%s.hosts/h%04d" % (BIG, i)), "value": b64(json.dumps(said)),
                    "lease": "0" if 700 <= i < 705 else lease}})
            for start in range(0, HOSTS, 100):
                self.assertEqual(rest.call("kv/txn", {"success": puts[start:start + 100]})[0], 200)
        return lease

    def renew(self, lease):
        kvctl.must([self.member], "lease", "keep-alive", "--once", "%x" % int(lease))

    def kvctl(self, *args):
        return json.loads(kvctl.run([self.member], "release", *args, "-w", "json").stdout)

    def open(self, path, *texts, budget=BUDGET):
        self.page.open(self.member, path)
        self.page.sees(*texts)
        calls = self.page.browser.execute_script("return window.calls")
        self.assertLessEqual(calls, budget)

    def names(self, selector):
        return self.page.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map((one) => one.dataset.key)",
            selector)

    def click(self, label, near=""):
        self.page.browser.execute_script("""
            [...document.querySelectorAll("button")].find((one) => one.innerText === arguments[0]
                && one.parentNode.innerText.includes(arguments[1])).click()""", label, near)

    def show_all(self, what):
        pattern = r"Showing [\d,]+ of [\d,]+ " + what
        while footer := re.search(pattern, self.page.text()):
            self.click("Show more", footer.group())
            self.page.misses(footer.group())

    def test_the_summary_has_every_service_and_the_failing_one_first(self):
        self.report_hosts()
        self.open("releases", "/svc/s98", "1,000 hosts", "50 did not apply", "bad port",
                  budget=BUDGET + SERVICES)
        names = self.names("section[data-key]")
        self.assertEqual((len(names), names[0]), (SERVICES, BIG))
        self.assertNotIn("may be missing", self.page.text())
        self.member.client.put(b"/svc/s50.hosts/new", b'{"wanted":"v1","state":"failed"}')
        eventually("it moves up", lambda: self.names("section[data-key]")[0] == "/svc/s50", SECONDS)

    def test_releases_and_hosts_are_those_of_kvctl(self):
        lease = self.report_hosts()
        status = self.kvctl("status", BIG)
        failing = [one["name"] for one in status["hosts"] if one["state"] in ("refused", "failed")]
        self.renew(lease)
        self.open("releases/" + BIG, "50 did not apply", "Showing 10 of 200 releases",
                  "Showing 20 of 1,000 hosts", "Not checked whether 980 hosts still report")
        self.assertEqual(self.names(".hosts tbody tr"), failing[:20])
        self.renew(lease)
        self.click("Check all hosts")
        self.page.misses("Not checked")
        states = [one["state"] for one in status["hosts"]]
        self.page.sees("%d did not apply" % len(failing), "%d not reporting" % states.count("away"),
                       "%d not updated" % states.count("pending"),
                       "%d up to date" % states.count("runs"),
                       *("%d hosts" % one["hosts"] for one in status["releases"]))
        self.show_all("hosts")
        self.assertEqual(sorted(self.names(".hosts tbody tr")),
                         [one["name"] for one in status["hosts"]])
        self.show_all("releases")
        listed = sorted(self.kvctl("list", BIG)["releases"], key=lambda one: not one["current"])
        eventually("all releases are listed in order",
                   lambda: self.names(".releases tbody tr") == [one["id"] for one in listed],
                   SECONDS)
        self.assertEqual((len(listed), self.page.browser_errors()), (RELEASES, []))

    def test_the_difference_is_that_of_kvctl_and_secrets_are_masked(self):
        self.open("releases/%s/releases/live" % BIG, "61 files changed", "Showing 50 of 61 files")
        self.show_all("files")
        self.assertEqual(self.names("section[data-key]"),
                         [one["path"] for one in self.kvctl("diff", BIG)["differences"]])
        self.assertNotIn("-secret", self.page.text())
        self.click("Reveal")
        self.page.sees("first-secret", "second-secret")

    def test_a_private_file_is_masked_in_the_key_view(self):
        self.open("keys/%s/releases/live/secret" % BIG, "private file is hidden")
        self.assertNotIn("second-secret", self.page.text())
        self.click("Reveal")
        self.page.sees("second-secret")

    def test_locks_are_paged(self):
        with Rest(self.member) as rest:
            lease = rest.call("lease/grant", {"TTL": 3600})[1]["ID"]
            self.addCleanup(kvctl.must, [self.member], "lease", "revoke", "%x" % int(lease))
            for start in range(0, 1100, 100):
                puts = [{"request_put": {"key": b64("job%04d/%x" % (i, int(lease))),
                                         "lease": lease}}
                        for i in range(start, start + 100)]
                self.assertEqual(rest.call("kv/txn", {"success": puts})[0], 200)
        self.open("locks", "only the first 1,000 locks")
        self.click("Show more")
        self.page.sees("job1099")
        self.assertEqual((self.page.count(".lock"), self.page.count(".rest")), (1100, 0))

    def test_files_that_exceed_one_response_are_compared(self):
        self.addCleanup(kvctl.must, [self.member], "del", "--prefix", "/heavy/")
        self.publish("heavy", "/heavy", "v1", {"f%02d" % i: "x" * 1000000 for i in range(18)})
        self.publish("heavy", "/heavy", "v2", {"last": "added"})
        self.open("releases//heavy/releases/v2", "1 file changed", "added")
        kvctl.must([self.member], "del", "--prefix", "/heavy/releases/v1")
        self.page.sees("Release v1 does not exist or was deleted")


class Users(unittest.TestCase):
    def test_users_see_only_what_they_may_currently_read(self):
        with Cluster("console-users", size=1, options={"--bcrypt-cost": "4"}) as cluster, \
                Page() as page, Rest(cluster.start_and_wait().members[0]) as rest:
            member = cluster.members[0]
            for key in (b"/app/a", b"/secret/b"):
                member.client.put(key, b"value")
            permission = {"key": b64("/app/"), "range_end": b64("/app0")}
            for path, body in (
                    ("user/add", {"name": "root", "password": "r"}), ("role/add", {"name": "root"}),
                    ("user/grant", {"user": "root", "role": "root"}),
                    ("user/add", {"name": "alice", "password": "a"}),
                    ("role/add", {"name": "readers"}),
                    ("role/grant", {"name": "readers", "perm": permission}),
                    ("user/grant", {"user": "alice", "role": "readers"}), ("enable", {})):
                self.assertEqual(rest.call("auth/" + path, body)[0], 200, path)
            root = rest.call("auth/authenticate", {"name": "root", "password": "r"})[1]["token"]

            page.open(member, "keys")
            page.sees("Sign in")
            page.press("alice", "\t")
            page.press("wrong", "\n")
            page.sees("Invalid user name or password")
            page.press("a", "\n")
            page.sees("/app/", "alice")
            self.assertNotIn("/secret/", page.text())
            page.open(member, "keys//secret/b")
            page.sees("You do not have permission to read this")
            page.open(member, "keys//app/a")
            page.sees("value")

            rest.headers["Authorization"] = root
            taken = rest.call("auth/role/revoke", dict(permission, role="readers"))
            self.assertEqual(taken[0], 200)
            page.misses("value")
            page.sees("You do not have permission to read this key")

            new = {"name": "alice", "password": "another"}
            self.assertEqual(rest.call("auth/user/changepw", new)[0], 200)
            page.sees("Your session has expired", "Password")
            self.assertNotIn("/app/", page.text())

    def test_a_member_asks_for_a_password_despite_a_certificate(self):
        set_password, convert = map(str.split, re.findall(
            r"`((?:kvctl user passwd|openssl) .*?)`", MANUAL.read_text(encoding="utf-8")))
        with AppCluster("console-managed", size=1) as cluster:
            member, user = cluster.start_and_wait().members[0], cluster.app
            member.kvctl("put", "/app/mode", "fast")
            member.kvctl(*set_password[1:], "--interactive=false", stdin="secret\n")
            files = user.credentials()
            paths = {"CERT": files["cert"], "KEY": files["key"]}
            subprocess.run([paths.get(word, word) for word in convert] + ["-passout", "pass:"],
                           cwd=user.dir, check=True)
            browser.import_identity(user.dir, os.path.join(user.dir, "me.p12"), files["cacert"])
            with Page(home=user.dir) as page:
                page.open(member, "keys//app/mode")
                page.sees("Sign in")
                page.press("app", "\t")
                page.press("secret", "\n")
                page.sees("fast")


class ThroughKvctl(unittest.TestCase):
    def start(self, size):
        self.cluster = self.enterContext(AppCluster("console-kvctl", size=size)).start_and_wait()
        self.cluster.kvctl("put", "/app/mode", "fast")
        self.cluster.kvctl("put", "/secret/b", "hidden")
        self.user = limited_user(self.cluster, "alice")
        return self.enterContext(Page())

    def test_the_manual_opens_it_with_one_command(self):
        page = self.start(1)
        options = re.search(r"\$ kvctl console(.*)", MANUAL.read_text(encoding="utf-8"))[1].split()
        with LocalConsole(self.user.environment, *options, BROWSER="true",
                          HOME=self.user.dir) as console:
            console.call("auth/status")  # it serves once it has started the browser
            page.browser.get(next(pathlib.Path(self.user.dir).glob("*.html")).as_uri())
            page.sees("is leader", "/app/mode", "alice")
            self.assertNotRegex(page.text(), "/secret/|Sign|denied")
            self.assertNotIn(console.secret, page.browser.current_url)
            self.assertEqual(page.browser.get_cookies(), [])
            page.open(console, "keys//app/mode")
            page.browser.refresh()
            page.sees("fast")
            self.cluster.kvctl("put", "/app/mode", "careful")
            page.sees("careful")
            self.assertEqual(page.browser_errors(), [])

            self.cluster.kvctl("user", "revoke-role", "alice", "alice")
            page.sees("You do not have permission to read this key")
            self.cluster.kvctl("user", "grant-role", "alice", "alice")
            page.sees("careful")
            self.cluster.kvctl("cert", "revoke", "alice")
            page.misses("careful")
            page.sees("kvctl login")

    def test_a_tunnel_works_and_each_start_needs_its_own_url(self):
        page, port = self.start(1), ports.take()
        tunnel = Relay(port)
        self.addCleanup(tunnel.close)
        base = "http://localhost:%d/ui/" % tunnel.port
        for is_first in (True, False):
            with LocalConsole(self.user.environment, "--port", str(port)) as console:
                if is_first:
                    page.browser.get(base)
                page.sees("Open the complete URL")
                page.browser.get(base + "#secret=" + console.secret)
                page.misses("Open the complete URL")
                page.sees("/app/mode")
            page.sees("kvctl console has not responded", "Health unknown")

    def test_it_outlasts_a_hang_and_the_loss_of_the_quorum(self):
        page = self.start(3)
        with LocalConsole(self.user.environment) as console:
            page.browser.get(console.url)
            page.sees("3 of 3 members")
            first, second, last = sorted(
                self.cluster.members, key=lambda one: "This member, " + one.name not in page.text())
            first.pause()
            page.sees("2 of 3 members")
            first.kill()
            second.kill()
            page.sees("1 of 3 members", "no leader")
            page.browser.refresh()
            page.sees("1 of 3 members", "no leader", "alice", "cannot be read without a leader")
            last.kill()
            page.sees("Health unknown")
            self.cluster.start_and_wait()
            self.cluster.kvctl("put", "/app/after", "1")
            page.sees("3 of 3 members", "/app/mode", "/app/after")
            page.has_no_notice()


if __name__ == "__main__":
    report.main()
