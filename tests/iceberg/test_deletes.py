"""Random position deletes, deletion vectors and equality deletes, against a model of the rows."""

import copy
import random

import pytest

from .conftest import CODECS, SEEDS, bag
from .writer import Table, field

NAMES = {1: "id", 2: "p", 3: "k", 4: "s", 6: "x", 7: "late"}
LATE_DEFAULT = 1


class Model:
    """Applies each delete to the rows when it is committed. A row maps field IDs to values."""

    def __init__(self, root, seed):
        self.random = random.Random(seed)
        self.types = {1: "long", 2: "int", 3: "int", 4: "string", 6: "int"}
        self.table = Table(root, self.fields(self.types), compression=CODECS[seed % 2])
        # Each data file with all its rows, and the positions that are deleted in any way or by position.
        self.files, self.next_id = [], 0

    def fields(self, ids):
        def own(number):
            default = {"initial-default": LATE_DEFAULT} if number == 7 else {}
            return field(number, NAMES[number], self.types[number], **default)

        return [field(5, "point", [own(6)]) if number == 6 else own(number) for number in ids]

    def value(self, number):
        return self.random.choice([None, "", "a"] if number == 4 else [None, 0, 1, 2])

    def as_stored(self, row, ids):
        stored = {NAMES[number]: row.get(number) for number in ids if number != 6}
        # A NULL struct and a struct of NULL have the same key.
        is_null = row.get(6) is None and row[1] % 2 == 0
        return stored | ({"point": None if is_null else {"x": row[6]}} if 6 in ids else {})

    def partition(self):
        return tuple(self.value(2) for _ in self.table.specs[-1])

    def append(self):
        partition, rows = self.partition(), []
        for _ in range(self.random.randint(1, 20)):
            row = {number: self.value(number) for number in self.types} | {1: self.next_id}
            rows.append({7: LATE_DEFAULT} | row | dict(zip([2], partition, strict=False)))
            self.next_id += 1
        entry = self.table.write([self.as_stored(row, self.types) for row in rows], partition=partition)
        self.files.append((entry, rows, set(), set()))

    def delete_positions(self):
        entry, rows, deleted, by_position = self.random.choice(self.files)
        positions = self.random.sample(range(len(rows)), min(len(rows), 3))
        deleted.update(positions)
        by_position.update(positions)
        path, place = entry["file_path"], {"spec": entry["spec"], "partition": entry["partition"].values()}
        vectors = [it for it in self.table.files if it.get("content_offset") and it["referenced_data_file"] == path]
        if vectors or self.random.random() < 0.3:
            self.table.files = [it for it in self.table.files if it not in vectors]
            self.table.write_vector(path, by_position, **place)
        else:
            pairs = [(path, position) for position in positions]
            if self.random.random() < 0.5:
                self.table.delete_positions(pairs, referenced_data_file=path, **place)
            else:
                self.table.delete_positions([*pairs, ("/removed.parquet", 0)], **place)

    def delete_keys(self):
        r, known = self.random, list(self.types)
        ids = r.sample(known, r.choice([1, 2, 2, 3]))
        spec = r.randrange(len(self.table.specs))
        partition = {f"p{idx}": self.value(2) for idx, _ in enumerate(self.table.specs[spec])}
        keys = [{number: self.value(number) for number in known} | {1: r.randrange(self.next_id)} for _ in range(2)]
        # The file may have more columns than its key, in any order.
        stored = r.sample(known, len(known)) if r.random() < 0.5 else ids
        rows = [self.as_stored(key, stored) for key in keys]
        self.table.delete_keys(rows, self.fields(stored), ids, spec=spec, partition=partition.values())
        for entry, rows, deleted, _ in self.files:
            is_in_scope = not partition or (entry["spec"], entry["partition"]) == (spec, partition)
            if is_in_scope and entry["sequence"] <= len(self.table.snapshots):
                for position, row in enumerate(rows):
                    if any(all(row.get(number) == key[number] for number in ids) for key in keys):
                        deleted.add(position)

    def evolve(self):
        action = self.random.choice(["partition", "partition", "promote", "add", "drop"])
        if action == "partition":
            self.table.partition_by(*self.random.choice([[], [(2, "identity")], [(2, "identity")]]))
            return
        if action == "drop":
            self.types.pop(4, None)
        else:
            self.types |= {2: "long", 3: "long", 6: "long"} if action == "promote" else {7: "int"}
        self.table.schemas.append(self.fields(self.types))

    def rows(self):
        live = (row for _, rows, deleted, _ in self.files for at, row in enumerate(rows) if at not in deleted)
        return [self.as_stored(row, self.types) for row in live]


@pytest.mark.parametrize("seed", SEEDS)
def test_every_snapshot_of_random_deletes(swath, seed):
    model, cases = Model(swath.directory / "t", seed), []
    r = model.random
    model.append()
    for number in range(1, 21):
        steps = [model.append, model.append, model.delete_positions, model.delete_keys, model.evolve]
        for step in r.choices(steps, k=r.randint(1, 5)):
            step()
        model.table.commit()
        rows, table, wanted = copy.deepcopy(model.rows()), f"'t' AT (VERSION => {number})", r.randrange(3)
        cases.append((f"FROM {table}", rows))
        cases.append((f"SELECT count(*) AS n FROM {table}", [{"n": len(rows)}]))
        cases.append(
            (f"SELECT id FROM {table} WHERE p = {wanted}", [{"id": it["id"]} for it in rows if it["p"] == wanted])
        )
        cases.append((f"SELECT count(*) AS n FROM (FROM {table} LIMIT 9)", [{"n": min(9, len(rows))}]))
    for (query, rows), found in zip(cases, swath.tables([query for query, _ in cases]), strict=True):
        assert bag(sorted(it.items()) for it in found.to_pylist()) == bag(sorted(it.items()) for it in rows), query


def test_upserts_with_many_delete_files(swath):
    """Each commit deletes a key and writes it again, as Flink does."""
    key = field(1, "key", "int")
    table = Table(swath.directory / "t", [key, field(2, "version", "int")])
    for version in range(1, 301):
        table.delete_keys([{"key": version % 7 or None}], [key], [1], sequence=version)
        table.write([{"key": version % 7 or None, "version": version}], sequence=version)
    table.commit()
    assert swath.lines("SELECT version FROM 't' ORDER BY 1") == [str(it) for it in range(294, 301)]


def test_the_keys_count_against_the_memory_limit(swath):
    key = field(1, "key", "string")
    table = Table(swath.directory / "t", [key])
    table.write([{"key": "a"}])
    table.commit().delete_keys([{"key": f"{n:0200000}"} for n in range(400)], [key], [1])
    table.commit()
    assert swath.lines("FROM 't'") == ["a"]
    assert "memory" in swath.error("FROM 't'", "--memory", "50MB")
