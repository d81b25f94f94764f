"""Templates for nested columns in the Parquet scan. See `shapes` for the notation."""

from .model import Shape

WHERE = "«|WHERE qty > 25|WHERE buyer.home.city = 'c7'|WHERE buyer.age < 30 AND buyer.home IS NOT NULL|WHERE buyer IS NULL|WHERE labels['os'] = 'v2'|WHERE lines[1].units > 4»"

SHAPES = {
    "struct_leaves": Shape(f"SELECT «buyer.home.city|labels['os']|lines[2].sku», count(«buyer|buyer.home|labels»), max(«buyer.home.area|buyer.age|buyer.visits[2]») FROM $baskets {WHERE} GROUP BY 1"),
    "unnested_leaves": Shape(f"SELECT «x.sku|buyer.home.city|x IS NULL», count(*), max(«x.units|len(x.sizes)») FROM (SELECT buyer, unnest(lines) AS x FROM $baskets {WHERE}) GROUP BY 1"),
    "lambda_leaves": Shape(f"SELECT id, «len(lines)|[x.units + buyer.age FOR x IN lines][1]|[x.sku FOR x IN lines IF x.units > 3][1]|[len([y FOR y IN lines IF y.sku < x.sku]) FOR x IN lines][1]» FROM $baskets {WHERE}"),
    "whole_nested": Shape(f"SELECT id, to_json(«buyer|buyer.home|lines|lines[1]|labels»)::VARCHAR FROM $baskets {WHERE}"),
}  # fmt: skip
