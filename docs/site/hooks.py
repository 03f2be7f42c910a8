"""Lets MkDocs build the manual from the Markdown that GitHub shows, in the repository's own layout."""

import json
import posixpath
import re
from collections import Counter
from pathlib import Path

from markdown_it import MarkdownIt
from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
RELATIVE_LINK = re.compile(r"\]\(([^):\s#]+)(?:#[^)]*)?\)")
SEARCH_WORKER = "search-worker.js"


class Listing(File):
    """The page of a folder, or of a source file that a browser would otherwise only download."""

    def __init__(self, *args):
        super().__init__(*args)
        self.dest_uri = self.src_uri + ".html"
        self.content_string = markdown_of(self.src_uri)

    def is_documentation_page(self):
        return True


def markdown_of(path):
    source = ROOT / path
    if source.is_dir():
        links = (f"- [{file.name}]({source.name}/{file.name})\n" for file in sorted(source.iterdir()))
        return f"# {path}\n\n{''.join(links)}"
    text = source.read_text(encoding="utf-8")
    if source.suffix == ".md":
        return text
    return f"# {source.name}\n\n`{path}`\n\n````{source.suffix[1:]}\n{text}\n````\n"


def from_github_dialect(markdown):
    """Adapts lists and tables to Python-Markdown, which wants blank lines, indents of four, and no escapes in code."""
    lines = markdown.split("\n")
    indents = [0] * len(lines)
    starts = set()
    for token in MarkdownIt().enable("table").parse(markdown):
        if token.type == "list_item_open":
            first, end = token.map
            marker = f"{token.info}{token.markup} "
            for number in range(first + 1, end):
                indents[number] += 4 - len(marker)
            starts.add(first)
        elif token.type == "tr_open":
            row = token.map[0]
            lines[row] = re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), lines[row])
    return "\n".join("\n" * (number in starts) + " " * indents[number] + line for number, line in enumerate(lines))


def github_anchors():
    """Returns a function that gives the headings of one page the same anchors as GitHub does."""
    seen = Counter()

    def anchor(heading, _separator):
        name = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        repeats = seen[name]
        seen[name] += 1
        return f"{name}-{repeats}" if repeats else name

    return anchor


def linked_files(page):
    """Returns the existing files and folders that a page links to, in the order of the last link to each."""
    links = RELATIVE_LINK.findall(markdown_of(page))
    paths = [posixpath.normpath(posixpath.join(posixpath.dirname(page), link)) for link in links]
    return [path for i, path in enumerate(paths) if path not in paths[i + 1 :] and (ROOT / path).exists()]


def section(folder):
    """Returns a folder's navigation: its index, the pages in the index's order, and then the others."""
    index = f"{folder}/README.md"
    pages = sorted(path.relative_to(ROOT).as_posix() for path in (ROOT / folder).rglob("*.md"))
    if index in pages:
        pages = [page for page in [index, *linked_files(index)] if page in pages] + pages
    children = dict.fromkeys(f"{folder}/{page.removeprefix(folder + '/').split('/')[0]}" for page in pages)
    return {title(folder): [section(child) if (ROOT / child).is_dir() else child for child in children]}


def title(folder):
    index = ROOT / folder / "README.md"
    if index.exists():
        return index.read_text(encoding="utf-8").splitlines()[0].removeprefix("# ")
    return index.parent.name.capitalize() + " by connector"


def on_config(config):
    entries = linked_files("docs/README.md")
    config.nav = [{"Overview": "README.md"}]
    config.nav += [section(posixpath.dirname(page)) if page.endswith("/README.md") else page for page in entries]
    # These replace the script that the offline plugin would load from a CDN.
    config.extra["polyfills"] = [SEARCH_WORKER, "search.js"]


def on_files(files, config):
    """Adds the README, the manual's pages, and every file that those link to."""
    paths = ["README.md", *sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob("docs/**/*.md"))]
    for path in paths:
        if path.endswith(".md") or (ROOT / path).is_dir():
            paths += [linked for linked in linked_files(path) if linked not in paths]
        kind = File if path.endswith((".md", ".png", ".svg")) else Listing
        files.append(kind(path, str(ROOT), config.site_dir, config.use_directory_urls))

    worker = next(file for file in files if re.search(r"workers/search\.\w+\.min\.js$", file.src_uri))
    script = f"const searchWorkerSource = {json.dumps(worker.content_string)};"
    files.append(File.generated(config, SEARCH_WORKER, content=script))


def on_page_markdown(markdown, page, config, **_):
    config.mdx_configs["toc"]["slugify"] = github_anchors()
    path = page.file.src_uri
    if path.startswith("docs/guide/"):  # These pages only redirect the links of old releases.
        page.meta["search"] = {"exclude": True}
    elif isinstance(page.file, Listing) or path.startswith(("docs/internals/", "test/", "CHANGELOG.md")):
        page.meta["search"] = {"boost": 0.2}
    return from_github_dialect(markdown)
