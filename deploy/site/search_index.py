"""MkDocs hooks that connect the theme's search box to search.js.

The theme's own worker cannot start from a file, takes `--wait` and `etcdserver:` for query syntax,
and ranks differently in each Debian release. These hooks collect the sections of the manual, and
write one script that starts search.js with them in place of that worker.
"""

import json
import re
from html import unescape
from pathlib import Path
from typing import Any

from mkdocs.structure.pages import Page

HERE = Path(__file__).resolve().parent
LUNR = Path("/usr/share/javascript/lunr/lunr.js")
QUESTIONS = "questions.html"
# Internals and history would crowd out the answers. A question finds the section that it links to.
UNSEARCHED = ("adr/", "changelog/", "internals/", "source/", "architecture.", "contributing.",
              QUESTIONS)
HEADING = re.compile(r'<h([1-6]) id="([^"]*)">(.*?)<a class="headerlink".*?</h\1>')

# Material 8 reads its index from __search. Material 9 loads search_index.js if it runs from a file.
NO_INDEX = json.dumps({"config": {"lang": ["en"], "separator": r"\s+"}, "docs": []})
STARTER = """\
var __search = {index: Promise.resolve(%s), transform: query => query};
Worker = class extends Worker {
    constructor() { super(URL.createObjectURL(new Blob([%s]))); }
};
"""

contents: dict[str, str] = {}  # the HTML of each page, by its URL


def plain(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]*>", "", html)).split())


def sections() -> list[dict[str, str]]:
    questions = re.findall(r'<li><a href="([^"]*)">(.*?)</a>', contents[QUESTIONS], re.DOTALL)
    found = []
    for url, html in contents.items():
        parts = [] if url.startswith(UNSEARCHED) else HEADING.split(html)
        for level, anchor, title, text in zip(*(parts[first::4] for first in range(1, 5))):
            location = url if level == "1" else f"{url}#{anchor}"
            asked = " ".join(question for target, question in questions if target == location)
            found.append({"location": location, "page": plain(parts[3]), "title": plain(title),
                          "questions": plain(asked), "text": plain(text)})
    return found


def on_post_page(html: str, page: Page, **_: Any) -> str:
    """The script must run before the theme's own, which follows </main>."""
    contents[page.url] = page.content or ""
    top = "../" * page.url.count("/")
    return html.replace("</main>", f'</main><script src="{top}search/start.js"></script>')


def on_post_build(config: Any) -> None:
    search = Path(config["site_dir"], "search")
    worker = "\n".join((LUNR.read_text("utf-8"), f"const SECTIONS = {json.dumps(sections())};",
                        (HERE / "search.js").read_text("utf-8")))
    (search / "start.js").write_text(STARTER % (NO_INDEX, json.dumps(worker)), "utf-8")
    (search / "search_index.js").write_text(f"var __index = {NO_INDEX};\n", "utf-8")
