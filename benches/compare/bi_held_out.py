"""Jobs on the data of `bi` that show whether tuning carries over. Do not read or tune for them."""

from typing import Any

from bi import CHANNELS
from jobs import SAME, query
from question import Question


def questions() -> list[Question]:
    def scorecard(pl: Any, sales: Any) -> Any:
        values = [(pl.col("price") - pl.col("cost")) * pl.col("quantity"), pl.lit(1)]
        return sales.select(
            pl.when((pl.col("channel") == channel) & pl.col("quantity").is_between(low, low + 2))
            .then(value)
            .otherwise(0)
            .sum()
            .alias(f"{channel}_{low}_{number}")
            for channel in CHANNELS
            for low in (1, 4, 7)
            for number, value in enumerate(values)
        )

    measures = ", ".join(
        f"sum(CASE WHEN channel = '{channel}' AND quantity BETWEEN {low} AND {low + 2} THEN {value} ELSE 0 END)"
        for channel in CHANNELS
        for low in (1, 4, 7)
        for value in ["(price - cost) * quantity", "1"]
    )
    return [
        query("held-out 1", f"SELECT {measures} FROM {{sales}}", scorecard, SAME),
        query(
            "held-out 2",
            """WITH monthly AS (
                   SELECT brand, year(day) * 12 + month(day) AS period, sum(price) AS revenue, sum(quantity) AS units
                   FROM {sales} s JOIN {products} p USING (product_id) GROUP BY 1, 2)
               SELECT this.period, sum(this.revenue), sum(this.revenue - earlier.revenue), sum(last_year.units)
               FROM monthly this
               JOIN monthly earlier ON earlier.brand = this.brand AND earlier.period = this.period - 1
               JOIN monthly last_year ON last_year.brand = this.brand AND last_year.period = this.period - 12
               GROUP BY 1""",
            chdb=SAME,
        ),
        query(
            "held-out 3",
            """SELECT c.segment, count(DISTINCT s.order_id), sum(s.cost) FROM {sales} s
               LEFT JOIN {orders} o ON s.order_no = o.order_no
               LEFT JOIN {customers} c ON o.customer_id = c.customer_id
               WHERE substring(c.country, 9) IN ('3', '14') AND lower(trim(o.status)) = 'shipped' GROUP BY 1""",
            lambda pl, sales, orders, customers: sales.drop("customer_id")
            .join(orders, on="order_no", how="left")
            .join(customers, on="customer_id", how="left")
            .filter(
                pl.col("country").str.slice(8).is_in(["3", "14"]),
                pl.col("status").str.strip_chars(" ").str.to_lowercase() == "shipped",
            )
            .group_by("segment")
            .agg(pl.n_unique("order_id"), pl.sum("cost")),
            SAME,
        ),
        query(
            "held-out 4",
            """SELECT c.segment, recent.payment, count(*), sum(recent.shipping) FROM {customers} c
               LEFT JOIN LATERAL (SELECT payment, shipping FROM {orders} o WHERE o.customer_id = c.customer_id
                                  ORDER BY day DESC, order_id DESC LIMIT 1) recent ON true
               GROUP BY 1, 2""",
        ),
    ]
