#!/usr/bin/env tests/tools/python
"""Showing and editing configuration in a real browser, with real keystrokes and clicks."""

import json
import subprocess
import types
import unittest

from tests.harness import report
from tests.harness.app_cluster import AppCluster
from tests.harness.cli_relay import Relay
from tests.harness.client import op_put
from tests.harness.cluster import eventually
from tests.harness.kvctl import KVCTL
from tests.harness.local_console import LocalConsole, limited_user, publish
from tests.interop.browser import Keys
from tests.interop.console_page import Page, long_only

STAGE = 2
NEEDS = ["servers", "browser"]

END = Keys.CONTROL + Keys.END
COMPARE = "Compare with the current value"


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(AppCluster("console-" + cls.__name__, size=1))
        cls.member = cls.cluster.start_and_wait().members[0]
        cls.client = cls.member.client
        cls.alice = limited_user(cls.cluster, "alice")
        cls.console = cls.enterClassContext(LocalConsole(cls.alice.environment, "--edit"))
        cls.page = cls.enterClassContext(Page())

    def setUp(self):
        """The Overview discards the previous view, at a fraction of the cost of a reload."""
        if self.page.browser.current_url.startswith(self.console.client_url + "/"):
            self.open("", "1 of 1 member")
        else:
            self.connect(self.console)

    def tearDown(self):
        errors = [one for one in self.page.browser_errors() if "Failed to load resource" not in one]
        self.page.browser.execute_script("document.querySelector('dialog')?.close()")
        self.assertEqual(errors, [])

    def connect(self, console):
        self.console = console
        self.page.browser.get("about:blank")
        self.page.browser.get(console.client_url + "/ui/#secret=" + console.secret)
        self.page.sees("is leader")

    def open(self, path, *texts):
        self.page.open(self.console, path)
        self.page.sees(*texts)

    def stored(self, key):
        return next((kv.value for kv in self.client.range(key.encode()).kvs), None)

    def lease(self):
        return self.alice.kvctl("lease", "grant", "3600").stdout.split()[1]


