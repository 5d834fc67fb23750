"""Helps to check what a node's OpenAPI document says about later releases.

`later_release.py events URL` prints a page of events as a later release could send it.
`later_release.py closed URL` prints the document without the values and variants of later releases.
"""

import json
import sys
from typing import Any
from urllib.request import urlopen

NEW_VALUE = "from_a_later_release"


def add_field(members: dict[str, Any]) -> dict[str, Any]:
    # An empty object is a map, such as `metadata`, whose values have one type.
    return {**members, "added": {"list": [1, None]}, "added_null": None} if members else members


def later_events(document: dict[str, Any]) -> dict[str, Any]:
    """Every object has a new field, the product and the order have new values, and the last event has a new type."""
    schemas = document["components"]["schemas"]
    event = schemas["Event"]["examples"][0]
    product = {**schemas["Product"]["examples"][0], "status": NEW_VALUE, "metadata": {}}
    order = {**schemas["Order"]["examples"][0], "do_not_ship": [NEW_VALUE], "metadata": {}}

    events = [
        {**event, "type": "product", "data": product},
        {**event, "type": "order", "data": order},
        {**event, "type": NEW_VALUE, "data": {"id": "new"}},
    ]
    page = {"data": events, "has_more": False, "next_cursor": "next"}
    grown: dict[str, Any] = json.loads(json.dumps(page), object_hook=add_field)
    return grown


def close(schema: dict[str, Any]) -> dict[str, Any]:
    """An `object_hook` that makes the schemas for later releases match nothing."""
    return {"not": {}} if "x-later-release" in schema else schema


def main() -> None:
    command, url = sys.argv[1:]
    with urlopen(f"{url}/openapi.json", timeout=60) as response:
        text = response.read()

    outputs = {"events": later_events(json.loads(text)), "closed": json.loads(text, object_hook=close)}
    print(json.dumps(outputs[command]))


if __name__ == "__main__":
    main()
