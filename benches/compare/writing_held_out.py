"""Jobs on the data of `writing` that show whether tuning carries over. Do not read or tune for them."""

from jobs import SAME
from question import Question
from writing import COLUMNS, write


def questions() -> list[Question]:
    return [
        write(
            "held-out 1",
            "SELECT *, lead(id) OVER (PARTITION BY account ORDER BY changed) AS replaced_by FROM {log}",
            lambda pl, log: log.with_columns(replaced_by=pl.col("id").shift(-1).over("account", order_by="changed")),
            columns=[*COLUMNS, "replaced_by"],
        ),
        write(
            "held-out 2",
            "SELECT *, account % 250 AS bucket FROM {log} WHERE state <> 'new'",
            lambda pl, log: log.filter(pl.col("state") != "new").with_columns(bucket=pl.col("account") % 250),
            form="csv",
            partition_by="bucket",
            columns=[*COLUMNS, "bucket"],
        ),
        write(
            "held-out 3",
            "SELECT DISTINCT ON (email) * FROM {csv} ORDER BY email, changed",
            lambda pl, csv: csv.filter(pl.col("changed") == pl.min("changed").over("email")).sort("email"),
            is_sorted=True,
        ),
        write(
            "held-out 4",
            """SELECT * FROM {log} WHERE account NOT IN (SELECT account FROM {fragments} WHERE state = 'closed')
               UNION ALL SELECT * FROM {fragments} WHERE state = 'closed'""",
            lambda pl, log, fragments: pl.concat(
                [
                    log.join(fragments.filter(pl.col("state") == "closed"), on="account", how="anti"),
                    fragments.filter(pl.col("state") == "closed"),
                ]
            ),
            SAME,
        ),
    ]