class Editing(Case):
    def edit(self, key, value, *keys):
        self.client.put(key.encode(), value)
        self.open("keys/" + key, key)
        self.page.click("Edit")
        self.page.await_focus("textarea")
        self.page.press(*keys)

    def save(self, key, expected):
        self.page.click("Review", "Save")
        self.page.sees("Saved " + key)
        self.assertEqual(self.stored(key), expected)

    def test_slashes_and_line_endings_are_kept(self):
        for n, (old, typed, new) in enumerate((
                (b"", "http://x/y", b"http://x/y"), (b"a\n", "b\n", b"a\nb\n"),
                (b"a\r\nb", "\nc", b"a\r\nb\r\nc"), (b"a\r\nb\nc\rd", "e", b"a\r\nb\nc\rde"),
                ("\ufeff\t😀\u2028".encode(), "ö", "\ufeff\t😀\u2028ö".encode()),
                (b"a", Keys.BACKSPACE, b""))):
            self.edit("/app/text%d" % n, old, END, typed)
            self.save("/app/text%d" % n, new)

    def test_enter_keeps_the_indentation_of_existing_text(self):
        for key, old, keys, new in (
                ("/app/i.yaml", b"a:\n  b: 1", [Keys.ARROW_DOWN, "\n"], b"a:\n\n  b: 1"),
                ("/app/i.json", b"[\n    1]", [Keys.ARROW_DOWN, "\n"], b"[\n\n    1]"),
                ("/app/i.mk", b"a:\r\n\tb", [END, "\nc"], b"a:\r\n\tb\r\n\tc")):
            with self.subTest(key):
                self.edit(key, old, *keys)
                self.save(key, new)

    @long_only
    def test_changes_at_the_end_of_large_values_are_shown(self):
        for key, value in (("/app/line", b"x," * 500000), ("/app/lines", b"some text\n" * 100000)):
            self.edit(key, value, END, "!")
            self.page.click("Review")
            self.page.await_focus(".review")
            self.assertEqual(self.page.text("dialog ins")[-1], "!")
            self.assertLess(self.page.count("dialog tr"), 10)
            self.page.click("Save")
            eventually("it is stored", lambda: self.stored(key) == value + b"!")
            self.page.sees("version 2")

    def test_a_carriage_return_differs_from_its_escape(self):
        self.edit("/app/cr", b"a\r", END, Keys.BACKSPACE, "\\r")
        self.page.click("Review")
        self.page.await_focus(".review")
        counts = [self.page.count(one) for one in ("del .escape", "ins b", "ins .escape")]
        self.assertEqual(counts, [1, 1, 0])

    def test_the_draft_survives_escape_and_a_change_of_roles(self):
        self.edit("/app/draft", b"old", END, " new", Keys.ESCAPE, Keys.ESCAPE, Keys.ESCAPE)
        self.cluster.kvctl("user", "revoke-role", "alice", "alice")
        self.page.sees("You do not have permission to read this key")
        self.page.click("Review")
        self.page.sees("Not saved: you need permission")
        self.cluster.kvctl("user", "grant-role", "alice", "alice")
        self.save("/app/draft", b"old new")

    def test_a_conflict_needs_a_new_review(self):
        self.edit("/app/both", b"old", END, " mine")
        self.page.click("Review")
        self.page.await_focus(".review")
        self.client.put(b"/app/both", b"theirs")
        self.page.sees("version 2")  # the watch event has arrived
        self.page.click("Save")
        self.page.sees("Conflict:")
        self.page.click(COMPARE)
        self.page.sees("Overwrite")
        self.assertEqual(self.page.text("dialog del"), "theirs")
        self.assertEqual(self.stored("/app/both"), b"theirs")
        self.page.click("Overwrite")
        self.page.sees("Saved /app/both")
        self.assertEqual(self.stored("/app/both"), b"old mine")

    def test_json_is_validated_and_formatted_without_rounding(self):
        self.edit("/app/a.json", b'{"2":9007199254740993,"1":1.0}', END, ",")
        self.page.click("Review")
        self.page.sees("Not saved: /app/a.json: line 1: invalid JSON")
        self.page.press(Keys.BACKSPACE)
        self.page.click("Format")
        self.save("/app/a.json", b'{\n  "2": 9007199254740993,\n  "1": 1.0\n}')

    def test_a_binary_value_is_deleted_and_restored_but_not_edited(self):
        self.client.put(b"/app/binary", b"\xff\0")
        self.open("keys//app/binary", "Binary value", "Delete")
        self.assertNotIn("Edit", self.page.text("main"))
        self.page.click("Delete", "Delete")
        self.page.sees("The key was deleted")
        self.assertIsNone(self.stored("/app/binary"))
        self.page.browser.find_element("css selector", ".versions li:last-child button").click()
        self.page.click("Restore this version", "Save")
        self.page.sees("Saved /app/binary")
        self.assertEqual(self.stored("/app/binary"), b"\xff\0")

    def test_a_key_with_html_is_created_and_deleted_by_keyboard_alone(self):
        html = "<img src=x onerror=document.title=1>"
        self.client.put(b"/app/any", b"")
        self.connect(self.console)  # resets the focus
        self.page.tab_and_enter("Keys", "/app/")
        self.page.misses("All keys")
        self.page.tab_and_enter("New key")
        self.page.await_focus("dialog:has(textarea) input")
        self.page.press(html, "\t", html)
        self.page.tab_and_enter("Review")
        self.page.await_focus(".review")
        self.page.press(Keys.ENTER)  # a repeated key does not save
        self.assertEqual(self.page.count("dialog img"), 0)
        self.page.tab_and_enter("Save")
        self.page.sees("by alice")
        self.assertEqual(self.stored("/app/" + html), html.encode())
        self.assertEqual(self.page.count("main img, .toast img"), 0)
        self.page.tab_and_enter("Delete")
        self.page.await_focus(".review")
        self.page.tab_and_enter("Delete")
        self.page.sees("The key was deleted")

    def test_a_lost_response_is_unknown_although_the_browser_resends(self):
        tunnel = Relay(types.SimpleNamespace(client_port=self.console.port))
        self.addCleanup(tunnel.close)
        self.connect(types.SimpleNamespace(client_url="http://" + tunnel.endpoint,
                                           secret=self.console.secret))
        self.edit("/app/lost", b"old", END, " new")
        tunnel.last_request = b'"attempt"'
        self.page.click("Review", "Save")
        eventually("it is stored", lambda: self.stored("/app/lost") == b"old new")
        tunnel.reset()
        self.page.sees("It is unknown whether the change was saved")
        self.page.click(COMPARE)
        self.page.sees("already has this value")

    def test_no_button_is_offered_for_what_cannot_be_written(self):
        self.alice.kvctl("put", "/app/leased", "v", "--lease", self.lease())
        publish(self.alice, "/app/web", "r1", {"a": "1"})
        self.client.put(b"/motd", b"welcome")
        self.cluster.kvctl("role", "grant-permission", "alice", "read", "/motd")
        for key, text in (("/app/leased", "has a lease"), ("/app/web/current", "release switch"),
                          ("/motd", "welcome")):
            self.open("keys/" + key, text)
            self.assertEqual(self.page.count(".heading button"), 0, key)
        self.client.put(b"/app/leased", b"permanent")
        self.open("keys//app/leased", "permanent", "Delete")
        self.page.browser.find_element("css selector", ".versions li:last-child button").click()
        self.page.misses("permanent")
        self.assertEqual(self.page.count(".heading button"), 0)
        self.connect(self.enterContext(LocalConsole(self.alice.environment)))
        for path, text in (("/app/leased", "permanent"), ("/app/", "Show values")):
            self.open("keys/" + path, text)
            self.assertEqual(self.page.count(".heading button"), 0, path)


