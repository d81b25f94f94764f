"""Tries every pair of types in every context that needs a common type or a cast.

The contexts of one family must agree with each other. Each must agree with DuckDB, unless
differences.tsv says why not, and every line of that file must still be needed.
"""

import argparse
import collections
import concurrent.futures
import itertools
import pathlib
import sys
from dataclasses import dataclass

from .cases import CONTEXTS, TYPES, Context, Type
from .engines import ERROR, Outcome, open_duckdb, open_swath

PROCESS_COUNT = 2


@dataclass(frozen=True)
class Difference:
    """A line of differences.tsv. A pair of types matches in either order, except in a cast or an assignment."""

    kinds: str
    contexts: str
    first: str
    second: str
    reason: str

    def explains(self, kind: str, context: Context, a: Type, b: Type) -> bool:
        def has(names: str, *own: str) -> bool:
            return names == "*" or not set(names.split()).isdisjoint(own)

        def is_pair(first: Type, second: Type) -> bool:
            return has(self.first, first.name, *first.groups.split()) and has(self.second, second.name, *second.groups.split())

        is_directed = context.family in ("assignment", "cast")
        return has(self.kinds, kind) and has(self.contexts, context.name, context.family) and (is_pair(b, a) or not is_directed and is_pair(a, b))


def read_differences() -> list[Difference]:
    lines = pathlib.Path(__file__).with_name("differences.tsv").read_text().splitlines()
    return [Difference(*line.split("\t")) for line in lines if line and not line.startswith("#")]


def kind_of_difference(own: Outcome, expected: Outcome) -> str | None:
    if own == expected:
        return None
    if ERROR in (own, expected):
        return "refused" if own == ERROR else "accepted"
    return "value" if own.sql_type == expected.sql_type else "type"


def applies(context: Context, a: Type, b: Type) -> bool:
    if context.family in ("assignment", "cast"):
        return not a.is_literal and not a.layout
    return context.takes_literals or not (a.is_literal or b.is_literal)


def check(program: pathlib.Path, pairs: list[tuple[Type, Type]]) -> tuple[int, list[str], set[Difference]]:
    """Returns the number of cases, the failures and the differences that were needed."""
    differences, duck = read_differences(), open_duckdb()
    count, failures, used = 0, [], set()
    with open_swath(program) as swath:
        for a, b in pairs:
            swath.prepare(a, b)
            duck.prepare(a, b)
            first_of_family: dict[str, Outcome] = {}
            for context in (context for context in CONTEXTS if applies(context, a, b)):
                count += 1
                own, expected = swath.run(context, a, b), duck.run(context, a, b)
                found = []
                if kind := kind_of_difference(own, expected):
                    found.append((kind, f"DuckDB gives {expected}"))
                if (usual := first_of_family.setdefault(context.family, own)) != own:
                    found.append(("inconsistent", f"its family gives {usual}"))
                for kind, other in found:
                    reasons = [known for known in differences if known.explains(kind, context, a, b)]
                    used.update(reasons[:1])
                    if not reasons:
                        error = f" ({swath.last_error.splitlines()[0]})" if own == ERROR else ""
                        failures.append(f"{kind}\t{context.name}\t{a.name}\t{b.name}\tswath gives {own}{error}, {other}")
    return count, failures, used


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("types", nargs="*", help="try only the pairs that have one of these types")
    arguments = parser.parse_args()
    pairs = [(a, b) for a, b in itertools.product(TYPES, TYPES) if not arguments.types or {a.name, b.name} & set(arguments.types)]
    shares = [pairs[start::PROCESS_COUNT] for start in range(PROCESS_COUNT)]
    with concurrent.futures.ProcessPoolExecutor(PROCESS_COUNT) as pool:
        counts, failures, used = zip(*pool.map(check, itertools.repeat(arguments.program), shares))
    lines = sorted(itertools.chain(*failures))
    if not arguments.types:
        needed = set().union(*used)
        lines += [f"unused\t{known.reason}" for known in read_differences() if known not in needed]
    print(*lines, sep="\n", end="\n" if lines else "")
    kinds = collections.Counter(line.split("\t")[0] for line in lines)
    print(f"{len(pairs)} pairs of types, {sum(counts)} cases, {len(lines)} failures {dict(kinds) or ''}")
    return 1 if lines else 0


if __name__ == "__main__":
    sys.exit(main())
