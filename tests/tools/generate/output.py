"""What the generators of whole files share."""

import sys
from pathlib import Path


def write_files(texts: dict[str, str]) -> int:
    """Write each path's text, or with --check only report the paths that differ. Return the exit status."""
    status = 0
    for name, text in texts.items():
        path = Path(name)
        if path.exists() and path.read_text("utf-8") == text:
            continue
        if "--check" in sys.argv[1:]:
            print(f"{name} is generated, and out of date: change only its source, and run make generate")
            status = 1
        else:
            path.write_text(text, "utf-8")
    return status
