//! The tables that the release wrote open unchanged, enforce their constraints and accept writes.

use super::{check, check_tables};

const TABLES: &[&str] = &["'keys'", "'keys_delta'"];

#[test]
fn a_catalog_opens() {
    check(&[
        ("FROM orders ORDER BY id", "1,100,1.50,2,3.00,false|2,110,2.25,4,9.00,true"),
        ("FROM lab.samples", "1,1,1,0.123456789012"),
        ("SELECT area(3), area(2, 5), lab.twice(4), or_zero(NULL) IS NULL", "9.0,10,8,true"),
        ("SET VARIABLE minimum = 3; FROM large_orders", "2"),
        ("SELECT sum(id) FROM loaded", "3"),
    ]);
}

#[test]
fn identity_and_generated_columns_get_values() {
    check(&[
        ("INSERT INTO orders (price, n) VALUES (2, 3) RETURNING *", "3,120,2.00,3,6.00,true"),
        ("UPDATE orders SET n = 10 WHERE id = 1 RETURNING total, is_bulk", "15.00,true"),
        ("INSERT INTO lab.samples (value) VALUES (1) RETURNING a, b, c", "2,2,2"),
        ("SELECT typeof(a), typeof(b) FROM lab.samples LIMIT 1", "SMALLINT,BIGINT"),
        ("SELECT nextval('orders_id_seq')", "4"),
        ("INSERT INTO orders (id) VALUES (1)", "unique_violation"),
        ("UPDATE orders SET ticket = NULL", "not_null_violation"),
    ]);
}

#[test]
fn an_identity_column_owns_its_sequence() {
    check(&[
        ("SELECT count(*) FROM duckdb_sequences()", "5"),
        ("ALTER TABLE orders DROP COLUMN ticket; SELECT count(*) FROM duckdb_sequences()", "4"),
        ("DROP TABLE lab.samples; SELECT sequence_name FROM duckdb_sequences()", "orders_id_seq"),
    ]);
}

#[test]
fn files_enforce_their_constraints() {
    let steps = [
        ("INSERT INTO $table VALUES (1, 'rice', 1)", "unique_violation"),
        ("INSERT INTO $table VALUES (3, 'tea', 1)", "unique_violation"),
        ("COPY (FROM $table) TO $table (APPEND)", "unique_violation"),
        ("UPDATE $table SET id = 1", "unique_violation"),
        ("UPDATE $table SET id = NULL WHERE id = 1", "not_null_violation"),
        ("UPDATE $table SET item = NULL", "not_null_violation"),
        ("UPDATE $table SET n = n - 1", "check_violation"),
        ("FROM $table ORDER BY id", "1,tea,5|2,jam,0"),
    ];
    check_tables(TABLES, &steps);
}

#[test]
fn files_with_constraints_accept_writes() {
    let steps = [
        ("INSERT INTO $table (id, item) VALUES (3, 'rice') RETURNING n", "7"),
        ("INSERT INTO $table VALUES (1, 'salt', 1) ON CONFLICT DO NOTHING", "0"),
        (
            "INSERT INTO $table VALUES (4, 'tea', 2)
             ON CONFLICT (item) DO UPDATE SET n = n + excluded.n RETURNING id, n",
            "1,7",
        ),
        ("ALTER TABLE $table DROP CONSTRAINT in_stock, DROP CONSTRAINT one_item", ""),
        ("ALTER TABLE $table ADD COLUMN note VARCHAR", ""),
        ("UPDATE $table SET item = 'tea', n = n - 1, note = 'x'", "3"),
        ("COPY (FROM $table WHERE id < 3) TO $table (OVERWRITE)", "2"),
        ("INSERT INTO $table (id, item) VALUES (1, 'oil')", "unique_violation"),
        ("FROM $table ORDER BY id", "1,tea,6,x|2,tea,-1,x"),
    ];
    check_tables(TABLES, &steps);
}

#[test]
fn the_files_of_an_unfinished_transaction_stay_invisible() {
    let steps = [
        ("FROM $table ORDER BY id", "1|2"),
        ("INSERT INTO $table VALUES (3)", "1"),
        ("FROM $table ORDER BY id", "1|2|3"),
    ];
    check_tables(&["'killed'", "'killed_delta'"], &steps);
}

#[test]
fn exports_keep_their_rows_and_types() {
    check(&[
        ("FROM 'book.xlsx' ORDER BY n", "tea,1|jam,2|oil,4|Total,7"),
        ("SELECT item FROM 'book.csv' ORDER BY n", "tea|jam|oil|Total"),
        ("SELECT month(span), day(span), second(span) FROM 'interval.parquet'", "1,2,3"),
        ("SELECT code, typeof(code) FROM 'codes'", "12,VARCHAR"),
    ]);
}
