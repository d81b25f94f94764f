"""Shapes for the functions over JSON strings and lists."""

from .model import SMALL, Shape

DOCUMENTS = "(SELECT id, to_json({'id': id, 'o': {'tag': tag, 'l': [qty, item]}, 'qty': qty})::VARCHAR AS j FROM $returns)"
STRUCTURE = """'{"qty": "BIGINT", "z": "VARCHAR", "o": {"tag": "VARCHAR", "l": ["BIGINT"]}}'"""
MEASURES = ", ".join(f"nullif(qty, {number}) AS m{number}" for number in range(17))

SHAPES = {
    "json_paths": Shape(f"SELECT id, j ->> '«qty|id|z»' AS a, j -> 'o' ->> 'tag' AS b, «j|j::JSON» ->> '/o/l/«0|1|2»' AS c FROM {DOCUMENTS}", SMALL),
    "computed_structs": Shape(f"SELECT id, s.qty, s.o.tag, «s.z|s.o.l[2]» AS c FROM (SELECT id, from_json(j, {STRUCTURE}) AS s FROM {DOCUMENTS}) «|WHERE s.qty > 2»", SMALL),
    "subscripts": Shape("SELECT id, ([{'t': tag, 'q': qty}, NULL, {'t': 'x', 'q': item}][«1|-1|id % 9 - 4»]).«t|q» AS a, (MAP {'a': qty, 'b': item})['«a|b|z»'] AS b FROM $returns", SMALL),
    "wide_unpivot": Shape(f"SELECT id, k, v FROM (UNPIVOT (SELECT id, {MEASURES}, item::«BIGINT|DOUBLE» AS m17 FROM $returns) ON COLUMNS('^m') INTO NAME k VALUE v) «|WHERE v > 2|WHERE k = 'm3'»", SMALL),
}  # fmt: skip
