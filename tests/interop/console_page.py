"""The console's page in a browser."""

import os
import unittest

from tests.harness.cluster import eventually
from tests.interop import browser

SECONDS = 60
PAUSE = 0.15  # between two looks at the page, each of which occupies four processes
# Errors from the console's own requests, or from an unreachable member.
HARMLESS = ("net::ERR_CONNECTION_REFUSED", "net::ERR_CONNECTION_RESET", "net::ERR_INCOMPLETE",
            "net::ERR_EMPTY_RESPONSE", "net::ERR_SOCKET_NOT_CONNECTED")

long_only = unittest.skipUnless(os.environ.get("LONG"), "for make interop: takes much CPU time")


class Page:
    """The visible content of the console, and user actions on it."""

    def __init__(self, width=1300, height=900, home=None):
        """Opens a tab. Only one page of the shared browser can be in use at a time."""
        self.has_own_browser = home is not None
        self.browser = browser.start(home=home) if home else browser.shared()
        self.browser.get_log("browser")  # discards the errors of earlier tabs
        self.browser.switch_to.new_window("tab")
        browser.resize(self.browser, width, height)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.has_own_browser:
            self.browser.quit()
        else:
            self.browser.close()
            self.browser.switch_to.window(self.browser.window_handles[0])

    def inject(self, script):
        """Runs the script before each document that is loaded later."""
        self.browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": script})

    def open(self, member, path=""):
        self.browser.get("%s/ui/#/%s" % (member.client_url, path))

    def text(self, of="body"):
        return self.browser.execute_script(
            "return document.querySelector(arguments[0]).innerText", of)

    def sees(self, *texts, seconds=SECONDS):
        def has_all():
            text = self.text()
            return all(one in text for one in texts)

        try:
            eventually("the page shows %s" % (texts,), has_all, seconds, PAUSE)
        except AssertionError as error:
            raise AssertionError("%s; it shows: %s" % (error, self.text())) from None

    def misses(self, text, of="body"):
        eventually("%s is gone from %s" % (text, of), lambda: text not in self.text(of), SECONDS,
                   PAUSE)

    def has_no_notice(self):
        """On a busy machine, the page may report a slow read for a while."""
        eventually("no notice is shown", lambda: self.text("#notice") == "", SECONDS, PAUSE)

    def press(self, *keys):
        """Sends keys to the focused element."""
        for key in keys:
            self.browser.switch_to.active_element.send_keys(key)

    def click(self, *labels):
        """Clicks each button with the mouse once it is enabled. An open dialog hides the others."""
        def find(label):
            return self.browser.execute_script("""
                const scope = document.querySelector("dialog[open]") ?? document;
                return [...scope.querySelectorAll("button:enabled")]
                    .find((one) => one.innerText === arguments[0])""", label)

        for label in labels:
            self.sees(label)
            eventually("the button %s is enabled" % label, lambda: find(label), SECONDS)
            find(label).click()

    def tab_and_enter(self, *labels):
        """Reaches each element with the Tab key, and presses Enter."""
        def tab_reaches(label):
            self.press("\t")
            return self.browser.execute_script("return document.activeElement.innerText") == label

        for label in labels:
            eventually("Tab reaches " + label, lambda: tab_reaches(label), SECONDS)
            self.press(browser.Keys.ENTER)

    def await_focus(self, selector):
        eventually(selector + " has the focus", lambda: self.browser.execute_script(
            "return document.activeElement.matches(arguments[0])", selector), SECONDS)

    def count(self, selector):
        return self.browser.execute_script(
            "return document.querySelectorAll(arguments[0]).length", selector)

    def browser_errors(self):
        told = [entry["message"] for entry in self.browser.get_log("browser")
                if entry["level"] == "SEVERE"]
        return [text for text in told if not any(one in text for one in HARMLESS)]
