"""MkDocs hooks that build the site from pages that are written to be read in the repository.

The README becomes the home page, and its tables of pages become the navigation. Files outside
docs/ that a page links to are included under source/.
"""

import os
import re
import textwrap
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
README = ROOT / "README.md"
LINK = re.compile(r"\[([^]]+)\]\((?![a-z]+:)([^)#\s]+)(#[^)\s]*)?\)")


def site_path(path: Path) -> str:
    name = path.relative_to(ROOT).as_posix()
    if path == README:
        return "index.md"
    if name.startswith("docs/"):
        return name.removeprefix("docs/")
    # A browser shows a .txt file instead of downloading it.
    return "source/" + name + ("" if path.suffix == ".md" else ".txt")


def on_config(config: Any) -> None:
    """A bold word in the first column starts a tab, and each row is a section of that tab."""
    tabs: dict[str, list[Any]] = {}
    table = README.read_text("utf-8").partition("\n## Manual\n")[2]
    sections: list[Any] = []
    for tab, topic, links in re.findall(r"(?m)^\| (?:\*\*(.+)\*\* )?\| (.+) \| (\[.+) \|$", table):
        if tab:
            sections = tabs[tab] = []
        sections.append({topic: [{title: site_path(ROOT / target)}
                                 for title, target, _ in LINK.findall(links)]})
    config["nav"] = [{"Home": "index.md"}, *({tab: rows} for tab, rows in tabs.items())]


def on_files(files: Files, config: Any) -> None:
    queue = [README, *ROOT.glob("docs/**/*.md")]
    for path in queue:
        if not files.get_file_from_path(site_path(path)):
            file = File(site_path(path), str(ROOT), config["site_dir"], False)
            file.abs_src_path = str(path)
            files.append(file)
        for _, link, _ in LINK.findall(path.read_text("utf-8")) if path.suffix == ".md" else ():
            target = (path.parent / link).resolve()
            if target.is_file() and target not in queue:
                queue.append(target)


def on_page_markdown(markdown: str, page: Page, **_: Any) -> str:
    def relink(link: re.Match[str]) -> str:
        target = (Path(page.file.abs_src_path).parent / link[2]).resolve()
        if target.is_dir():  # a static site cannot list it
            return link[1]
        path = os.path.relpath(site_path(target), os.path.dirname(page.file.src_path) or ".")
        return f"[{link[1]}]({path}{link[3] or ''})"

    def convert_prose(text: str) -> str:
        # Python-Markdown needs eight spaces before code in a list item.
        text = re.sub(r"(?<=\n\n)( {6,7})\S.*\n(?:\1.*\n)*(?=\n|$)",
                      lambda code: textwrap.indent(code[0], " " * (8 - len(code[1]))), text)
        return LINK.sub(relink, text)

    parts = re.split(r"(?ms)(^```.*?^```$)", markdown)
    parts[::2] = map(convert_prose, parts[::2])
    # Words after a block's language are for the tests.
    parts[1::2] = (re.sub(r"\A(```\w+) .*", r"\1", block) for block in parts[1::2])
    return "".join(parts)


def on_page_content(html: str, **_: Any) -> str:
    # Pygments takes a command with a prompt such as m1$ for output, which is gray.
    html = re.sub(r'<span class="go">[\w-]+\$ (?:.*\\</span>\n)*.*',
                  lambda command: command[0].replace('class="go"', 'style="font-weight: bold"'),
                  html)
    # GitHub needs a backslash before a bar in a table's code, and Python-Markdown shows it.
    return re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)
