"""Counts how a cluster ran the queries, so that a run shows whether it reached shuffles and broadcasts."""

import collections
import json
import re
import threading
from collections.abc import Iterator
from typing import Any

from . import settings

# Measuring the stages of a query runs it again, so only every so many are measured.
SAMPLE_EVERY = 20
JOIN = re.compile(r"[\w -]*\bjoin\b", re.IGNORECASE)


def parse_graphs(text: str) -> Iterator[dict[str, Any]]:
    """The results of consecutive `EXPLAIN (ANALYZE, FORMAT json)` statements."""
    while text := text.lstrip():
        graph, end = json.JSONDecoder().raw_decode(text)
        yield graph
        text = text[end:]


def count_joins(graph: dict[str, Any]) -> collections.Counter[str]:
    """Each broadcast into a stage serves one join. Its other hash joins are shuffled if it reads a hash exchange."""
    counts: collections.Counter[str] = collections.Counter()
    exchanges = {stage["id"]: stage["exchange"]["kind"] for stage in graph["stages"]}
    for stage in graph["stages"]:
        joins = [it for pipeline in stage["pipelines"] for it in pipeline if JOIN.match(it)]
        inputs = [exchanges[it] for it in stage["inputs"]]
        broadcast = min(inputs.count("broadcast"), len(joins))
        hash_joins = sum(it.startswith("Hash join") for it in joins)
        shuffled = min(hash_joins, len(joins) - broadcast) if "hash" in inputs else 0
        counts.update(broadcast=broadcast, shuffled=shuffled, other=len(joins) - broadcast - shuffled)
    return counts


class Distribution:
    def __init__(self) -> None:
        self._counts = {setting.name: collections.Counter[str]() for setting in settings.CLUSTER}
        self._lock = threading.Lock()

    def add_report(self, setting: settings.Setting, report: dict[str, Any]) -> None:
        """Counts a query from its JSON report."""
        is_local = any(note["kind"] == "ran_here" for note in report["notes"])
        with self._lock:
            self._counts[setting.name].update(queries=1, local=int(is_local))

    def add_graphs(self, setting: settings.Setting, text: str) -> None:
        with self._lock:
            for graph in parse_graphs(text):
                self._counts[setting.name].update(count_joins(graph), sampled=1)

    def summary(self) -> str:
        return "\n".join(
            f"{name}: {it['local']} of {it['queries']} queries ran locally instead; in a sample of {it['sampled']} queries,"
            f" {it['shuffled']} joins were shuffled, {it['broadcast']} broadcast and {it['other']} neither"
            for name, it in self._counts.items()
        )
