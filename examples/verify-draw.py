#!/usr/bin/env python3
"""Checks the proof of a flashsale draw offline. It shares no code with the server.

Requires Python 3.15 and `pip install py-arkworks-bls12381`. Exits with status 1 unless the proof is valid.
"""

import argparse
import hashlib
import json
import re
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from py_arkworks_bls12381 import GT, G1Point, G2Point

SCHEME = "bls-unchained-g1-rfc9380"
DST = b"BLS_SIG_BLS12381G1_XMD:SHA-256_SSWU_RO_NUL_"
# Compare with https://api.drand.sh/52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971/info
QUICKNET = {
    "public_key": "83cf0f2896adee7eb8b5f01fcad3912212c437e0073e911fb90022d3e760183c"
    "8c4b450b6a0a6c3ac6a5776a2d1064510d1fec758c921cc22b0e17e63aaf4bcb"
    "5ed66304de9cf809bd274ca73bab4af5a6e9c76a4bc09e76eae8991ef5ece45a",
    "period": 3,
    "genesis_time": 1692803367,
    "hash": "52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971",
    "groupHash": "f477d5c89f21a17c863a7f937c6a6d15859414d2be09cd448d4279af331c5d3e",
    "schemeID": SCHEME,
    "metadata": {"beaconID": "quicknet"},
}
FILE_BYTES_MAX = 1 << 30


class Invalid(Exception):
    """The proof does not prove a fair draw."""


class Entry(NamedTuple):
    ticket: bytes
    product_id: str
    quantity: int


def require(condition: object, problem: str) -> None:
    if not condition:
        raise Invalid(problem)


def sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def unhex(text: str, length: int = 32) -> bytes:
    value = bytes.fromhex("".join(text.lower().split()).removeprefix("0x"))
    if len(value) != length:
        raise ValueError(f"expected {2 * length} hexadecimal digits, found {2 * len(value)}")
    return value


def integer(value: object, name: str, minimum: int, bits: int) -> int:
    if type(value) is not int or not minimum <= value < 2**bits:
        raise Invalid(f"{name} must be a {bits}-bit integer of at least {minimum}")
    return value


def unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """JSON parsers disagree on which of two equal keys counts."""
    result = dict(pairs)
    require(len(result) == len(pairs), "a JSON object has a duplicate key")
    return result


def load(path: str) -> Any:
    with sys.stdin.buffer if path == "-" else Path(path).open("rb") as file:
        data = file.read(FILE_BYTES_MAX + 1)
    require(len(data) <= FILE_BYTES_MAX, f"{path} is larger than {FILE_BYTES_MAX} bytes")
    return json.loads(data, object_pairs_hook=unique_keys)  # Detects UTF-16 and byte order marks.


def chain_hash(chain: Any) -> bytes:
    """Checks a drand /info document against its hash, and returns the hash."""
    require(chain["schemeID"] == SCHEME, f"the chain's scheme is not {SCHEME}")
    name = chain.get("metadata", {}).get("beaconID", "default")
    computed = sha256(
        integer(chain["period"], "the chain's period", 1, 32).to_bytes(4),
        chain["genesis_time"].to_bytes(8),
        unhex(chain["public_key"], 96),
        unhex(chain["groupHash"]),
        b"" if name == "default" else name.encode(),
    )
    require(computed == unhex(chain["hash"]), "the chain's hash does not match its contents")
    return computed


def is_signed(public_key: bytes, round_number: int, signature: bytes) -> bool:
    try:  # Decoding checks that each point is in its subgroup.
        key, point = G2Point.from_compressed_bytes(public_key), G1Point.from_compressed_bytes(signature)
    except ValueError:
        return False
    message = G1Point.hash_to_curve(sha256(round_number.to_bytes(8)), DST)
    return key != G2Point.identity() and GT.pairing(point, G2Point()) == GT.pairing(message, key)


def read_manifest(text: str, chain: Any) -> tuple[int, dict[str, int]]:
    """Prints when the round was due, and returns the round and the stock."""
    manifest = json.loads(text, object_pairs_hook=unique_keys)
    fields = ["group", "chain", "round", "closes_at", "stock"]
    require(manifest.keys() == set(fields), f"the manifest must have exactly the fields {fields}")
    # With a comma or a newline in a product id, different lists of entries could have the same lines.
    for name in [manifest["group"], *manifest["stock"]]:
        require(re.fullmatch(r"[A-Za-z0-9_.-]{1,64}", name), f"the manifest has the invalid id {name!r}")
    require(unhex(manifest["chain"]) == chain_hash(chain), "unknown beacon chain; see --chain")
    round_number = integer(manifest["round"], "the round", 1, 64)
    closes_at = datetime.fromisoformat(manifest["closes_at"])
    require(closes_at.tzinfo, "closes_at has no time zone")
    due_at = chain["genesis_time"] + (round_number - 1) * chain["period"]
    require(due_at > closes_at.timestamp(), f"round {round_number} was not due after entries closed")
    # The operator's own statement of this time cannot be trusted: an old round would let it choose the winners.
    due_time = datetime.fromtimestamp(due_at, UTC)
    print(f"Group {manifest['group']}: round {round_number} was due at {due_time:%Y-%m-%d %H:%M:%S} UTC.")
    return round_number, {name: integer(units, "stock", 0, 64) for name, units in manifest["stock"].items()}


