"""Random statements over a table `@t`, each with its equivalent for DuckDB."""

import dataclasses
import random

# The value of each column as a function of an integer `n`. `k` is the partition key.
COLUMNS = {
    "v": "(n % 50)::INTEGER",
    "big": "9007199254740993 + n",
    "tiny": "(n % 100)::TINYINT",
    "x": "n::DOUBLE / 8",
    "price": "((n % 1000) * 0.01)::DECIMAL(12,2)",
    "wide": "(n || '123456789012345678.000001')::DECIMAL(38,6)",
    "s": "repeat('é' || (n % 9), n % 8)",
    "flag": "n % 3 = 0",
    "d": "DATE '1969-12-01' + (n % 90)::INTEGER",
    "ts": "('2024-02-29 12:00:00.' || (100000 + n))::TIMESTAMP",
    "tz": "('2024-03-31 01:00:00.' || (100000 + n) || '+02:00')::TIMESTAMPTZ",
    "bytes": "('b' || n)::BLOB",
    "items": "[n, NULL, n + 1][1:n % 4]",
    "point": "{'a': nullif(n % 4, 0), 'b': ['p' || n]}",
    "tags": "map(['m' || (n % 3)], [n])",
    "k": "['a', 'b c', 'x/y=é'][n % 3 + 1]",
}
ID_MAX = 300


@dataclasses.dataclass(frozen=True)
class Kind:
    storage: str
    is_partitioned: bool = False
    has_key: bool = False

    @property
    def is_files(self) -> bool:
        return self.storage in ("parquet", "delta")

    def __str__(self) -> str:
        return self.storage + "-partitioned" * self.is_partitioned + "-keyed" * self.has_key


KINDS = [Kind(storage, has_key=flag) for storage in ("memory", "catalog") for flag in (False, True)]
KINDS += [Kind(storage, is_partitioned=flag) for storage in ("parquet", "delta") for flag in (False, True)]


@dataclasses.dataclass(frozen=True)
class Step:
    sql: str = ""
    # What DuckDB runs instead. If there is none, the results of `sql` are compared too.
    model: str | None = None
    # A Python expression over `table`, with which the deltalake package makes the change.
    peer: str = ""
    # How many steps a RESTORE goes back.
    undo_count: int = 0
    # Whether earlier versions are no longer restored.
    ends_history: bool = False
    # BEGIN, COMMIT or ROLLBACK.
    control: str = ""


