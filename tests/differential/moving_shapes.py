"""Templates for moving aggregates; see `shapes`. DuckDB breaks the ties of `mode` differently."""

from .model import SMALL, Shape

EXCLUDE = "«|||EXCLUDE CURRENT ROW|EXCLUDE GROUP|EXCLUDE TIES»"
FRAME = "«id ROWS|qty GROUPS» BETWEEN «3|200|UNBOUNDED» PRECEDING AND «CURRENT ROW|2 FOLLOWING»"
OVER = f"«||FILTER (WHERE id % 3 > 0)» OVER («|PARTITION BY store» ORDER BY {FRAME} {EXCLUDE})"

SHAPES = {
    "moving_aggregate": Shape(f"SELECT id, «median(qty)|quantile_cont(qty, 0.25)|count(DISTINCT «tag|qty»)|regr_avgx(id, qty)» {OVER} FROM $sales", SMALL),
    "window_quantile": Shape(f"SELECT id, quantile_disc(«qty|price|day», «0.25|0.5|1») {OVER} FROM $sales", SMALL),
    "collected_frames": Shape("SELECT id, «list(«qty|tag|price»)|string_agg(«tag|note», '«, |»')» OVER («|PARTITION BY store|PARTITION BY cust» ORDER BY id ROWS BETWEEN «3 PRECEDING AND CURRENT ROW|1 FOLLOWING AND 2 FOLLOWING») FROM $sales", SMALL),
}  # fmt: skip
