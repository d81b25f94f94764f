//! What `.help copy` and the like say about SQL statements.

use std::fmt;

pub(super) struct StatementHelp {
    /// The words that find it, in lower case.
    pub names: &'static str,
    syntax: &'static str,
    help: &'static str,
    example: &'static str,
    /// The page of the manual, below `docs` and without its extension.
    page: &'static str,
}

impl fmt::Display for StatementHelp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StatementHelp { syntax, help, example, page, .. } = self;
        writeln!(f, "{syntax}\n  {help}\n  Example: {example};\n  More in docs/{page}.md")
    }
}

#[rustfmt::skip]
pub(super) const STATEMENTS: &[StatementHelp] = &[
    StatementHelp { names: "select from with", syntax: "[WITH name AS (query)] SELECT columns FROM source [WHERE ...] [GROUP BY ...] [ORDER BY ...] [LIMIT n]",
        help: "Reads a table, a file, a directory or a pattern.",
        example: "SELECT region, sum(amount) FROM 'sales' WHERE year = 2024 GROUP BY ALL", page: "reference/queries" },
    StatementHelp { names: "copy to export", syntax: "COPY table | (query) TO 'location' [(option, ...)]",
        help: "Writes a file or a directory. The options include FORMAT, PARTITION_BY, APPEND, OVERWRITE,\n  COMPRESSION, HEADER, DELIMITER, FORCE_QUOTE and SHEET.",
        example: "COPY (FROM 'sales') TO 'lake' (FORMAT parquet, PARTITION_BY (year))", page: "guide/export-files" },
    StatementHelp { names: "copy from", syntax: "COPY table [(columns)] FROM 'location' [(option, ...)]",
        help: "Appends the rows of files to a table.",
        example: "COPY orders FROM 'orders.csv' (HEADER)", page: "guide/change-rows" },
    StatementHelp { names: "copy into", syntax: "COPY INTO table FROM 'location' | (query)",
        help: "Appends the files that earlier runs have not loaded.",
        example: "COPY INTO 'lake' FROM 'inbox'", page: "guide/load-new-files" },
    StatementHelp { names: "import database duckdb", syntax: "IMPORT DATABASE 'directory'",
        help: "Creates and loads the tables, views and other objects that DuckDB's EXPORT DATABASE has written.",
        example: "IMPORT DATABASE 'exported'", page: "reference/tables" },
    StatementHelp { names: "create table", syntax: "CREATE [OR REPLACE] [TEMP] TABLE name (column type, ...) | AS query",
        help: "Creates a table. It is kept if a catalog is open, or if its name is a location.",
        example: "CREATE TABLE totals AS SELECT region, sum(amount) FROM 'sales' GROUP BY ALL", page: "reference/tables" },
    StatementHelp { names: "create view", syntax: "CREATE [OR REPLACE] [TEMP] VIEW name AS query",
        help: "Names a query.",
        example: "CREATE VIEW sales AS FROM 'data/sales'", page: "reference/tables" },
    StatementHelp { names: "create materialized view refresh", syntax: "CREATE MATERIALIZED VIEW name AS query; REFRESH MATERIALIZED VIEW name",
        help: "Stores the result of a query, and brings it up to date.",
        example: "CREATE MATERIALIZED VIEW daily AS SELECT day, count(*) FROM 'logs' GROUP BY day", page: "guide/keep-tables" },
    StatementHelp { names: "create macro function", syntax: "CREATE MACRO name(parameters) AS expression | TABLE query",
        help: "Names an expression or a query that has parameters.",
        example: "CREATE MACRO net(x) AS x / 1.19", page: "reference/tables" },
    StatementHelp { names: "create secret s3", syntax: "CREATE [OR REPLACE] SECRET [name] (TYPE s3 | azure, option value, ...)",
        help: "Gives this session the keys of an object store.",
        example: "CREATE SECRET (TYPE s3, KEY_ID 'id', SECRET 'key', REGION 'eu-west-1')", page: "guide/read-object-stores" },
    StatementHelp { names: "insert into", syntax: "INSERT INTO table [(columns) | BY NAME] VALUES ... | query [ON CONFLICT ...] [RETURNING ...]",
        help: "Adds rows.",
        example: "INSERT INTO orders BY NAME FROM 'new.csv'", page: "guide/change-rows" },
    StatementHelp { names: "update", syntax: "UPDATE table SET column = value, ... [FROM ...] [WHERE ...] [RETURNING ...]",
        help: "Changes rows.",
        example: "UPDATE orders SET amount = 0 WHERE id = 7", page: "guide/change-rows" },
    StatementHelp { names: "delete truncate", syntax: "DELETE FROM table [USING ...] [WHERE ...] [RETURNING ...]",
        help: "Removes rows. TRUNCATE removes all of them.",
        example: "DELETE FROM orders WHERE year < 2020", page: "guide/change-rows" },
    StatementHelp { names: "merge into", syntax: "MERGE INTO table USING source ON condition WHEN [NOT] MATCHED THEN action ...",
        help: "Inserts, updates and deletes rows in one step.",
        example: "MERGE INTO orders USING 'new.csv' USING (id) WHEN MATCHED THEN UPDATE WHEN NOT MATCHED THEN INSERT", page: "guide/change-rows" },
    StatementHelp { names: "alter table", syntax: "ALTER TABLE name ADD | DROP | RENAME | ALTER COLUMN ... | RENAME TO name",
        help: "Changes the definition of a table.",
        example: "ALTER TABLE orders ADD COLUMN note VARCHAR", page: "reference/tables" },
    StatementHelp { names: "drop", syntax: "DROP TABLE | VIEW | MACRO | SEQUENCE | SCHEMA | SECRET [IF EXISTS] name",
        help: "Removes an object.",
        example: "DROP TABLE IF EXISTS totals", page: "reference/tables" },
    StatementHelp { names: "describe show", syntax: "DESCRIBE table | query; SHOW TABLES",
        help: "Lists columns with their types, or tables.",
        example: "DESCRIBE 'sales'", page: "reference/queries" },
    StatementHelp { names: "summarize", syntax: "SUMMARIZE table | query",
        help: "Shows the range, quantiles and NULL percentage of each column.",
        example: "SUMMARIZE 'sales'", page: "reference/queries" },
    StatementHelp { names: "pivot", syntax: "PIVOT source ON column USING aggregate [GROUP BY columns]",
        help: "Turns the values of a column into columns.",
        example: "PIVOT 'sales' ON year USING sum(amount) GROUP BY region", page: "reference/queries" },
    StatementHelp { names: "unpivot", syntax: "UNPIVOT source ON columns INTO NAME name VALUE name",
        help: "Turns columns into rows.",
        example: "UNPIVOT 'wide.csv' ON jan, feb INTO NAME month VALUE amount", page: "reference/queries" },
    StatementHelp { names: "explain", syntax: "EXPLAIN [ANALYZE | STAGES] statement",
        help: "Shows how a statement runs. With ANALYZE, it runs and measures the query.",
        example: "EXPLAIN STAGES SELECT region, count(*) FROM 'sales' GROUP BY region", page: "reference/queries" },
    StatementHelp { names: "set reset", syntax: "SET name = value; RESET name",
        help: "Changes a setting of this session.",
        example: "SET TimeZone = 'Europe/Oslo'", page: "reference/options" },
    StatementHelp { names: "begin commit rollback transaction", syntax: "BEGIN; ...; COMMIT | ROLLBACK",
        help: "Makes several changes take effect together, or not at all.",
        example: "BEGIN; DELETE FROM orders; ROLLBACK", page: "reference/transactions" },
    StatementHelp { names: "optimize", syntax: "OPTIMIZE table",
        help: "Merges small files.",
        example: "OPTIMIZE 'lake'", page: "reference/table-formats" },
    StatementHelp { names: "vacuum", syntax: "VACUUM table [RETAIN n HOURS] [DRY RUN]",
        help: "Deletes the files of old versions.",
        example: "VACUUM 'lake' RETAIN 168 HOURS DRY RUN", page: "reference/table-formats" },
    StatementHelp { names: "restore", syntax: "RESTORE TABLE table TO VERSION AS OF n",
        help: "Makes an earlier version the current one.",
        example: "RESTORE TABLE 'lake' TO VERSION AS OF 3", page: "reference/table-formats" },
    StatementHelp { names: "attach", syntax: "ATTACH 'target' AS name [(TYPE postgres | sqlite | iceberg, ...)]",
        help: "Reads the tables of a PostgreSQL database, an SQLite file or an Iceberg REST catalog.",
        example: "ATTACH 'postgresql://app@localhost/shop' AS shop", page: "reference/databases" },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_example_is_valid_and_every_page_exists() {
        for StatementHelp { example, page, .. } in STATEMENTS {
            swath_sql::parser::parse(example).expect(example);
            let path = format!("{}/../../docs/{page}.md", env!("CARGO_MANIFEST_DIR"));
            assert!(std::path::Path::new(&path).is_file(), "{page}");
        }
    }
}
