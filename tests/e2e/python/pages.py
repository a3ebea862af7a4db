"""The Python blocks of the README and the manual."""

import re

from banks import ROOT

# The quick start has a test of its own.
PAGES = [page for page in (ROOT / "README.md", *sorted(ROOT.glob("docs/*/*.md")))
         if page.name != "quickstart.md" and page.parent.name != "internals"]
BLOCKS = {f"{page.name}-{number}": block for page in PAGES for number, block
          in enumerate(re.findall(r"^```python run\n(.*?)^```", page.read_text(), re.M | re.S), 1)}

QUICK_START = re.search(r"^```python save=transfer.py\n(.*?)^```",
                        (ROOT / "docs/guide/quickstart.md").read_text(), re.M | re.S)[1]

JOB_BLOCKS = [name for name, block in BLOCKS.items() if '"jobs"' in block]
SNAPSHOT_BLOCKS = [name for name, block in BLOCKS.items() if ".snapshot(" in block]
TRANSFER_BLOCKS = [name for name in BLOCKS if name not in JOB_BLOCKS + SNAPSHOT_BLOCKS]
[OUTCOMES_BLOCK] = [name for name, block in BLOCKS.items() if "except assent.InDoubt" in block]


def find_block(heading, word=""):
    """Return the only block that stands directly under this heading of Python's guide, and has this word."""
    sections = re.split(r"^##+ ", (ROOT / "docs/guide/python.md").read_text(), flags=re.M)
    [section] = [each for each in sections if each.startswith(heading + "\n")]
    [block] = [each for each in re.findall(r"^```python.*?\n(.*?)^```", section, re.M | re.S) if word in each]
    return block


# The guide's first transaction defines add(), which other blocks take for granted.
HELPERS = {}
exec(re.search(r"^def add\(.*?\n\n", find_block("A first transaction"), re.M | re.S)[0], HELPERS)
