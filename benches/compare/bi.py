"""The bi suite: SQL as BI tools and dbt generate it, on a star schema of order lines."""

from typing import Any

from generate import pick, write_table
from jobs import SAME, query
from question import Question

STORES = 500
PRODUCTS = 20_000
CHANNELS = ["web", "app", "store", "phone"]


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables as Parquet, so `form` is not used. An order has four lines."""

    def order(row: str) -> str:
        """The columns that an order shares with its lines."""
        return f"""{row} AS order_id, 'SO-' || hex(hash({row})) AS order_no,
            DATE '2023-01-01' + ({row} * 730 // {rows // 4})::INT AS day, {pick(0, rows // 20, row)} AS customer_id,
            {pick(1, STORES, row)} AS store_id, {CHANNELS}[1 + {pick(2, 4, row)}] AS channel"""

    sales = f"""i AS line_id, {order("(i // 4)")}, {pick(3, PRODUCTS)} AS product_id, 1 + {pick(4, 9)} AS quantity,
        ({pick(5, 40_000)} / 100)::DECIMAL(12, 2) AS price, ({pick(6, 2000)} / 100)::DECIMAL(12, 2) AS cost"""
    orders = f"""{order("i")}, ['card', 'invoice', 'wallet', 'cash'][1 + {pick(7, 4)}] AS payment,
        ({pick(8, 1500)} / 100)::DECIMAL(8, 2) AS shipping,
        [' Shipped', 'shipped ', 'RETURNED', 'in-transit', 'N/A', ''][1 + {pick(9, 6)}] AS status"""
    customers = f"i AS customer_id, 'Segment ' || {pick(1, 6)} AS segment, 'Country ' || {pick(2, 40)} AS country"
    products = f"i AS product_id, 'Category ' || {pick(1, 25)} AS category, 'Brand ' || {pick(2, 300)} AS brand"
    return {
        "sales": write_table(folder, "sales", sales, rows),
        "orders": write_table(folder, "orders", orders, rows // 4),
        "customers": write_table(folder, "customers", customers, rows // 20, parts=1),
        "products": write_table(folder, "products", products, PRODUCTS, parts=1),
        "stores": write_table(folder, "stores", "i AS store_id, 'Region ' || i % 20 AS region", STORES, parts=1),
    }


def chained_models(steps: int) -> str:
    """Each model summarizes the previous one and joins the summary back, so it reads it twice."""
    models = ["m0 AS (SELECT store_id, channel, sum(quantity) AS v FROM {sales} GROUP BY 1, 2)"]
    for step in range(steps):
        key = "channel" if step % 2 else "store_id"
        models.append(
            f"""m{step + 1} AS (SELECT m.store_id, m.channel, m.v + s.spread AS v FROM m{step} m
                JOIN (SELECT {key}, max(v) - min(v) AS spread FROM m{step} GROUP BY 1) s ON m.{key} = s.{key})"""
        )
    return f"WITH {', '.join(models)} SELECT channel, sum(v), min(v) FROM m{steps} GROUP BY channel"


def cleaning_models() -> str:
    """Each model rewrites one column and names it three times, so inlining them all is exponential."""
    fixes = [("", "unknown"), ("n/a", "unknown"), ("in-transit", "open"), ("lost", "open"), ("sent", "shipped")]
    models = ["c0 AS (SELECT payment, shipping, lower(trim(status)) AS status FROM {orders})"]
    models += [
        f"""c{step + 1} AS (SELECT payment, shipping,
            CASE WHEN status IS NULL THEN 'unknown' WHEN status = '{old}' THEN '{new}' ELSE status END AS status
            FROM c{step})"""
        for step, (old, new) in enumerate(fixes)
    ]
    return (
        f"WITH {', '.join(models)} SELECT status, payment, count(*), sum(shipping) FROM c{len(fixes)}"
        " WHERE status <> 'unknown' GROUP BY 1, 2"
    )


def merged_metrics() -> str:
    """A semantic layer computes each metric in its own CTE and merges them on the dimension."""
    sources = [(channel, year) for channel in CHANNELS for year in (2023, 2024)]
    metrics = [
        f"""{channel}_{year} AS (SELECT store_id, sum(shipping) AS shipping_{channel}_{year} FROM {{orders}}
            WHERE channel = '{channel}' AND year(day) = {year} GROUP BY 1)"""
        for channel, year in sources
    ]
    first, *others = (f"{channel}_{year}" for channel, year in sources)
    joins = " ".join(f"FULL JOIN {name} USING (store_id)" for name in others)
    return f"WITH {', '.join(metrics)} SELECT * FROM {first} {joins}"


def models() -> list[Question]:
    def reused(pl: Any, sales: Any) -> Any:
        totals = sales.group_by("customer_id", "channel").agg(revenue=pl.sum("price"), units=pl.sum("quantity"))
        sizes = totals.group_by("channel").agg(buyers=pl.len(), units=pl.sum("units"))
        best = totals.group_by("channel").agg(best=pl.max("revenue"))
        overall = totals.select(pl.n_unique("customer_id"))
        return sizes.join(best, on="channel").join(overall, how="cross")

    tiles = " UNION ALL ".join(
        f"SELECT '{key}' AS tile, {key}::VARCHAR AS label, count(*) AS n, sum(shipping) AS total"
        f" FROM ranked_orders WHERE visit {test} GROUP BY {key}"
        for key, test in [("channel", "= 1"), ("payment", "= 1"), ("store_id", "> 1"), ("status", "> 3")]
    )
    return [
        query("chain of CTEs", chained_models(6)),
        query("cleaning CTEs", cleaning_models()),
        query("metrics merged by FULL JOIN", merged_metrics()),
        query(
            "reused CTE",
            """WITH totals AS (SELECT customer_id, channel, sum(price) AS revenue, sum(quantity) AS units
                               FROM {sales} GROUP BY 1, 2)
               SELECT channel, buyers, all_units, best, (SELECT count(DISTINCT customer_id) FROM totals)
               FROM (SELECT channel, count(*) AS buyers, sum(units) AS all_units FROM totals GROUP BY 1) sizes
               JOIN (SELECT channel, max(revenue) AS best FROM totals GROUP BY 1) leaders USING (channel)""",
            reused,
            SAME,
        ),
        query(
            "reused view",
            f"""CREATE OR REPLACE VIEW ranked_orders AS
                SELECT *, row_number() OVER (PARTITION BY customer_id ORDER BY order_id) AS visit FROM {{orders}};
                {tiles}""",
        ),
    ]


def reports() -> list[Question]:
    def crosstab(pl: Any, sales: Any) -> Any:
        return sales.group_by("store_id").agg(
            pl.when(pl.col("day").dt.month() == month).then(value).otherwise(0).sum().alias(f"v{month}_{number}")
            for month in range(1, 13)
            for number, value in enumerate([pl.col("price"), pl.col("cost") * pl.col("quantity")])
        )

    sums = ", ".join(
        f"sum(CASE WHEN month(day) = {month} THEN {value} ELSE 0 END)"
        for month in range(1, 13)
        for value in ["price", "cost * quantity"]
    )
    return [
        query("conditional sums", f"SELECT store_id, {sums} FROM {{sales}} GROUP BY store_id", crosstab, SAME),
        query(
            "filtered LEFT JOINs",
            """SELECT p.category, o.payment, count(*), sum(s.price) FROM {sales} s
               LEFT JOIN {orders} o ON s.order_id = o.order_id
               LEFT JOIN {products} p ON s.product_id = p.product_id
               LEFT JOIN {stores} t ON s.store_id = t.store_id
               WHERE upper(t.region) = 'REGION 7' GROUP BY 1, 2""",
            lambda pl, sales, orders, products, stores: sales.join(orders, on="order_id", how="left")
            .join(products, on="product_id", how="left")
            .join(stores, on="store_id", how="left")
            .filter(pl.col("region").str.to_uppercase() == "REGION 7")
            .group_by("category", "payment")
            .agg(pl.len(), pl.sum("price")),
            SAME,
        ),
        query(
            "top-N by LATERAL",
            """SELECT t.region, t.store_id, best.price FROM {stores} t, LATERAL
               (SELECT price FROM {sales} s WHERE s.store_id = t.store_id ORDER BY price DESC LIMIT 3) best""",
            lambda pl, stores, sales: sales.group_by("store_id")
            .agg(pl.col("price").top_k(3))
            .join(stores, on="store_id")
            .explode("price")
            .select("region", "store_id", "price"),
        ),
    ]


def questions() -> list[Question]:
    return [*reports(), *models()]
