"""Checks the hash chains of an extracted audit trail against its anchors.

Usage: python verify_audit_trail.py EXTRACTED_FILE ANCHORS_FILE
"""

import hashlib
import struct
import sys
from pathlib import Path

runs = Path(sys.argv[1]).read_bytes()
anchors: dict[tuple[int, int], str] = {}
for line in Path(sys.argv[2]).read_text().splitlines():
    fields = line.split()
    anchors[int(fields[2]), int(fields[3])] = fields[4]

heads: dict[int, tuple[int, bytes]] = {}
verified: dict[int, int] = {}
at = 0
while at < len(runs):
    node, number, size = struct.unpack_from("<QQQ", runs, at)
    before, at = runs[at + 24 : at + 56], at + 56
    if heads.setdefault(node, (number, before)) != (number, before):
        sys.exit(f"node {node}: record {number} does not follow the one before it")
    end = at + size
    while at < end:
        length = 4 + struct.unpack_from("<I", runs, at)[0]
        before = hashlib.sha256(before + runs[at : at + length]).digest()
        if (node, number) in anchors:
            if anchors.pop((node, number)) != before.hex():
                sys.exit(f"node {node}: record {number} is not the one that was anchored")
            verified[node] = number
        at, number = at + length, number + 1
    heads[node] = number, before

for node, number in verified.items():
    print(f"node {node}: verified up to record {number}")
print("unmatched anchors:", sorted(anchors))
