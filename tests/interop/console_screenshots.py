#!/usr/bin/env tests/tools/python
"""Takes docs/console.png from a new cluster with sample data. Run make first.

With a directory as the argument, it saves every view there instead: light and dark, wide and
narrow."""

import contextlib
import itertools
import pathlib
import subprocess
import sys

from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import eventually
from tests.harness.kvctl import KVCTL
from tests.harness.local_console import LocalConsole, limited_user, publish
from tests.interop import browser
from tests.interop.browser import Keys
from tests.interop.console_page import Page

CHECKOUT = """currency: "EUR"
payment:
  provider: "pay.example.com"
  timeout_ms: %d
  retries: %d
guest_orders: true
"""
SETTINGS = {"db/host": "db1.example.com", "db/pool-size": "40", "log-level": "info",
            "flags.json": '{"new_search":true,"dark_mode":false,"beta_percent":25}',
            "limits.toml": '[api]\nrate = 500\nscope = "user"\n'}
KEY = "/app/shop/checkout.yaml"


def populate(stack, cluster):
    alice, bob = (limited_user(cluster, name) for name in ("alice", "bob"))
    cluster.kvctl("user", "grant-role", "alice", "root")
    cluster.kvctl("role", "grant-permission", "bob", "read", "/shared/", "--prefix")

    def background(*arguments):
        process = stack.enter_context(subprocess.Popen(
            [KVCTL, *arguments], env=bob.environment, cwd=bob.dir, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL))
        stack.callback(process.terminate)

    files = {"server.ini": "[server]\nport = 443\nworkers = 8\n", "secret": "sample",
             "routes.json": '{"/":"shop","/api":"api"}'}
    publish(alice, "/app/web", "v41", files, "--message", "Serve the API")
    for host in ("web-1", "web-2"):
        background("reload", "--prefix", "/app/web", "--into", host, "--name", host, "--check",
                   'grep -q "^port" "$KVD_RELOAD_DIR/server.ini"', "--each", "--", "true")
        background("lock", "/app/deploy", "--wait", "1h", "--", "sleep", "3600")
        eventually(host + " has the release", pathlib.Path(bob.dir, host, "secret").exists)
    files["server.ini"] = "[server]\nprot = 443\nworkers = 16\n"
    publish(bob, "/app/web", "v42", files, "--to", "web-1", "--message", "Add workers")
    for name, value in SETTINGS.items():
        bob.kvctl("put", "/app/shop/" + name, value)
    for user, numbers in ((alice, (2000, 1)), (alice, (2000, 2)), (bob, (3500, 2))):
        user.kvctl("put", KEY, CHECKOUT % numbers)
    user = cluster.new_user()
    user.kvctl("login", cluster.invite("--user", "alice"), "--name", "staging")
    return user


def visit_views(page, console):
    """Yields the name of each view while it is shown."""
    for name, path, button, text in (
            ("overview", "", None, "is failing"),
            ("folder", "keys//app/shop/", "Show values", "db1.example.com"),
            ("locks", "locks", None, "waiter 1"),
            ("releases", "releases", None, "refused v42"),
            ("service", "releases//app/web", None, "Roll back"),
            ("changes", "releases//app/web/releases/v42", None, "1 file changed"),
            ("files", "releases//app/web/releases/v42", "All files (3)", "Reveal"),
            ("users", "users", None, "/shared/"),
            ("key", "keys/" + KEY, None, "3500")):
        page.open(console, path)
        if button:
            page.click(button)
        page.sees(text)
        yield name
    page.click("Edit")
    page.await_focus("textarea")
    page.press(Keys.CONTROL + Keys.END, "gift_cards: false\n")
    yield "editor"
    page.click("Review")
    page.sees("After your change")
    yield "review"
    page.click("Back")
    page.await_focus("textarea")
    page.press("[")
    page.click("Review")
    page.sees("invalid YAML")
    yield "refusal"


def main():
    browser.fetch()
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(AppCluster("console-screenshots")).start_and_wait()
        console = stack.enter_context(LocalConsole(populate(stack, cluster).environment, "--edit"))
        page = stack.enter_context(Page(width=1280, height=535))
        page.browser.get(console.url)
        if len(sys.argv) == 1:
            page.open(console, "keys/" + KEY)
            page.sees("3500", "Delete", "log-level")
            eventually("the value has colors", lambda: page.count(".cm-number"))
            pathlib.Path(browser.ROOT, "docs/console.png").write_bytes(
                page.browser.get_screenshot_as_png())
            return
        for name in visit_views(page, console):
            for width, scheme in itertools.product((390, 1280), ("dark", "light")):
                browser.resize(page.browser, width, 800)
                page.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {
                    "features": [{"name": "prefers-color-scheme", "value": scheme}]})
                pathlib.Path(sys.argv[1], "%s-%d-%s.png" % (name, width, scheme)).write_bytes(
                    page.browser.get_screenshot_as_png())


if __name__ == "__main__":
    main()
