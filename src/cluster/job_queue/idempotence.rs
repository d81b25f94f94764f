//! Idempotence of queued jobs: whether a script may run again after an unknown part of it has run.
//!
//! Each attempt of a job has a new session, so only writes to files and to a catalog matter.
//! Statements are listed by what is known to be safe, so that a new kind of statement is not
//! repeated by accident. A repeated `nextval` only leaves a gap, as any failed statement does.

use std::collections::HashSet;
use std::ops::ControlFlow;

use swath_sql::ast::visit::visit_expressions_mut;
use swath_sql::ast::{Expr, build};
use swath_sql::binder::references::parameter_key;
use swath_sql::macros::{is_computed, variable_key};
use swath_sql::parser::location_parameters::key_of;
use swath_sql::parser::{parse, with_stack};
use swath_sql::statement::Statement;
use swath_sql::statement::delegated::DelegatedKind;
use swath_sql::statement::prepare::PreparedAction;
use swath_sql::statement::table_names::as_location;

/// Whether running a script again cannot repeat a write that has committed.
pub(crate) fn is_idempotent(sql: &str, has_catalog: bool) -> bool {
    with_stack(|| match parse(sql) {
        Ok(script) => {
            script.iter().all(|statement| is_idempotent_statement(statement, has_catalog))
                && !has_computed_destination(&script)
        }
        // No statement runs if one has a syntax error, but a dot-command could do anything.
        Err(_) => !sql.lines().any(|line| line.trim_start().starts_with('.')),
    })
}

/// Whether a target or a BATCH name comes from a variable that may differ between attempts.
fn has_computed_destination(script: &[Statement]) -> bool {
    let mut computed = HashSet::new();
    script.iter().any(|statement| {
        if let Statement::SetVariable(name, value) = statement {
            let mut value = Expr::clone(value);
            // Other parameters and variables are constants.
            let _ = visit_expressions_mut(&mut value, |part| {
                if parameter_key(part).is_some_and(|key| !computed.contains(&variable_key(key))) {
                    *part = build::null();
                }
                ControlFlow::<()>::Continue(())
            });
            match is_computed(&value) {
                true => computed.insert(variable_key(name)),
                false => computed.remove(&variable_key(name)),
            };
        }
        let mut keys = destination_parts(statement).into_iter().filter_map(key_of);
        keys.any(|key| computed.contains(&variable_key(key)))
    })
}

/// The target of a COPY, and the values of the options of COPY ... TO.
fn destination_parts(statement: &Statement) -> Vec<&str> {
    match statement {
        Statement::CopyInto(copy) => Vec::from_iter(as_location(&copy.table)),
        Statement::CopyTo(copy) => {
            let values = copy.options.values.iter().map(|(_, value)| value.text());
            values.chain([copy.target.as_str()]).collect()
        }
        Statement::Explain(explain) => destination_parts(&explain.statement),
        _ => Vec::new(),
    }
}

fn is_idempotent_statement(statement: &Statement, has_catalog: bool) -> bool {
    let is_unstored = |is_temporary: bool| is_temporary || !has_catalog;
    match statement {
        Statement::CopyInto(copy) => !copy.options.has("force"),
        // A COPY with a BATCH name commits only once. OVERWRITE discards the names that the
        // directory has recorded, so earlier statements of the script would commit again.
        Statement::CopyTo(copy) => {
            let has = |name| copy.options.has(name);
            has("batch") && !has("overwrite") && !has("overwrite_or_ignore")
        }
        Statement::CreateTable(table) => {
            is_unstored(table.is_temporary) && matches!(table.as_copy(), Ok(None))
        }
        Statement::CreateMacro(definition) => is_unstored(definition.is_temporary),
        Statement::CreateView(view) => is_unstored(view.is_temporary),
        Statement::CreateExternalTable(_) | Statement::CreateType(_) | Statement::Drop(_) => {
            !has_catalog
        }
        Statement::Explain(explain) => is_idempotent_statement(&explain.statement, has_catalog),
        Statement::Prepared(PreparedAction::Keep(_, prepared)) => {
            is_idempotent_statement(&prepared.statement, has_catalog)
        }
        // EXECUTE can only run a statement that the same script prepares, which is checked there.
        Statement::Attachment(_)
        | Statement::Prepared(_)
        | Statement::NoEffect(_)
        | Statement::Query(_)
        | Statement::ResetVariable(_)
        | Statement::Secret(_)
        | Statement::Set(..)
        | Statement::SetVariable(..)
        | Statement::Summarize(_)
        | Statement::Transaction(_) => true,
        Statement::Delegated(delegated) => delegated.kind != DelegatedKind::Other,
        // No INSERT is idempotent: a table name may refer to a directory.
        other => other.only_inspects(),
    }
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
    fn a_target_or_a_batch_name_must_be_the_same_in_each_attempt() {
        let variables = "SET VARIABLE id = uuid()::VARCHAR; SET VARIABLE run = 'run ' || $id;
            SET VARIABLE d = '1'; SET VARIABLE fixed = 'day ' || $d";
        for (sql, expected) in [
            ("COPY (FROM 'a') TO 'b' (APPEND, BATCH $ID)", false),
            ("COPY (FROM 'a') TO $run (APPEND, BATCH 'x')", false),
            ("COPY INTO $id FROM 'a'", false),
            ("COPY (SELECT $id FROM $run) TO $given (APPEND, BATCH $fixed)", true),
            ("COPY INTO $fixed FROM $id", true),
            ("SET VARIABLE id = 'x'; COPY (FROM 'a') TO 'b' (APPEND, BATCH $id)", true),
        ] {
            assert_eq!(is_idempotent(&format!("{variables}; {sql}"), false), expected, "{sql}");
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
            "SELECT 1;\n.once a.csv\nSELECT 2;",
        ] {
            assert!(!is_idempotent(sql, false), "{sql}");
        }
    }
}
