"""Debian's Chromium in headless mode, for the console tests."""

import atexit
import functools
import os
import shutil
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# The browser must contact only the members.
FLAGS = ("--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
         "--disable-background-networking", "--disable-component-update", "--disable-sync")
# These parts of the browser only cost CPU time.
FLAGS += ("--disable-software-rasterizer", "--disable-extensions", "--disable-smooth-scrolling",
          "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,"
          "BackForwardCache,RenderDocument,InitialWebUI,SpareRendererForSitePerProcess")


class Keys:
    """Key codes of the WebDriver protocol."""
    BACKSPACE = "\ue003"
    CONTROL = "\ue009"
    END = "\ue010"
    ESCAPE = "\ue00c"
    ENTER = "\ue007"
    ARROW_LEFT = "\ue012"
    ARROW_UP = "\ue013"
    ARROW_RIGHT = "\ue014"
    ARROW_DOWN = "\ue015"


@functools.cache
def fetch():
    """Installs the browser if it is missing."""
    subprocess.run([os.path.join(ROOT, "deploy/deps"), "browser"], check=True)


def import_identity(home, p12_file, ca_file):
    """Does what a user does in the browser's certificate manager."""
    directory = os.path.join(home, ".pki", "nssdb")
    os.makedirs(directory)
    for command in (["certutil", "-N", "--empty-password"], ["pk12util", "-W", "", "-i", p12_file],
                    ["certutil", "-A", "-n", "kvd", "-t", "C,,", "-i", ca_file]):
        subprocess.run([*command, "-d", "sql:" + directory], check=True, capture_output=True)


def start(width=1300, height=900, home=None):
    """With a home directory, the browser presents the certificate that was imported there."""
    fetch()
    from selenium import webdriver  # pylint: disable=import-outside-toplevel
    from selenium.webdriver.chrome.service import Service

    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    for flag in FLAGS + (("--no-sandbox",) if os.geteuid() == 0 else ()):
        options.add_argument(flag)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    if home:
        options.add_experimental_option("prefs", {
            "profile.content_settings.exceptions.auto_select_certificate":
            {"*,*": {"setting": {"filters": [{}]}}}})
    service = Service(shutil.which("chromedriver"), env=home and dict(os.environ, HOME=home))
    browser = webdriver.Chrome(service=service, options=options)
    resize(browser, width, height)
    return browser


@functools.cache
def shared():
    """One browser for the whole process, because a start costs more than most tests."""
    browser = start()
    atexit.register(browser.quit)
    return browser


def resize(browser, width, height):
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
        "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
