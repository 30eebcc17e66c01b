"""Redraws the README's pictures. With `--lab` it first records the screens again."""

import sys

from tests.pictures import draw_all, record_all

if "--lab" in sys.argv:
    record_all()
draw_all()
