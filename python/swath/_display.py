"""The first rows of a result as a text table and as HTML."""

from __future__ import annotations

from ._swath import Table
from ._text import printable, width
from ._types import NUMBER, sql_type

ROWS_SHOWN = 20
_CELL_LEN_MAX = 80


def as_text(table: Table, footer: str) -> str:
    columns = []
    for cells, is_number in _columns(table):
        widest = max(map(width, cells))
        padded = [(" " * (widest - width(cell)), cell) for cell in cells]
        columns.append([f" {space}{cell} " if is_number else f" {cell}{space} " for space, cell in padded])
    lines = ["│".join(row).rstrip() for row in zip(*columns)]
    rule = "┼".join("─" * width(column[0]) for column in columns)
    return "\n".join([*lines[:2], rule, *lines[2:], footer])


def as_html(table: Table, footer: str) -> str:
    from html import escape

    columns = []
    for cells, is_number in _columns(table):
        name, type_name, *values = map(escape, cells)
        style = f'style="text-align: {"right" if is_number else "left"}"'
        header = f"<th {style}>{name}<br><small>{type_name}</small></th>"
        columns.append([header, *(f"<td {style}>{value}</td>" for value in values)])
    rows = [f"<tr>{''.join(row)}</tr>" for row in zip(*columns)]
    # The classes stop MathJax from reading the text between two dollar signs as a formula.
    return (
        f'<table class="tex2jax_ignore mathjax_ignore"><thead>{"".join(rows[:1])}</thead>'
        f"<tbody>{''.join(rows[1:])}</tbody></table><small>{footer}</small>"
    )


def _columns(table: Table) -> list[tuple[list[str], bool]]:
    """For each column its name, type and values, and whether it is numeric."""
    columns = []
    for index, (name, arrow_type) in enumerate(table.fields()):
        type_name = sql_type(arrow_type)
        cells = [name, type_name.lower(), *table.strings(index)]
        cells = [cell if len(cell) <= _CELL_LEN_MAX else cell[: _CELL_LEN_MAX - 1] + "…" for cell in cells]
        columns.append(([printable(cell) for cell in cells], NUMBER == type_name))
    return columns
