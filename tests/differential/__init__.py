"""Compares swath with DuckDB on generated queries. docs/testing.md says how to run it.

| Module | Job |
|---|---|
| `tables` | The columns and rows of the tables, in three sizes |
| `storage`, `object_store` | The tables as Parquet, CSV and Delta files, and behind an S3 endpoint |
| `workspace` | The tables and files of one run |
| `model` | Columns, relations and the random choices from which queries are built |
| `expressions`, `aggregates`, `windows`, `queries` | The random grammar |
| `clock_changes` | Adding a day to an instant so that the result is unambiguous |
| `shapes` | Templates for rules and edge cases that the grammar rarely reaches; it collects those of `*_shapes` |
| `shorthands` | Templates for each shorthand of the grammar and its long form |
| `invariants` | Templates for rows with ties, and what must hold however those are broken |
| `compositions` | Limits, orders, windows and DISTINCT below and above joins and set operations |
| `samples` | A small table of awkward values of every type |
| `registry`, `signatures` | The functions that swath lists, the operators, and what their parameters take |
| `calls` | Typed expression trees over `samples` |
| `equivalents`, `exclusions` | DuckDB macros for functions that only swath has; what is not compared, and why |
| `cases` | Query number n of a seed, with its settings and DuckDB's result |
| `settings`, `runner` | The ways to run swath, and its processes |
| `comparison`, `sort_keys`, `values` | Whether a result is right, and in the right order |
| `coverage`, `distribution` | Which rules and operators ran; which joins a cluster shuffled or broadcast |

Every generated query has exactly one right set of rows. Outside `invariants` and the counts of `compositions`, whatever
depends on the order of rows gets an order in which only equal rows tie, and sums of doubles are exact.
"""
