//! Idempotence of queued jobs: whether a script may run again after an unknown part of it has run.
//!
//! Each attempt of a job has a new session, so only writes to files and to a catalog matter.
//! Statements are listed by what is known to be safe, so that a new kind of statement is not
//! repeated by accident. A repeated `nextval` only leaves a gap, as any failed statement does.

use datafusion::sql::parser::{CopyToStatement, Statement};
use datafusion::sql::sqlparser::ast::{SetExpr, Statement as SqlStatement};

use crate::sql::ast::visit::contains_write;
use crate::sql::macros::is_variable;
use crate::sql::parser::{parse, with_stack};
use crate::sql::statement::copy::from_create_table;
use crate::sql::statement::no_effect;

/// Whether running a script again cannot repeat a write that has committed.
pub(super) fn is_idempotent(sql: &str, has_catalog: bool) -> bool {
    with_stack(|| match parse(sql) {
        Ok(script) => {
            script.iter().all(|parsed| is_idempotent_statement(&parsed.statement, has_catalog))
        }
        // No statement runs if one has a syntax error, but a dot-command could do anything.
        Err(_) => !sql.lines().any(|line| line.trim_start().starts_with('.')),
    })
}

fn is_idempotent_statement(statement: &Statement, has_catalog: bool) -> bool {
    let sql = match statement {
        Statement::Statement(sql) => sql.as_ref(),
        Statement::CopyTo(copy) => return is_idempotent_copy(copy),
        Statement::Explain(explain) => {
            return is_idempotent_statement(&explain.statement, has_catalog);
        }
        Statement::CreateExternalTable(_) => return !has_catalog,
        Statement::Reset(_) => return true,
    };
    match sql {
        _ if has_catalog && may_change_catalog(sql) => false,
        SqlStatement::Query(query) => !matches!(
            *query.body,
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_)
        ),
        SqlStatement::CreateTable(_) => matches!(from_create_table(statement), Ok(None)),
        SqlStatement::Explain { statement, .. } | SqlStatement::Prepare { statement, .. } => {
            is_idempotent_statement(&Statement::Statement(statement.clone()), has_catalog)
        }
        // It can only run a statement that the same script prepares, which is checked there.
        SqlStatement::Execute { immediate, .. } => !immediate,
        SqlStatement::CreateFunction(_)
        | SqlStatement::CreateMacro { .. }
        | SqlStatement::CreateView(_)
        | SqlStatement::Deallocate { .. }
        | SqlStatement::Drop { .. }
        | SqlStatement::DropFunction(_)
        | SqlStatement::ExplainTable { .. }
        | SqlStatement::Set(_)
        | SqlStatement::ShowColumns { .. }
        | SqlStatement::ShowCreate { .. }
        | SqlStatement::ShowFunctions { .. }
        | SqlStatement::ShowTables { .. }
        | SqlStatement::ShowVariable { .. }
        | SqlStatement::Use(_) => true,
        // No INSERT is idempotent: a table name may stand for a directory.
        other => no_effect::note_for(other).is_some(),
    }
}

/// Whether a statement creates or drops an object that an open catalog would store.
fn may_change_catalog(sql: &SqlStatement) -> bool {
    match sql {
        SqlStatement::Query(query) => contains_write(query),
        SqlStatement::CreateTable(table) => !table.temporary,
        SqlStatement::CreateView(view) => !view.temporary,
        SqlStatement::CreateFunction(function) => !function.temporary,
        SqlStatement::CreateMacro { name, temporary: false, .. } => !is_variable(&name.to_string()),
        SqlStatement::Drop { .. } | SqlStatement::DropFunction(_) => true,
        _ => false,
    }
}

/// A COPY with a BATCH name commits only once. OVERWRITE discards the names that the directory has
/// recorded, so earlier statements of the script would commit again.
fn is_idempotent_copy(copy: &CopyToStatement) -> bool {
    let names = || copy.options.iter().map(|(name, _)| name.trim_start_matches("format."));
    if crate::sql::statement::copy::is_load(copy) {
        return !names().any(|name| name == "force");
    }
    names().any(|name| name == "batch") && !names().any(|name| name.starts_with("overwrite"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_session_changes_and_named_batches_are_idempotent() {
        for sql in [
            "SELECT 'INSERT INTO x' FROM 'a'; FROM 'b' -- COPY",
            "DESCRIBE t; SUMMARIZE 'a'; SHOW TABLES; EXPLAIN ANALYZE SELECT 1",
            "SET VARIABLE x = 1; CREATE VIEW v AS FROM 'a'; CREATE TABLE t AS FROM v; DROP TABLE t",
            "PREPARE p AS SELECT $1; EXECUTE p(1)",
            "COPY (FROM 'a') TO 'b' (APPEND, BATCH 'day 1'); FROM 'b'",
            "INSERT INTO 'a' VALUES (1); SELEC 1",
        ] {
            assert!(is_idempotent(sql, false), "{sql}");
        }
    }

    #[test]
    fn only_temporary_definitions_are_idempotent_with_a_catalog() {
        for (sql, expected) in [
            ("CREATE OR REPLACE TABLE t AS SELECT a + 1 a FROM t; FROM 'missing.csv'", false),
            ("SELECT 1 a INTO t", false),
            ("CREATE VIEW v AS SELECT 1", false),
            ("CREATE MACRO m() AS 1", false),
            ("CREATE EXTERNAL TABLE t STORED AS csv LOCATION 'a'", false),
            ("DROP SEQUENCE s", false),
            ("DROP MACRO m", false),
            ("PREPARE p AS DROP TABLE t; EXECUTE p", false),
            ("CREATE TEMP TABLE t AS SELECT 1; CREATE TEMP VIEW v AS FROM t; FROM v", true),
            ("SET VARIABLE x = 1; CREATE TEMP MACRO m() AS 1; SELECT nextval('s')", true),
        ] {
            assert!(is_idempotent(sql, false), "{sql}");
            assert_eq!(is_idempotent(sql, true), expected, "{sql}");
        }
    }

    #[test]
    fn other_writes_are_not_idempotent() {
        for sql in [
            "SELECT 1; INSERT INTO 'a' VALUES (1); SELECT 2",
            "CREATE EXTERNAL TABLE t STORED AS csv LOCATION 'a'; INSERT INTO t VALUES (1)",
            "WITH w AS (SELECT 1) INSERT INTO 'a' SELECT * FROM w",
            "COPY (FROM 'a') TO 'b.csv'",
            "COPY (FROM 'a') TO 'b' (APPEND, BATCH 'x'); COPY (FROM 'a') TO 'b' (APPEND)",
            "COPY (FROM 'a') TO 'b' (OVERWRITE, BATCH 'x')",
            "CREATE OR REPLACE TABLE 'b.csv' AS FROM 'a'",
            "PREPARE p AS INSERT INTO 'a' VALUES ($1); EXECUTE p(1)",
            "PREPARE p AS CREATE TABLE 'b.csv' AS SELECT 1; EXECUTE p",
            "EXPLAIN ANALYZE COPY (FROM 'a') TO 'b.csv'",
            "CREATE SEQUENCE s",
            "ATTACH 'a' AS a",
            "SELECT 1;\n.once a.csv\nSELECT 2;",
        ] {
            assert!(!is_idempotent(sql, false), "{sql}");
        }
    }
}
