"""The Python blocks of the README and the manual."""

import re

from banks import ROOT

# The quick start and the page on traces have tests of their own.
PAGES = [page for page in (ROOT / "README.md", *sorted(ROOT.glob("docs/*/*.md")))
         if not page.name.startswith(("quickstart", "traces")) and page.parent.name != "internals"]
BLOCKS = {f"{page.name}-{number}": block for page in PAGES for number, block
          in enumerate(re.findall(r"^```python run\n(.*?)^```", page.read_text(), re.M | re.S), 1)}

QUICK_START = re.search(r"^```python save=transfer.py\n(.*?)^```",
                        (ROOT / "docs/guide/quickstart.md").read_text(), re.M | re.S)[1]

# The first block of python.md defines add(), which other pages take for granted.
HELPERS = {}
exec(re.search(r"^def add\(.*?\n\n", BLOCKS["python.md-1"], re.M | re.S)[0], HELPERS)

JOB_BLOCKS = [name for name, block in BLOCKS.items() if '"jobs"' in block]
SNAPSHOT_BLOCKS = [name for name, block in BLOCKS.items() if ".snapshot(" in block]
TRANSFER_BLOCKS = [name for name in BLOCKS if name not in JOB_BLOCKS + SNAPSHOT_BLOCKS]


def find_block(page, word):
    """Return the only plain `python` block of a guide that has this word."""
    blocks = re.findall(r"^```python\n(.*?)^```", (ROOT / "docs/guide" / page).read_text(), re.M | re.S)
    [block] = [each for each in blocks if word in each]
    return block
