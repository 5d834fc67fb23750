"""What `flashsale cluster status` says."""

import json
from typing import Any

from guides import Shell


def cluster_status(operator: Shell) -> Any:
    return json.loads(operator.run("flashsale cluster status --json"))


def votes(operator: Shell, node: int) -> int:
    """Counts the shards in which the node is a voter."""
    members = [member for shard in cluster_status(operator)["shards"] for member in shard["members"]]
    return sum(member["node"] == node and member["role"] != "learner" for member in members)


def has_newest_rules(operator: Shell) -> bool:
    rules = cluster_status(operator)["rules"]
    return bool(rules["active"] == rules["newest"])
