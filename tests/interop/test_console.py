#!/usr/bin/python3
"""The console in a real browser, used as people do: with eyes and keyboard."""

import json
import os
import subprocess
import unittest

import etcdctl  # noqa: F401  (makes the cluster library importable)
import browser
from browser import Keys
import kvctl
import report
from cluster import Cluster, eventually
from rest import Rest, b64

HOSTILE = "/names/größe <img src=x onerror=document.title=1> \u202e.txt"
MANY = 12000
SECONDS = 30
# What the console itself asks for, or the browser says when a member is gone.
HARMLESS = ("net::ERR_CONNECTION_REFUSED", "net::ERR_CONNECTION_RESET", "net::ERR_INCOMPLETE",
            "net::ERR_EMPTY_RESPONSE")

fetches = unittest.skipUnless(os.environ.get("LONG"), "for make interop: fetches a browser")


class Page:
    """What a person sees of the console, and does with it."""

    def __init__(self, **size):
        self.browser = browser.start(**size)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.browser.quit()

    def open(self, member, path=""):
        self.browser.get("%s/ui/#/%s" % (member.client_url, path))

    def text(self, of="body"):
        return self.browser.execute_script(
            "return document.querySelector(arguments[0]).innerText", of)

    def sees(self, *texts, seconds=SECONDS):
        def all_there():
            text = self.text()
            return all(one in text for one in texts)

        try:
            eventually("the page shows %s" % (texts,), all_there, seconds)
        except AssertionError as error:
            raise AssertionError("%s; it shows: %s" % (error, self.text())) from None

    def misses(self, text, of="body"):
        eventually("%s is gone from %s" % (text, of), lambda: text not in self.text(of), SECONDS)

    def press(self, *keys):
        """To where the focus is."""
        for key in keys:
            self.browser.switch_to.active_element.send_keys(key)

    def count(self, selector):
        return self.browser.execute_script(
            "return document.querySelectorAll(arguments[0]).length", selector)

    def complaints(self):
        told = [entry["message"] for entry in self.browser.get_log("browser")
                if entry["level"] == "SEVERE"]
        return [text for text in told if not any(one in text for one in HARMLESS)]


@fetches
class Console(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        browser.fetch()
        cls.cluster = Cluster("console-browser", options={"--bcrypt-cost": "4"})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        cls.member = cls.cluster.followers()[0]
        client = cls.member.client
        for mode in (b"open", b"closed"):
            client.put(b"/shop/mode.json", b'{\n "mode": "%s",\n "limit": 10\n}' % mode)
        client.put(HOSTILE.encode(), b"<script>document.title = 1</script>")
        client.put(b"/names/\xff\x00", bytes(range(256)))

    def setUp(self):
        self.page = Page()
        self.addCleanup(self.page.browser.quit)
        self.addCleanup(lambda: self.assertEqual(self.page.complaints(), []))

    def test_one_look_tells_who_leads_and_who_is_missing(self):
        leader = self.cluster.leader()
        self.page.open(self.member)
        self.page.sees(leader.name + " is leader", "3 of 3 members", "/shop/mode.json")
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

    def test_of_many_keys_only_what_is_open_is_read(self):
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

    def test_who_holds_a_lock_and_who_waits(self):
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
        for release, port in (("v0", 80), ("v1", 443)):
            with open(os.path.join(folder, "a.conf"), "w", encoding="ascii") as file:
                file.write("port = %d" % port)
            kvctl.must([self.member], "import", folder, "--prefix", "/app", "--release",
                       "--release-id", release, "--message", "port %d" % port)
        self.member.client.put(b"/app.hosts/web-1", json.dumps({
            "release": "v0", "wanted": "v1", "state": "refused",
            "why": "unknown directive <b>"}).encode())
        self.page.open(self.member, "releases")
        self.page.sees("port 443", "live", "refused v1", "unknown directive <b>")
        self.page.open(self.member, "releases//app/releases/v1")
        self.page.sees("v1 compared with v0", "a.conf", "port = 80", "port = 443")

    def test_it_fits_a_telephone(self):
        browser.resize(self.page.browser, 360, 740)
        for view in ("", "keys", "keys//shop/mode.json", "locks", "releases"):
            self.page.open(self.member, view)
            self.page.sees("is leader, 3/3")
            wide = self.page.browser.execute_script(
                "return document.documentElement.scrollWidth > innerWidth")
            self.assertFalse(wide, view)

    def test_a_member_that_goes_away_is_told(self):
        other = next(one for one in self.cluster.followers() if one is not self.member)
        self.page.open(other)
        self.page.sees("3 of 3 members")
        other.kill()
        self.page.sees("This member has not responded", self.member.endpoint)
        self.cluster.start(other)
        self.page.misses("This member has not responded")


@fetches
class Users(unittest.TestCase):
    def test_each_sees_what_he_may_read_and_as_long_as_that(self):
        browser.fetch()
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


if __name__ == "__main__":
    report.main()
