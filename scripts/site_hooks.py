"""mkdocs hooks that keep the site from loading anything over the network.

The theme loads a search shim from a public server, which the pages work without. It also fetches a sitemap for each
`<link rel="alternate">`, which fails on disk. The language switch in the header does not need those links.
"""

from __future__ import annotations

import re
from typing import Any

ELSEWHERE = re.compile(r'<script src="?https?://[^>]*></script>|<link rel="?alternate[^>]*>')


def on_post_page(output: str, **_more: Any) -> str:
    """Remove the remote script and the alternate links from a page."""
    return ELSEWHERE.sub("", output)


def on_post_template(output_content: str, **_more: Any) -> str:
    """Do the same for the 404 page."""
    return ELSEWHERE.sub("", output_content)
