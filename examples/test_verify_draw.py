"""Runs verify-draw.py and `flashsale draw verify` on the same proofs. FLASHSALE names the binary."""

import json
import os
import random
import re
import subprocess
import sys
import tempfile
import unittest
from hashlib import sha256
from pathlib import Path

from py_arkworks_bls12381 import G1Point, G2Point, Scalar

ROOT = Path(__file__).resolve().parent.parent
VERIFIERS = [[sys.executable, ROOT / "examples/verify-draw.py"], [os.environ["FLASHSALE"], "draw", "verify"]]
TEXT = (ROOT / "draw/tests/round-123.json").read_text()
PROOF = json.loads(TEXT)
ENTRIES, WINNERS = PROOF["entries"], PROOF["winners"]
LOSER = ENTRIES[1]["ticket"]


def digest(*parts):
    return sha256(b"".join(parts)).digest()


def committed(manifest, entries):
    """Returns a proof whose commitment matches, so that only the other checks can reject it."""
    lines = "".join(sorted("{ticket},{product_id},{quantity}\n".format(**entry) for entry in entries))
    commitment = digest(b"flashsale-draw-v1", digest(manifest.encode()), lines.encode())
    return PROOF | {"manifest": manifest, "entries": entries, "commitment": commitment.hex()}


def with_manifest(old, new):
    return committed(PROOF["manifest"].replace(old, new), ENTRIES)


def with_first_entry(**fields):
    return committed(PROOF["manifest"], [ENTRIES[0] | fields, *ENTRIES[1:]])


def local_chain(key):
    public_key = (G2Point() * key).to_compressed_bytes()
    return {
        "public_key": public_key.hex(),
        "period": 1,
        "genesis_time": 1000,
        "hash": digest((1).to_bytes(4), (1000).to_bytes(8), public_key, bytes(32)).hex(),
        "groupHash": bytes(32).hex(),
        "schemeID": "bls-unchained-g1-rfc9380",
        "metadata": {"beaconID": "default"},
    }


def random_draw(rng, key):
    """Returns a proof on the local chain, and each ticket's expected result in ranking order."""
    stock = {f"hat.{size}": rng.randrange(20) for size in "sml"}
    entries = [
        {"ticket": rng.randbytes(32).hex(), "product_id": rng.choice([*stock]), "quantity": rng.randint(1, 12)}
        for _ in range(rng.randint(1, 60))
    ]
    number = rng.randrange(1, 2**32)
    manifest = {"group": "hat", "chain": local_chain(key)["hash"], "round": number}
    proof = committed(json.dumps(manifest | {"closes_at": "1970-01-01T00:00:01.000Z", "stock": stock}), entries)
    message = G1Point.hash_to_curve(digest(number.to_bytes(8)), b"BLS_SIG_BLS12381G1_XMD:SHA-256_SSWU_RO_NUL_")
    signature = (message * key).to_compressed_bytes()
    seed = digest(bytes.fromhex(proof["commitment"]), digest(signature))
    results = {}
    for entry in sorted(entries, key=lambda entry: digest(seed, bytes.fromhex(entry["ticket"]))):
        won = entry["quantity"] <= stock[entry["product_id"]]
        stock[entry["product_id"]] -= entry["quantity"] if won else 0
        results[entry["ticket"]] = "won" if won else "lost"
    winners = [ticket for ticket, result in results.items() if result == "won"]
    return proof | {"signature": signature.hex(), "winners": winners}, results