class Showing(Case):
    def run_command(self, selector, before="", after=""):
        subprocess.run(["bash", "-c", before + self.page.text(selector) + after], check=True,
                       env=self.alice.environment, stdin=subprocess.DEVNULL, timeout=60)

    def test_values_are_shown_on_request_but_not_private_files(self):
        publish(self.alice, "/app/t/web", "r1", {"a.json": '{"port":8443}', "secret": "hunter2"})
        self.open("keys//app/t/", "releases/r1/secret")
        self.assertIn("alice", self.page.text(".cells"))
        self.assertNotIn('"port"', self.page.text())
        self.page.click("Show values")
        self.page.sees('{"port":8443}', "masked")
        self.assertNotIn("hunter2", self.page.text())
        self.open("keys//app/t/web/releases/r1/a.json")
        self.page.click("Show formatted")
        self.page.sees('"port": 8443')
        self.assertEqual(self.page.text(".value .cm-number"), "8443")

    def test_a_directory_that_is_also_a_key_shows_both_and_its_changes(self):
        self.client.put(b"/app/dir/", b"its own value")
        self.client.put(b"/app/dir/child", b"")
        self.open("keys//app/dir/", "its own value", "2 keys")
        self.client.delete(b"/app/dir/child")
        self.page.sees("1 key")
        self.page.click("Recent changes")
        self.page.sees("2 changes")

    @long_only
    def test_a_directory_with_100000_keys_is_paged(self):
        self.page.browser.get("about:blank")
        for start in range(0, 100000, 125):
            self.client.txn(success=[op_put(b"/many/k%06d" % i, b"value %d" % i)
                                     for i in range(start, start + 125)], timeout=30)
        self.connect(self.enterContext(LocalConsole(self.cluster.app.environment)))
        self.open("keys//many/", "Page 1 of 1,000")
        self.page.click("Show values", "Next")
        self.page.sees("Page 2 of 1,000", "value 100", "value 199")
        self.assertEqual(self.page.count(".cells tbody tr"), 100)
        self.page.click("Previous")
        self.page.sees("Page 1 of", "value 99")

    def test_a_release_shows_all_files_and_commands_that_work(self):
        prefix, files = "/app/it's $x", {"-a b": "first", "same": "kept text", "secret": "hunter2"}
        publish(self.alice, prefix, "r1", files)
        publish(self.alice, prefix, "r2", {**files, "-a b": "second"})
        self.open("releases/%s/releases/r2" % prefix, "1 file changed")
        self.page.click("All files (3)", "Copy")
        self.page.sees("kept text", "private file is hidden")
        self.assertNotIn("hunter2", self.page.text())
        self.run_command("main > .command code")
        self.page.sees("Activate")
        self.assertEqual(self.stored(prefix + "/current").decode(), prefix + "/releases/r1/")
        self.open("releases/%s/releases/r1" % prefix, "Roll back from r1")
        self.run_command(".card .command code", before="VISUAL='sed -i s/first/third/' ")
        self.assertEqual(self.stored(self.stored(prefix + "/current").decode() + "-a b"), b"third")

    def test_a_lock_is_folded_away_and_its_command_releases_it(self):
        for command in (["lock", "/app/a 'job'"], ["elect", "/app/a 'job'", "me"]):
            holder = self.enterContext(
                subprocess.Popen([KVCTL, *command], env=self.alice.environment))
            self.addCleanup(holder.terminate)
            self.open("locks//app/a 'job'", "kvctl lock release")
            self.run_command(".command code", after=" --yes")
            self.page.sees("The lock is not held")
        self.open("", "Show host reports and lock entries")
        self.assertNotIn("'job'", self.page.text())

    def test_the_overview_shows_a_failed_canary(self):
        publish(self.alice, "/app/svc", "r1", {"a": "1"})
        publish(self.alice, "/app/svc", "r2", {"a": "2"}, "--to", "web-1")
        self.alice.kvctl("put", "/app/svc.hosts/web-1", "--lease", self.lease(), json.dumps(
            {"release": "r1", "wanted": "r2", "state": "refused", "why": "bad port"}))
        self.page.sees("The rollout of /app/svc is failing on web-1 (bad port)")
        self.assertNotIn("Healthy", self.page.text())
        self.alice.kvctl("release", "rollback", "/app/svc", "r2")
        self.page.misses("is failing on")

    def test_the_header_names_the_user_the_cluster_and_the_mode(self):
        start = "user alice context alice at %s " % self.member.client_url
        self.page.sees(start + "editing")
        self.connect(self.enterContext(LocalConsole(self.alice.environment)))
        self.page.sees(start + "read-only; to edit: kvctl console --edit")

    def test_only_root_sees_users(self):
        self.open("users", "Only users with the root role")
        self.assertNotIn("Users", self.page.text("nav"))
        self.connect(self.enterContext(LocalConsole(self.member.environment)))
        self.page.tab_and_enter("Users")
        self.page.sees("alice", "read and write prefix /app/", "all keys")

    def test_the_history_names_its_compaction(self):
        self.client.put(b"/app/gone", b"v")
        self.client.delete(b"/app/gone")
        revision = [self.client.put(b"/app/old", value) for value in (b"1", b"2")][-1]
        self.client.compact(revision)
        for key in ("/app/old", "/app/gone"):
            self.open("keys/" + key, key, "History before revision %d was compacted" % revision)


class Recovery(Case):
    def test_at_accepts_the_offered_times_in_any_time_zone(self):
        self.client.put(b"/app/probe", b"v")
        for zone in ("America/St_Johns", "Asia/Kathmandu"):
            self.page.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": zone})
            self.connect(self.console)
            self.page.sees("Restorable:", seconds=90)
            for selector in (".moment", ".moment:last-child"):
                self.alice.kvctl("get", "/app/probe", "--at", self.page.text(selector))


if __name__ == "__main__":
    report.main()
