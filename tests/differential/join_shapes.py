"""Templates for joins that must not list all pairs of rows. `shapes` describes the notation."""

from .model import SMALL, Shape

KEY = "«a.tag = b.tag|a.store = b.store|a.odd * 0 = b.odd * 0|a.tag IS NOT DISTINCT FROM b.tag»"
EITHER = "(«a.item = b.item|a.price = b.price AND b.qty > 0» OR «a.code = b.code|a.odd = b.odd|a.code = b.code OR a.qty IS NULL AND b.qty IS NULL»)"
BAND = "«abs(a.item - b.item) < 2|abs(b.price - a.price) <= 0.05|0.25 >= abs(a.odd - b.odd)|abs(a.item - b.weight) < 1.5»"
PAIRS = "SELECT count(*), count(a.id), count(b.item), sum(a.id % 100 * b.item) FROM $sales a «|LEFT|RIGHT|FULL» JOIN $items b ON"

SHAPES = {
    "exists with frequent keys": Shape(f"SELECT count(*), sum(a.qty) FROM «$sales|$items» a WHERE «|a.qty = 1 OR» «|NOT» EXISTS (SELECT 1 FROM «$events|$items» b WHERE {KEY} «|AND a.qty <> b.qty|AND a.qty + b.qty = 50»)", SMALL),
    "row not in": Shape("SELECT count(*), sum(id) FROM $sales WHERE «(item, qty) NOT IN (SELECT item, qty|(item, tag, store) NOT IN (SELECT item, tag, store» FROM $items)", SMALL),
    "join on alternatives": Shape(f"{PAIRS} {EITHER} «|AND a.qty < b.qty|AND {KEY}»", SMALL),
    "join to groups with a constant key": Shape("SELECT b.qty, count(*), sum(n) FROM $items a «|LEFT|FULL» JOIN (SELECT qty, item, count(*) AS n FROM $sales WHERE qty = «1|3» GROUP BY qty, item) b ON a.item = b.item GROUP BY b.qty", SMALL),
    "joins in a scalar subquery": Shape("SELECT count(*) FROM $sales WHERE qty < (SELECT max(a.qty) FROM $sales a, $items b, $items c WHERE a.item = b.item AND b.item = c.item AND c.qty «= 1|> 3»)", SMALL),
    "band join": Shape(f"{PAIRS} {BAND} «|AND a.store = b.store»", SMALL),
    "band join of variable width": Shape(f"{PAIRS} «abs(a.item - b.item) < «a|b».qty|abs(a.price - b.price) <= «a|b».price * 0.01|abs(a.odd - b.odd) «<|<=» «a|b».odd» «|AND a.store = b.store»", SMALL),
    "lateral top-n": Shape("SELECT a.item, l.id FROM $items a, LATERAL (SELECT id FROM $sales b WHERE b.item = a.item ORDER BY price «|DESC», id LIMIT «1|3» «|OFFSET 2») l «|WHERE a.qty > 10|WHERE a.tag IS NULL OR l.id > 9|WHERE a.item % 3 = 0 AND a.qty < 30»", SMALL),
}  # fmt: skip