class Generator:
    def __init__(self, seed: int, kind: Kind) -> None:
        self.random, self.kind = random.Random(f"{seed}-{kind}"), kind
        self.columns = ["v", "s", *self.random.sample(sorted(COLUMNS.keys() - {"v", "s", "k"}), 5), "k"]
        self.added: list[str] = []
        self.load_count = 0

    def macro(self) -> str:
        """Defines the source of all rows. Each column has its NULLs in other rows."""
        values = (f"CASE WHEN n % {7 + at} > 0 THEN {COLUMNS[name]} END AS {name}" for at, name in enumerate(self.columns))
        numbers = "SELECT id, (id * 31 + salt) % 9973 AS n FROM range(low, high, stride) r(id)"
        return f"CREATE TEMP MACRO gen(low, high, stride, salt) AS TABLE SELECT id, {', '.join(values)} FROM ({numbers})"

    def create(self, definitions: str) -> Step:
        rules = ", PRIMARY KEY (id), CHECK (v >= 0)" * self.kind.has_key
        table = f"CREATE TABLE @t ({definitions}{rules}); INSERT INTO @t FROM gen(0, 200, 1, 0)"
        options = f"FORMAT {self.kind.storage}, ROW_GROUP_SIZE 16" + ", PARTITION_BY (k)" * self.kind.is_partitioned
        return Step(f"COPY (FROM gen(0, 200, 1, 0)) TO 't/' ({options})" if self.kind.is_files else table, table)

    def step(self) -> Step:
        weights = {self.insert: 4, self.update: 5, self.delete: 3, self.merge: 6, self.match_twice: 1, self.truncate: 0.4}
        if self.kind.is_files:
            weights |= {self.load: 3, self.optimize: 1}
        if self.kind.storage != "parquet":
            weights |= {self.add_column: 1}
        if self.kind.storage == "delta":
            weights |= {self.vacuum: 1, self.restore: 2, self.peer: 4}
        if self.kind.has_key:
            weights |= {self.upsert: 6, self.violate: 2}
        return self.random.choices(list(weights), list(weights.values()))[0]()

    def steps(self, count: int) -> list[Step]:
        """At least so many, of which about half are in transactions."""
        steps: list[Step] = []
        while len(steps) < count:
            steps += self.transaction() if self.random.random() < 0.25 else [self.step()]
        return steps

    def transaction(self) -> list[Step]:
        """Later steps rely on added columns and loaded files, so only a block that must commit has those."""
        end = self.pick("COMMIT", "COMMIT", "ROLLBACK")
        choices = [self.insert, self.update, self.delete, self.merge] * 4 + [self.truncate]
        if self.kind.has_key:
            choices += [self.upsert] * 4 + [self.violate]
        elif end == "ROLLBACK":
            choices += [self.match_twice]
        else:
            choices += [self.load] * 3 * self.kind.is_files + [self.add_column] * (self.kind.storage != "parquet")
        body = [self.random.choice(choices)() for _ in range(self.random.randint(1, 5))]
        return [Step(control="BEGIN"), *body, Step(control=end)]

    def pick(self, *choices: str) -> str:
        return self.random.choice(choices)

    def source(self) -> str:
        low, length = self.random.randrange(ID_MAX), self.random.choice([0, 1, 20, 60, 150])
        return f"gen({low}, {low + length}, {self.pick('1', '1', '7')}, {self.random.randrange(1000)})"

    def condition(self) -> str:
        low, value = self.random.randrange(ID_MAX), self.random.randrange(50)
        return self.pick(
            f"t.id = {low}",
            f"t.id BETWEEN {low} AND {low + 40}",
            f"t.id % 5 = {low % 5}",
            f"t.v < {value}",
            f"NOT (t.v > {value} OR t.s LIKE 'é1%')",
            f"t.{self.pick(*self.columns)} IS NULL",
            "t.k = " + self.pick("'a'", "'b c'", "'x/y=é'", "'new'"),
            f"t.k <> 'a' AND t.id > {low}",
        )

    def where(self) -> str:
        subquery = self.pick(
            f"t.id IN (SELECT id FROM {self.source()})",
            f"t.v NOT IN (SELECT v FROM {self.source()}) AND t.id % 2 = 0",
            f"EXISTS (SELECT 1 FROM {self.source()} e WHERE e.v = t.v AND e.k = t.k)",
            "t.v > (SELECT max(v) - 9 FROM @t)",
        )
        return " WHERE " + self.pick(self.condition(), self.condition(), subquery)

    def assignments(self, source: str = "") -> str:
        own = {"v": "t.v + 1", "s": "t.k || t.v", "k": self.pick("'a'", "'new'")}
        values = []
        for name in self.random.sample(self.columns, self.random.choice([1, 1, 2, len(self.columns)])):
            value = f"{source}.{name}" if source else f"(SELECT {name} FROM gen(1, 2, 1, {self.random.randrange(99)}))"
            values.append(f"{name} = {self.pick(value, value, own.get(name, value), own.get(name, 'NULL'), 'NULL')}")
        return ", ".join(values + [f"{name} = t.id" for name in self.added if self.random.random() < 0.4])

    def returning(self) -> str:
        return self.pick("", "", " RETURNING id, v + 1 AS w, k")

    def insert(self) -> Step:
        return Step(f"INSERT INTO @t BY NAME SELECT * FROM {self.source()}" + ("" if self.kind.is_files else self.returning()))

    def update(self) -> Step:
        alone = self.assignments() + self.pick("", self.where(), self.where(), self.where()) + self.returning()
        joined = f"{self.assignments('u')} FROM {self.source()} u WHERE t.id = u.id"
        return Step(f"UPDATE @t AS t SET {self.pick(alone, alone, joined)}")

    def delete(self) -> Step:
        joined = f" USING {self.source()} u WHERE t.v = u.v AND {self.condition()}"
        return Step("DELETE FROM @t AS t" + self.pick(self.where() + self.returning(), joined))

    def merge(self) -> Step:
        names = ["id", *self.columns]
        clauses = [
            f"MATCHED AND {self.condition()} THEN {self.pick('DELETE', 'DO NOTHING')}",
            f"MATCHED AND u.v > t.v THEN UPDATE SET {self.assignments('u')}",
            f"MATCHED THEN UPDATE SET {self.assignments('u')}",
            "NOT MATCHED AND u.v < 9 THEN INSERT (id, s) VALUES (u.id, u.k)",
            f"NOT MATCHED THEN INSERT ({', '.join(names)}) VALUES (u.{', u.'.join(names)})",
            f"NOT MATCHED BY SOURCE AND {self.condition()} THEN UPDATE SET v = t.v + 2, k = 'a'",
            f"NOT MATCHED BY SOURCE AND {self.condition()} THEN DELETE",
        ]
        chosen = sorted(self.random.sample(clauses, self.random.randint(1, 5)), key=clauses.index)
        # With a key, deleting and inserting one ID would depend on the order of the clauses.
        on = "t.id = u.id" + ("" if self.kind.has_key else self.pick("", "", " AND t.k = u.k", " AND t.k = 'a'"))
        return Step(f"MERGE INTO @t AS t USING {self.source()} u ON {on} WHEN {' WHEN '.join(chosen)}")

    def match_twice(self) -> Step:
        key = self.random.randrange(ID_MAX)
        source = f"(VALUES ({key}, 1), ({key}, 2)) u(id, v)"
        return Step(
            f"MERGE INTO @t AS t USING {source} ON t.id = u.id WHEN MATCHED THEN UPDATE SET v = u.v",
            f"SELECT error('two matches for ' || id) FROM @t WHERE id = {key}",
        )

    def upsert(self) -> Step:
        update = f"UPDATE SET {self.assignments('excluded')}"
        action = self.pick("NOTHING", update, f"{update} WHERE excluded.v > t.v")
        return Step(f"INSERT INTO @t AS t BY NAME SELECT * FROM {self.source()} WHERE true ON CONFLICT (id) DO {action}")

    def violate(self) -> Step:
        return Step(f"UPDATE @t AS t SET {self.pick('v = v - 10', 'id = -1', 'id = NULL')} WHERE {self.condition()}")

    def truncate(self) -> Step:
        return Step("TRUNCATE @t", "TRUNCATE @t")

    def load(self) -> Step:
        self.load_count += 1
        rows = f"FROM gen({self.load_count * 1000}, {self.load_count * 1000 + 30}, 1, 0)"
        loads = "; COPY INTO @t FROM 'raw' (ON_UNRECORDED 'load')" * self.random.randint(1, 2)
        sql = f"COPY ({rows}) TO 'raw/{self.load_count}.parquet'{loads}"
        return Step(sql, f"INSERT INTO @t BY NAME {rows}", ends_history=True)

    def add_column(self) -> Step:
        self.added.append(f"added{self.random.randrange(10**9)}")
        sql = f"ALTER TABLE @t ADD COLUMN {self.added[-1]} {self.pick('BIGINT', 'VARCHAR')}"
        return Step(sql, sql)

    def optimize(self) -> Step:
        return Step("OPTIMIZE @t", "")

    def vacuum(self) -> Step:
        is_forced = self.random.random() < 0.6
        return Step("VACUUM @t" + " RETAIN 0 HOURS FORCE" * is_forced, "", ends_history=is_forced)

    def restore(self) -> Step:
        # The added columns may be gone afterwards.
        self.added.clear()
        return Step(undo_count=self.random.randint(1, 4))

    def peer(self) -> Step:
        condition = f"id % 7 = {self.random.randrange(7)}"
        changes = {
            f"table.delete('{condition}')": f"DELETE FROM @t WHERE {condition}",
            f"table.update({{'v': 'v + 3'}}, predicate='{condition}')": f"UPDATE @t SET v = v + 3 WHERE {condition}",
            "table.optimize.compact()": "",
            "table.create_checkpoint()": "",
        }
        call = self.pick(*changes)
        return Step(model=changes[call], peer=call)