def verify(proof: Any, chain: Any, ticket: bytes | None, expected: bytes | None) -> None:
    require(integer(proof["version"], "the version", 0, 64) == 1, "this verifier reads only version 1")
    round_number, stock = read_manifest(proof["manifest"], chain)
    entries = sorted(
        Entry(unhex(entry["ticket"]), entry["product_id"], integer(entry["quantity"], "a quantity", 1, 32))
        for entry in proof["entries"]
    )
    tickets = {entry.ticket for entry in entries}
    require(len(tickets) == len(entries), "the entries have a duplicate ticket")
    for entry in entries:
        require(entry.product_id in stock, f"product {entry.product_id!r} is not in the manifest")

    lines = "".join(f"{entry.ticket.hex()},{entry.product_id},{entry.quantity}\n" for entry in entries)
    commitment = sha256(b"flashsale-draw-v1", sha256(proof["manifest"].encode()), lines.encode())
    require(commitment == unhex(proof["commitment"]), "the commitment does not match the manifest and entries")
    require(expected in (None, commitment), "the commitment differs from the expected commitment")
    require(ticket is None or ticket in tickets, "the ticket is not in the draw")
    require(proof.get("late", False) is False, "the draw is unproven: its commitment is marked late")
    if proof.get("signature") is None and proof.get("winners") is None:
        raise Invalid(f"the draw has not happened yet; keep its commitment {commitment.hex()}")

    signature = unhex(proof["signature"], 48)
    signed = is_signed(unhex(chain["public_key"], 96), round_number, signature)
    require(signed, f"the signature is not the beacon's signature of round {round_number}")
    seed = sha256(commitment, sha256(signature))
    winners, results = [], []
    for rank, entry in enumerate(sorted(entries, key=lambda entry: sha256(seed, entry.ticket)), start=1):
        won = entry.quantity <= stock[entry.product_id]
        if won:
            stock[entry.product_id] -= entry.quantity
            winners.append(entry.ticket)
        if entry.ticket == ticket:
            results.append(
                f"Ticket {'won' if won else 'lost'}: rank {rank} of {len(entries)}, "
                f"product {entry.product_id}, quantity {entry.quantity}"
            )

    listed = [unhex(winner) for winner in proof["winners"]]
    if extra := set(listed) - set(winners):
        raise Invalid(f"ticket {min(extra).hex()} is listed among the winners, but did not win")
    if missing := set(winners) - set(listed):
        raise Invalid(f"ticket {min(missing).hex()} won, but is missing from the winners")
    require(listed == winners, "the winners are repeated or not in ranking order")
    print(f"The proof is valid: {len(entries)} entries, {len(winners)} winners.", *results, sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", help="the response of GET /v1/groups/{group}/draw/proof, or - for stdin")
    parser.add_argument("--ticket", type=unhex, help="require this ticket, and print its result")
    parser.add_argument("--commitment", type=unhex, help="the commitment saved before the round was due")
    parser.add_argument("--chain", metavar="INFO.json", help="trust this beacon instead of drand quicknet")
    args = parser.parse_args()
    try:
        chain = load(args.chain) if args.chain else QUICKNET
        verify(load(args.file), chain, args.ticket, args.commitment)
    except OSError as error:
        parser.error(str(error))
    except Invalid as error:
        sys.exit(f"verify-draw: {error}")
    except KeyError as error:
        sys.exit(f"verify-draw: the field {error} is missing")
    except (AttributeError, OverflowError, RecursionError, TypeError, ValueError) as error:
        sys.exit(f"verify-draw: malformed input: {error}")
    if chain["hash"] != QUICKNET["hash"]:
        print("The beacon is from --chain, not drand quicknet. The holder of its key can predict the draw.")
    if args.commitment:
        print("The commitment matches yours. It was on time if you saved it before the time above.")
    else:
        print("Timing was not checked: pass --commitment with the value saved before the round was due.")


if __name__ == "__main__":
    main()
