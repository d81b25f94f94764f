"""The data of the nested suite: orders with structs, lists and maps, and logs with JSON strings.

Every value is a hash of the row number, so the data is the same on every run.
"""

from generate import pick, write_table


def orders(rows: int) -> str:
    """Some structs and lists are NULL, some lists are empty, and the keys of the maps vary."""
    element = "i * 16 + j"
    keys = "['source', 'campaign', 'device', 'locale', 'coupon', 'variant']"
    return f"""
        i AS id,
        CASE WHEN {pick(0, 50)} > 0 THEN struct_pack(
            id := {pick(1, rows // 10)},
            name := 'Customer number ' || {pick(1, rows // 10)},
            tier := ['free', 'basic', 'plus', 'gold'][1 + {pick(2, 4)}],
            address := struct_pack(
                country := 'c' || {pick(3, 60)},
                city := 'City ' || {pick(4, 5000)},
                geo := struct_pack(lat := {pick(5, 9000)} / 100, lon := {pick(6, 18000)} / 100))
        ) END AS customer,
        struct_pack(method := 'm' || {pick(7, 6)}, total := {pick(8, 100_000)} / 100) AS payment,
        list_transform(range({pick(9, 6)}), lambda j: struct_pack(
            sku := 'sku-' || {pick(10, 20_000, element)},
            category := 'category ' || {pick(11, 40, element)},
            quantity := 1 + {pick(12, 9, element)},
            price := {pick(13, 20_000, element)} / 100)) AS items,
        CASE WHEN {pick(14, 20)} > 0 THEN
            list_transform(range({pick(15, 10)}), lambda j: {pick(16, 100, element)}) END AS scores,
        map_from_entries(list_transform(range({pick(17, 6)}), lambda j: struct_pack(
            key := {keys}[1 + (j + {pick(18, 6)}) % 6],
            value := 'v' || {pick(19, 200, element)}))) AS attributes"""


def logs(rows: int) -> str:
    return f"""
        i AS id,
        to_json(struct_pack(
            level := ['debug', 'info', 'warn', 'error'][1 + {pick(0, 4)}],
            account := struct_pack(id := {pick(1, rows // 10)}, plan := 'plan' || {pick(2, 5)}),
            message := 'served "/item/' || {pick(3, 100_000)} || '"',
            status := [200, 200, 200, 304, 404, 500][1 + {pick(4, 6)}],
            spans := list_transform(range({pick(5, 4)}), lambda j: struct_pack(
                name := 'step' || {pick(6, 20, "i * 4 + j")}, ms := {pick(7, 500, "i * 4 + j")})),
            latency := CASE WHEN {pick(8, 10)} > 0 THEN {pick(9, 100_000)} / 100 END
        ))::VARCHAR AS payload"""


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables, always as Parquet."""
    return {
        "orders": write_table(folder, "orders", orders(rows), rows),
        "logs": write_table(folder, "logs", logs(rows // 4), rows // 4),
    }
