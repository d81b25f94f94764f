//! The catalog, Delta table, users file and cluster key that the release wrote open unchanged, and
//! the first two accept writes. `testdata/release/e084418/README.md` describes them.

use std::path::Path;

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, NoTls};

use super::fixtures;
use crate::release::stored::Server;
use crate::release::{run, stdout};

/// The rows of the last statement as CSV, separated by `|`.
fn query(dir: &Path, sql: &str) -> String {
    let args = ["--catalog", "catalog", "--format", "csv", "--no-header", sql];
    stdout(dir, &args).replace('\n', "|")
}

const CUSTOMERS: &str = "1,AT&T,1.50,2024-01-31|2,\"Acme, Inc.\",2.25,|3,Zürich,0.00,2024-02-29";

#[test]
fn a_catalog_opens() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    assert_eq!(query(dir, "SHOW TABLES"), "by_company|customers|empty|events|large_orders");
    assert_eq!(query(dir, "FROM customers"), CUSTOMERS);
    assert_eq!(
        query(dir, "SELECT column_type FROM (DESCRIBE customers)"),
        "INTEGER|VARCHAR|\"DECIMAL(10,2)\"|DATE"
    );
    assert_eq!(query(dir, "SELECT count(id) FROM empty"), "0");
    assert_eq!(
        query(dir, "SELECT epoch_ms(happened), tags[2], place.x FROM events"),
        "1704110400000,b,1"
    );
    assert_eq!(query(dir, "SELECT doubled(21), name FROM customer(3)"), "42,Zürich");
    assert_eq!(query(dir, "SELECT id FROM large_orders ORDER BY id"), "11|12");
    assert_eq!(query(dir, "FROM by_company ORDER BY company"), TOTALS);
}

#[test]
fn a_catalog_accepts_writes() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    query(dir, "INSERT INTO customers (id, name) VALUES (4, 'new')");
    assert_eq!(query(dir, "FROM customers"), format!("{CUSTOMERS}|4,new,0.00,"));
    let null_id = run(dir, &["--catalog", "catalog", "INSERT INTO customers (id) VALUES (NULL)"]);
    assert_eq!(null_id.status.code(), Some(3), "NOT NULL is kept");
    query(
        dir,
        "UPDATE customers SET credit = doubled(credit) WHERE id = 1;
         DELETE FROM customers WHERE id = 2;
         INSERT INTO empty VALUES (7);
         CREATE OR REPLACE MACRO doubled(x) AS x + x + 1;
         DROP VIEW large_orders;
         DROP TABLE events;
         INSERT INTO 'orders' (id, company) VALUES (100, 'Zürich')",
    );
    assert_eq!(query(dir, "SELECT id, credit FROM customers"), "1,3.00|3,0.00|4,0.00");
    assert_eq!(query(dir, "SELECT doubled(id) FROM empty"), "15");
    assert_eq!(query(dir, "SHOW TABLES"), "by_company|customers|empty");
    assert_eq!(query(dir, "SELECT total FROM by_company WHERE company = 'Zürich'"), "109");
}

/// The sum of the IDs in each partition of the Delta table.
const TOTALS: &str = "50% off,8|AT&T,15|\"Acme, Inc.\",19|Zürich,9|a/b=c,10|,5";

fn totals(dir: &Path) -> String {
    query(dir, "SELECT company, sum(id) FROM 'orders' GROUP BY company ORDER BY company")
}

fn write(dir: &Path, rows: &str, options: &str) {
    query(dir, &format!("COPY (FROM (VALUES {rows}) t(id, company)) TO 'orders' ({options})"));
}

#[test]
fn a_delta_table_opens_and_remembers_its_batches() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    assert_eq!(totals(dir), TOTALS);
    assert_eq!(query(dir, "SELECT sum(id) FROM delta_scan('orders', version => 1)"), "6");
    assert_eq!(query(dir, "SELECT sum(id) FROM 'orders' WHERE company = 'AT&T' AND id > 3"), "11");

    // Without the commits before it, only the checkpoint has their files and batches.
    for version in 0..10 {
        let commit = dir.join(format!("orders/_delta_log/{version:020}.json"));
        std::fs::remove_file(commit).expect("a commit");
    }
    write(dir, "(100, 'AT&T')", "APPEND, BATCH 'day 1'");
    write(dir, "(100, 'AT&T')", "APPEND, BATCH 'day 2'");
    assert_eq!(totals(dir), TOTALS, "both batches were already committed");
    write(dir, "(100, 'AT&T')", "APPEND, BATCH 'day 3'");
    assert_eq!(totals(dir), TOTALS.replace("AT&T,15", "AT&T,115"));
}

#[test]
fn a_delta_table_accepts_writes_into_its_partitions() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    write(dir, "(20, 'Acme, Inc.'), (30, 'a/b=c')", "APPEND");
    write(dir, "(40, 'AT&T'), (50, '50% off')", "REPLACE_PARTITIONS");
    let expected = "50% off,50|AT&T,40|\"Acme, Inc.\",39|Zürich,9|a/b=c,40|,5";
    assert_eq!(totals(dir), expected);
    stdout(dir, &["compact", "orders"]);
    assert_eq!(totals(dir), expected);
    assert_eq!(query(dir, "SELECT count(*) FROM files('orders')"), "6", "one in each partition");
    write(dir, "(60, 'AT&T')", "OVERWRITE");
    assert_eq!(totals(dir), "AT&T,60");
}

#[test]
fn the_users_of_a_users_file_log_in() {
    let fixtures = fixtures();
    let args = "serve orders --catalog catalog --users users.txt --allow-writes --quiet \
        --listen 127.0.0.1:0";
    let (_server, line) = Server::spawn(fixtures.path(), &args.split(' ').collect::<Vec<_>>());
    let url = line.split(' ').next().expect("a URL");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let sqlstate = |error: tokio_postgres::Error| error.code().cloned();
    let log_in = |user: &str, password: &str| -> Result<Client, Option<SqlState>> {
        let mut config: Config = url.parse().expect("a PostgreSQL URL");
        config.user(user).password(password);
        let (client, connection) = runtime.block_on(config.connect(NoTls)).map_err(sqlstate)?;
        runtime.spawn(connection);
        Ok(client)
    };
    let delete = |client: Client| {
        let sql = "DELETE FROM customers WHERE id = 1";
        runtime.block_on(client.execute(sql, &[])).map_err(sqlstate)
    };
    assert_eq!(log_in("alice", "wrong").err(), Some(Some(SqlState::INVALID_PASSWORD)));
    assert_eq!(
        delete(log_in("alice", "her password").expect("a login")),
        Err(Some(SqlState::READ_ONLY_SQL_TRANSACTION))
    );
    assert_eq!(delete(log_in("bob", "Zürich 2").expect("a login")), Ok(1));
}

#[test]
fn a_cluster_key_admits_its_holders() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    let key = "--cluster-key=cluster.key";
    let (_scheduler, address) = Server::start(dir, &["scheduler", "--listen=127.0.0.1:0", key]);
    let _executor = Server::start(dir, &["executor", "--scheduler", &address, "--cores=1", key]);
    let sql = "SELECT sum(id) FROM 'orders'";
    assert_eq!(stdout(dir, &["--cluster", &address, key, "-csv", "-noheader", sql]), "66");
    assert!(!run(dir, &["--cluster", &address, sql]).status.success());
}
