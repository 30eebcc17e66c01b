"""List the messages that have no Chinese translation.

`--write` also updates zh.po from the sources, compiles it to zh.mo, and regenerates the expected Chinese screens.
"""

import sys

from tests.language.catalogue import save, untranslated, updated
from tests.language.shots import KEPT, NAMES, shot


def main() -> int:
    """Return 1 if a translation is missing."""
    catalogue = updated()
    if "--write" in sys.argv:
        save(catalogue)
        for name in NAMES:
            (KEPT / f"{name}.term").write_text(shot(name), encoding="utf-8")
    missing = untranslated(catalogue)
    print(*missing, f"{len(catalogue) - len(missing)} of {len(catalogue)} messages are translated", sep="\n")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
