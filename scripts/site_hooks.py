"""mkdocs hooks that let the site be opened from disk.

The theme fetches a sitemap for each `<link rel="alternate">`, which fails there. The language switch in the header does
not need those links.
"""

import re
from typing import Any

ELSEWHERE = re.compile(r'<link rel="?alternate[^>]*>')


def on_post_page(output: str, **_more: Any) -> str:
    """Remove the alternate links from a page."""
    return ELSEWHERE.sub("", output)


def on_post_template(output_content: str, **_more: Any) -> str:
    """Do the same for the 404 page."""
    return ELSEWHERE.sub("", output_content)
