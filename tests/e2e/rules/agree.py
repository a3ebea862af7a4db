"""agree.py RECORDS checks that all adapters for a database have had the same result with each seed."""

import collections
import json
import sys
from pathlib import Path

from generator import generate


def main(records):
    passed = failed = 0
    for group in sorted(Path(records).iterdir()):
        seeds = collections.defaultdict(lambda: collections.defaultdict(list))
        for path in sorted(group.iterdir()):
            for seed, record in json.loads(path.read_text()).items():
                seeds[int(seed)][json.dumps(record["result"])].append((path.stem, record["message"]))
        for seed, results in seeds.items():
            if len(results) == 1:
                passed += 1
                continue
            failed += 1
            print(f"FAIL {group.name}.seed_{seed}: the bindings differ in their rows, or in whether it fails")
            for result, adapters in results.items():
                print(f"    {' '.join(name for name, _ in adapters)}: {result} {adapters[0][1]!r}")
            print(f"    steps = {json.dumps(generate(seed, group.name.removesuffix('-testing')))}")
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
