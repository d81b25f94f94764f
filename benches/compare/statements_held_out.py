"""Scripts on the data of `statements` that show whether tuning carries over. Do not read or tune for them."""

from question import Question
from statements import ACCOUNT_TOTALS, LOAD_ACCOUNTS, key, script


def questions() -> list[Question]:
    def reading(row: int) -> str:
        values = (f"{key(row * 40 + n, 2000) - 1000}.5" if (row + n) % 9 else "NULL" for n in range(40))
        return f"(TIMESTAMP '2025-01-01 {row // 60 % 24:02}:{row % 60:02}:00', {', '.join(values)})"

    def close_account(number: int) -> list[str]:
        return [
            f"INSERT INTO closed SELECT * FROM accounts WHERE id = {key(number)}",
            f"DELETE FROM accounts WHERE id = {key(number)}",
        ]

    return [
        script(
            "held-out 1",
            "CREATE TABLE counters (name VARCHAR PRIMARY KEY, hits BIGINT)",
            *(
                f"INSERT INTO counters VALUES ('page {key(n, 70)}', {n})"
                " ON CONFLICT (name) DO UPDATE SET hits = counters.hits + excluded.hits"
                for n in range(200)
            ),
            "SELECT * FROM counters",
        ),
        script(
            "held-out 2",
            f"CREATE TABLE readings (taken TIMESTAMP, {', '.join(f'c{n} DOUBLE' for n in range(40))})",
            *(f"INSERT INTO readings VALUES {', '.join(map(reading, range(n, n + 25)))}" for n in range(0, 750, 25)),
            f"SELECT max(taken) AS taken, {', '.join(f'sum(c{n}) AS c{n}' for n in range(40))} FROM readings",
        ),
        script(
            "held-out 3",
            LOAD_ACCOUNTS,
            "CREATE TABLE closed AS SELECT * FROM accounts LIMIT 0",
            *(statement for n in range(100) for statement in close_account(n)),
            "SELECT * FROM closed",
            ACCOUNT_TOTALS,
        ),
        script(
            "held-out 4",
            "CREATE TABLE sample AS SELECT * FROM {csv}",
            *(
                "SELECT id, owner, balance FROM sample"
                f" WHERE id IN ({', '.join(str(key(n * 30 + m, 1000)) for m in range(30))})"
                " ORDER BY balance DESC, id LIMIT 5"
                for n in range(250)
            ),
        ),
    ]
