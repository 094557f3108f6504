"""Reads the project's Markdown documents: their fenced blocks, headings and links."""

from __future__ import annotations

import dataclasses
import pathlib
import re

TOP = pathlib.Path(__file__).resolve().parents[2]
_PART = re.compile(r"^#{1,6} ([^\n]+)$|^```(\w*)\n(.*?)^```$", re.M | re.S)
_FENCED = re.compile(r"^ *```.*?^ *```$", re.M | re.S)
_LINK = re.compile(r"\]\(([^)\s]+)\)|^\[[^\]]+\]: (\S+)$", re.M)


@dataclasses.dataclass(frozen=True)
class Block:
    heading: str
    language: str
    text: str


def blocks(page: str, heading: str = "") -> list[Block]:
    """The fenced blocks directly below that heading, or all of them. `page` is relative to the top."""
    found, title = [], ""
    for part in _PART.finditer((TOP / page).read_text()):
        if part[1]:
            title = part[1]
        else:
            found.append(Block(title, part[2], part[3]))
    return [block for block in found if heading in ("", block.heading)]


def anchors(text: str) -> set[str]:
    """The anchors that GitHub gives the headings of a page."""
    found: set[str] = set()
    for part in _PART.finditer(text):
        if part[1]:
            anchor = base = re.sub(r"[^\w\- ]", "", part[1].lower()).replace(" ", "-")
            repeats = 0
            while anchor in found:
                repeats += 1
                anchor = f"{base}-{repeats}"
            found.add(anchor)
    return found


def links(text: str) -> list[str]:
    """The targets of links and images outside code, without those to other sites."""
    prose = re.sub(r"`[^`\n]*`", "code", _FENCED.sub("", text))
    targets = [link[1] or link[2] for link in _LINK.finditer(prose)]
    return [target for target in targets if not re.match(r"[a-z]+:", target)]


def pages(root: pathlib.Path = TOP) -> list[pathlib.Path]:
    """Every Markdown file below `root`, except in hidden directories such as .build."""
    found = sorted(root.glob("*.md"))
    for directory in sorted(root.iterdir()):
        if directory.is_dir() and not directory.name.startswith("."):
            found += sorted(directory.rglob("*.md"))
    return found


def broken_links(root: pathlib.Path = TOP) -> list[str]:
    """A line for each link below `root` whose file or heading does not exist."""
    broken = []
    for page in pages(root):
        for link in links(page.read_text()):
            name, _, anchor = link.partition("#")
            target = page.parent / name if name else page
            if not target.exists():
                broken.append(f"{page.relative_to(root)}: {link}: no such file")
            elif anchor and target.suffix == ".md" and anchor not in anchors(target.read_text()):
                broken.append(f"{page.relative_to(root)}: {link}: no such heading")
    return broken
