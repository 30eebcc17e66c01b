"""mkdocs hooks that let the site be opened from disk, and English pages link into Chinese ones.

The theme fetches a sitemap for each `<link rel="alternate">`, which fails there. The language switch in the header does
not need those links.
"""

import re
from pathlib import Path
from typing import Any

ELSEWHERE = re.compile(r'<link rel="?alternate[^>]*>')
CODE_OR_HEADING = re.compile(r"(?ms)^```.*?^```|^##+ ([^\n]+)")


def on_page_markdown(markdown: str, page: Any, **_more: Any) -> str:
    """Give each heading of a Chinese page its English anchor too, for the links of the pages that are not translated."""
    path = Path(page.file.abs_src_path)
    if not path.name.endswith(".zh.md"):
        return markdown
    english = path.with_name(path.name.replace(".zh.md", ".md")).read_text(encoding="utf-8")
    titles = filter(None, CODE_OR_HEADING.findall(english))

    def add_anchor(found: re.Match[str]) -> str:
        if not found[1] or (title := next(titles)) == found[1]:
            return found[0]
        anchor = re.sub(r"[-\s]+", "-", re.sub(r"[^\w\s-]", "", title.lower()))
        return f'<a id="{anchor}"></a>\n\n{found[0]}'

    return CODE_OR_HEADING.sub(add_anchor, markdown)


def on_post_page(output: str, **_more: Any) -> str:
    """Remove the alternate links from a page."""
    return ELSEWHERE.sub("", output)


def on_post_template(output_content: str, **_more: Any) -> str:
    """Do the same for the 404 page."""
    return ELSEWHERE.sub("", output_content)
