#!/usr/bin/env tests/tools/python
"""Checks the site that make site builds: its links, its rendering and its search.

LONG=1 also uses the search box in Chromium. SITE selects a site that was built elsewhere.
"""

import functools
import json
import os
import pathlib
import re
import subprocess
import unittest

from tests.harness import ROOT, report
from tests.harness.cluster import eventually
from tests.interop import browser

STAGE = 2
NEEDS = ["site"]

SITE = pathlib.Path(os.environ.get("SITE") or os.path.join(ROOT, "build/site"))
HERE = pathlib.Path(__file__).parent


@functools.cache
def pages():
    return {path.resolve(): path.read_text("utf-8") for path in SITE.rglob("*.html")
            if path.name != "404.html"}


def article(html):
    return html.partition("<article")[2].partition("</article>")[0]


def search(*queries):
    """For each query, the sections found on each page."""
    return json.loads(subprocess.run(
        ["nodejs", HERE / "search.mjs", SITE / "search/start.js", *queries], check=True,
        stdout=subprocess.PIPE).stdout)


class Pages(unittest.TestCase):
    maxDiff = None

    def test_the_navigation_has_every_page(self):
        menu = (SITE / "index.html").read_text("utf-8").partition("<article")[0]
        docs = pathlib.Path(ROOT, "docs")
        self.assertEqual([path for path in [*docs.glob("*.md"), *docs.glob("guide/*.md")] if
                          'href="%s"' % path.relative_to(docs).with_suffix(".html") not in menu],
                         [])

    def test_every_link_and_anchor_resolves(self):
        links = [(path, (path.parent / (name or path.name)).resolve(), anchor)
                 for path, html in pages().items() for name, anchor in
                 re.findall(r'(?:href|src)="(?!\w+:)([^"#]*)#?([^"]*)"', article(html))]
        self.assertGreater(len(links), 1000)
        self.assertEqual([(path, target, anchor) for path, target, anchor in links
                          if not target.is_file() or
                          anchor and 'id="%s"' % anchor not in pages()[target]], [])

    def test_no_page_loads_from_another_host(self):
        """The theme would fetch the renderer of a Mermaid diagram."""
        remote = r'<(?!a )\w+ [^>]*(?:src|href)="(?:https?:)?//[^"]*|class="mermaid"'
        self.assertEqual([(path, found) for path, html in pages().items()
                          for found in re.findall(remote, html)], [])

    def test_no_markdown_is_left_as_text(self):
        left = r"```|\| ---|\]\(|\*\*\w|\n(?:- |1\. )\S.*"
        self.assertEqual([(path.name, found) for path, html in pages().items() for found in
                          re.findall(left, re.sub(r"(?s)<code>.*?</code>", "", article(html)))], [])


class Search(unittest.TestCase):
    maxDiff = None

    def test_each_query_finds_its_answer_on_the_first_three_pages(self):
        rows = [line.split(" => ") for line in (HERE / "queries").read_text("utf-8").splitlines()
                if not line.startswith("#")]
        missed = [(query, [page[0]["location"] for page in found[:3]])
                  for (query, answer), found in zip(rows, search(*(row[0] for row in rows)))
                  if not any(answer in self.text_of(page[0]["location"]) for page in found[:3])]
        self.assertEqual(missed, [])

    def text_of(self, location):
        name, _, anchor = location.partition("#")
        html = article((SITE / name).read_text("utf-8"))
        if anchor:
            html = re.split(r"<h\d", html.partition(' id="%s"' % anchor)[2])[0]
        return re.sub(r"<[^>]*>", "", html)

    def test_a_query_without_known_words_finds_nothing(self):
        self.assertEqual(search("", "*:^~", "the", "xyzzy"), [[]] * 4)

    def test_results_hold_no_html_but_their_marks(self):
        texts = "".join(hit["title"] + hit["text"] for found in search("include kvd.h", "<b>dump")
                        for page in found for hit in page)
        self.assertIn("&#60;", texts)
        self.assertEqual(set(re.findall(r"<[^>]*>", texts)), {"<mark>", "</mark>"})

    @unittest.skipUnless(os.environ.get("LONG"), "only in make soak")
    def test_the_search_box_works_from_a_file(self):
        browser.fetch()
        chromium = browser.start()
        self.addCleanup(chromium.quit)
        chromium.get((SITE / "guide/locks.html").as_uri())
        chromium.find_element("name", "query").send_keys("stuck lock")
        eventually("the result appears", lambda: chromium.execute_script(
            """const link = document.querySelector('.md-search a[href$="stuck-lock"]');
               link?.click(); return Boolean(link)"""), 60)
        eventually("its page opens", lambda: chromium.current_url ==
                   (SITE / "locks.html").as_uri() + "#releasing-a-stuck-lock")
        self.assertEqual(chromium.get_log("browser"), [])


if __name__ == "__main__":
    report.main()
