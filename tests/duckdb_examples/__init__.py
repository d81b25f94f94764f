"""Compares swath with DuckDB on the examples of DuckDB's manual and blog. docs/testing.md says how to run it.

| Module | Job |
|---|---|
| `pages` | The statements of a Markdown page, and what their text says about them |
| `engines` | Runs the statements of a page in one session of each engine |
| `values` | Whether two results are the same |
| `verdicts` | Which statements count, and which differences are deliberate |
"""