class BothVerifiers(unittest.TestCase):
    def check(self, proof, status, pattern, *options):
        data = proof if isinstance(proof, bytes) else json.dumps(proof).encode()
        for verifier in VERIFIERS:
            with self.subTest(verifier=verifier, pattern=pattern):
                run = subprocess.run([*verifier, "-", *options], input=data, capture_output=True, check=False)
                output = (run.stdout + run.stderr).decode()
                self.assertEqual(run.returncode, status, output)
                self.assertRegex(output, pattern)
                self.assertNotRegex(output, "Traceback|\x1b")

    def test_accept_the_real_round(self):
        self.check(PROOF, 0, "Timing was not checked")
        self.check(PROOF, 0, "due at 2023-08-23.15:15:33")
        self.check(PROOF, 0, "on time if", "--commitment", "0x" + PROOF["commitment"].upper())
        self.check(PROOF, 0, "won: rank 4 of 7, product coat.m, quantity 1", "--ticket", WINNERS[2])
        self.check(PROOF, 0, "lost: rank 7 of 7, product coat.m, quantity 2", "--ticket", LOSER)
        self.check(PROOF | {"entries": ENTRIES[::-1], "late": False}, 0, "is valid")
        for encoding in ["utf-8-sig", "utf-16"]:
            self.check(TEXT.replace("\n", "\r\n").encode(encoding), 0, "is valid")

    def test_reject_what_the_entrant_did_not_expect(self):
        self.check(PROOF, 1, "differs from the expected", "--commitment", "00" * 32)
        self.check(PROOF, 1, "not in the draw", "--ticket", "00" * 32)

    def test_name_what_is_wrong(self):
        for proof, pattern in [
            (PROOF | {"version": 2}, "version 1"),
            (PROOF | {"entries": ENTRIES[1:]}, "does not match the manifest"),
            (PROOF | {"manifest": PROOF["manifest"] + " "}, "does not match the manifest"),
            (PROOF | {"signature": "97" + PROOF["signature"][2:]}, "signature of round 123"),
            (PROOF | {"signature": "c0" + "00" * 47}, "signature of round 123"),
            (PROOF | {"winners": WINNERS[1:]}, f"{WINNERS[0]} won, but is missing"),
            (PROOF | {"winners": [*WINNERS, LOSER]}, f"{LOSER} is listed .* did not win"),
            (PROOF | {"winners": WINNERS[::-1]}, "not in ranking order"),
            (PROOF | {"winners": WINNERS * 2}, "repeated|more than once"),
            (PROOF | {"late": True}, "unproven"),
            ({key: PROOF[key] for key in ["version", "manifest", "entries", "commitment"]}, "not happened yet"),
            ({key: PROOF[key] for key in PROOF if key != "signature"}, "signature"),
            (with_manifest("52db", "62db"), "unknown beacon chain"),
            (with_manifest(":123", ":124"), "signature of round 124"),
            (with_manifest("15:12:30.250Z", "15:15:33.000Z"), "not (due )?after entries closed"),
            (with_manifest(".250Z", ""), "closes_at"),
            (with_manifest('"coat.l":2', '"coat.l":9,"coat.l":2'), "duplicate"),
            (with_manifest('"coat.l":2', '"coat.l":2,"a,1\\n\\u001b":1'), "an id must|invalid id"),
            (with_manifest('"round"', '"extra":1,"round"'), "field"),
            (with_first_entry(ticket=LOSER), "duplicate ticket"),
            (with_first_entry(product_id="coat.\x1b"), "not in the manifest"),
            (with_first_entry(quantity=0), "quantity"),
            (with_first_entry(quantity=True), "quantity"),
            (TEXT[:500].encode(), "malformed|invalid JSON"),
            (b"[]", "malformed|not a draw proof"),
        ]:
            self.check(proof, 1, pattern)

    def test_agree_on_random_draws_with_another_beacon(self):
        rng, key = random.Random(1), Scalar(2**100 + 1)
        with tempfile.TemporaryDirectory() as directory:
            info = Path(directory, "info.json")
            info.write_text(json.dumps(local_chain(key)))
            for _ in range(10):
                proof, results = random_draw(rng, key)
                rank, (ticket, result) = rng.choice(list(enumerate(results.items(), start=1)))
                pattern = re.escape(f"{result}: rank {rank} of {len(results)},")
                self.check(proof, 0, pattern, "--chain", info, "--ticket", ticket)
            self.check(proof, 0, "not drand quicknet", "--chain", info)
            self.check(proof, 1, "unknown beacon chain")


if __name__ == "__main__":
    unittest.main()
