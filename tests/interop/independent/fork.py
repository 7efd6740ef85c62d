"""Checks the proof of a fork by docs/spec/roots.md alone. Both services' keys are taken as known.

usage: python tests/interop/independent/fork.py PROOF
"""

import functools
import json
import sys
from base64 import b64decode

from ledger import need, root_signature, sha, spki


def climb(branch, index, size):
    """Returns the root of a branch, and the root of the tree that ends with its leaf."""
    need((branch["index"], branch["size"]) == (index, size) and index < size, "a branch of another place")
    siblings = [bytes.fromhex(s) for s in branch["siblings"]]
    root = prefix = bytes.fromhex(branch["leaf"])
    last = size - 1
    while last > 0:
        if index % 2:
            s = siblings.pop(0)
            root, prefix = sha(s, root), sha(s, prefix)
        elif index < last:
            root = sha(root, siblings.pop(0))
        index, last = index // 2, last // 2
    need(not siblings, "siblings are left over")
    return root, prefix


def check(file):
    """Returns seqno, root and first leaf of a committed root."""
    root = functools.reduce(lambda below, s: sha(s, below), map(bytes.fromhex, file["end"]["siblings"]))
    _, (_, seqno), _ = root_signature(b64decode(file["signature"]), spki(file["service_cert"]), root)
    commit = file["commit"]
    leaf = sha(b64decode(commit["write_set_digest"]), sha(commit["commit_evidence"].encode()), b64decode(commit["claims_digest"]))
    need(climb(file["first"], 1, seqno)[0] == root, "the first entry is not under the root")
    need(climb(commit["branch"], seqno - 1, seqno)[0] == root and leaf.hex() == commit["branch"]["leaf"], "no commit")
    return seqno, root, file["first"]["leaf"]


with open(sys.argv[1]) as f:
    proof = json.load(f)
(m, short, origin), (n, long, other) = check(proof["short"]), check(proof["long"])
whole, prefix = climb(proof["branch"], m - 1, n)
need(origin == other and whole == long and prefix != short, "no fork")
print(f"a fork before {m}")
