"""The data of the analyst suite: sales, their stores, a table of 500 columns and a workbook.

Every value is a hash of the row number, so the data is the same on every run.
"""

import os

from generate import pick, write_table

STORES = 2000
MEASURES = [f"m{number:03}" for number in range(498)]
SHEET_ROWS_MAX = 1_048_575


def sales(rows: int) -> str:
    """Timestamps rise with the id and span two years, with four daylight saving transitions."""
    step = 730 * 86_400_000_000 // rows
    return f"""
        i AS id,
        TIMESTAMP '2023-01-01' + to_microseconds(i * {step} + {pick(0, step)}) AS ts,
        {pick(1, rows // 10)} AS customer,
        {pick(2, STORES)} AS store,
        'category ' || {pick(3, 40)} AS category,
        1 + {pick(4, 20)} AS quantity,
        ({pick(5, 50_000)} / 100)::DECIMAL(12, 2) AS price,
        ({pick(6, 25)} / 100)::DECIMAL(4, 2) AS tax,
        CASE WHEN {pick(7, 10)} < 3 THEN ({pick(8, 50)} / 100)::DECIMAL(4, 2) END AS discount,
        (quantity * price)::DOUBLE AS amount,
        'https://shop.example/item/' || {pick(9, 20_000)} AS url"""


def raw() -> str:
    """Dates, amounts and names as strings that need parsing or cleaning."""
    moment = f"TIMESTAMP '2015-01-01' + to_seconds({pick(0, 3650 * 86_400)})"
    return f"""
        CASE WHEN {pick(1, 100)} = 0 THEN 'unknown' ELSE strftime({moment}, '%d %b %Y') END AS born,
        strftime({moment}, '%m/%d/%Y %H:%M:%S') AS seen,
        CASE WHEN {pick(2, 100)} = 0 THEN 'n/a' ELSE format('${{:,.2f}}', {pick(3, 1_000_000)} / 100) END AS paid,
        [' Acme ', 'ACME ', 'Müller ', '  müller '][1 + {pick(4, 4)}] || {pick(5, 50_000)} AS company"""


def survey() -> str:
    measures = (
        f"nullif({pick(salt, 100)}, 0){' / 10' if salt % 2 else ''} AS {name}" for salt, name in enumerate(MEASURES)
    )
    return f"i AS id, 'segment ' || {pick(500, 20)} AS segment, {', '.join(measures)}"


def write_workbook(path: str, query: str) -> None:
    """XlsxWriter stores strings in a shared table, as Excel does."""
    import duckdb
    import xlsxwriter

    result = duckdb.sql(query)
    with xlsxwriter.Workbook(path, {"default_date_format": "yyyy-mm-dd", "strings_to_urls": False}) as book:
        sheet = book.add_worksheet()
        for number, row in enumerate([result.columns, *result.fetchall()]):
            sheet.write_row(number, 0, row)


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables. Each has its own format, so `form` is not used."""
    import duckdb

    tables = {
        "sales": write_table(folder, "sales", sales(rows), rows),
        "raw": write_table(folder, "raw", raw(), rows),
        "stores": write_table(folder, "stores", f"i AS store, 'region ' || {pick(0, 12)} AS region", STORES, parts=1),
        "survey": write_table(folder, "survey", survey(), rows // 30),
        "survey_csv": os.path.join(folder, "survey.csv"),
        "workbook": os.path.join(folder, "sales.xlsx"),
    }
    duckdb.execute(f"COPY (FROM '{tables['survey']}' WHERE id % 4 = 0) TO '{tables['survey_csv']}'")
    write_workbook(
        tables["workbook"],
        f"SELECT id, ts::DATE AS day, store, category, quantity, amount, url FROM '{tables['sales']}'"
        f" WHERE id % 50 = 0 ORDER BY id LIMIT {SHEET_ROWS_MAX}",
    )
    return tables
