"""Translate the HTML report, in its finished element tree."""

from xml.etree.ElementTree import Element

from fleetrecover.language import current_translator, translate

VERBATIM = frozenset({"pre", "code", "style"})
"""The tags that hold commands or styles."""


def translate_page(page: Element) -> Element:
    """Translate the texts of a page in place, and return the page."""
    if current_translator() is None:
        return page
    page.set("lang", "zh")
    for each in page.iter():
        if each.text and each.tag not in VERBATIM:
            each.text = translate(each.text)
    return page
