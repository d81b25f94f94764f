//! Transactions commit and roll back on each kind of stored table.

use super::{check, check_tables};

const TABLES: &[&str] = &["orders", "'keys'", "'keys_delta'"];

#[test]
fn only_committed_changes_stay() {
    let steps = [
        ("BEGIN; DELETE FROM $table; SELECT count(*) FROM $table; ROLLBACK", "0"),
        ("BEGIN; DELETE FROM $table; SELECT count(*) FROM $table", "active_sql_transaction"),
        ("BEGIN; UPDATE $table SET id = -id; UPDATE $table SET id = 1", "unique_violation"),
        ("BEGIN READ ONLY; DELETE FROM $table", "read_only_sql_transaction"),
        (
            "BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE $table SET id = id + 10;
             SAVEPOINT s; DELETE FROM $table; ROLLBACK TO s; RELEASE s;
             COMMIT; SELECT count(*) FROM $table",
            "2",
        ),
        ("SELECT id FROM $table ORDER BY id", "11|12"),
    ];
    check_tables(TABLES, &steps);
}

#[test]
fn a_rollback_restores_definitions() {
    check(&[
        ("BEGIN; DROP TABLE orders; CREATE TABLE t (a INTEGER); ROLLBACK", ""),
        ("SELECT count(*) FROM orders", "2"),
        ("FROM t", "undefined_table"),
    ]);
}

#[test]
fn a_transaction_is_one_version_of_a_delta_table() {
    check(&[
        (
            "SELECT max(version), arg_max(operation, version) FROM history('keys_delta')",
            "3,TRANSACTION",
        ),
        (
            "BEGIN; DELETE FROM 'keys_delta' WHERE id = 1; UPDATE 'keys_delta' SET n = 1; COMMIT;
             SELECT version, operation FROM history('keys_delta') WHERE version > 3",
            "4,TRANSACTION",
        ),
    ]);
}

#[test]
fn misplaced_statements_have_their_error_codes() {
    check(&[
        ("SAVEPOINT s", "no_active_sql_transaction"),
        ("BEGIN; ROLLBACK TO s", "invalid_savepoint_specification"),
    ]);
}
