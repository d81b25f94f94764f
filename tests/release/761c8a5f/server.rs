//! What the release added to the PostgreSQL protocol.

use swath::server::{Access, Server, Users};
use swath::{Engine, Result};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

/// Runs a test with two clients of a server on a scratch copy of the catalog.
fn with_clients(test: impl AsyncFnOnce(Client, Client)) -> Result<()> {
    let dir = super::fixtures();
    let engine = Engine::builder().threads(2).catalog(dir.path().join("catalog")).build()?;
    let mut users = Users::default();
    users.add("swath", "secret", Access::Write)?;
    let builder = Server::builder(engine, users).listen(([127, 0, 0, 1], 0).into());
    let server = builder.allow_writes(true).start()?;
    let url = format!("postgresql://swath:secret@{}", server.address());
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let connect = || {
        let (client, connection) =
            runtime.block_on(tokio_postgres::connect(&url, NoTls)).expect("a login");
        runtime.spawn(connection);
        client
    };
    runtime.block_on(test(connect(), connect()));
    Ok(())
}

/// Checks the first column of the rows, separated by `|`, or the SQLSTATE of the error.
async fn check(client: &Client, sql: &str, expected: &str) {
    let mut found: Vec<String> = Vec::new();
    match client.simple_query(sql).await {
        Ok(messages) => {
            for message in messages {
                if let SimpleQueryMessage::Row(row) = message {
                    found.push(row.get(0_usize).expect("a value").to_string());
                }
            }
        }
        Err(error) => found.push(error.code().expect("a SQLSTATE").code().to_string()),
    }
    assert_eq!(found.join("|"), expected, "{sql}");
}

#[test]
fn other_clients_see_only_committed_changes() -> Result<()> {
    let test = async |writer: Client, reader: Client| {
        check(&writer, "BEGIN; DELETE FROM orders WHERE id = 1; SAVEPOINT s", "").await;
        check(&reader, "SELECT id FROM orders ORDER BY id", "1|2").await;
        let sql = "SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction'";
        check(&reader, sql, "1").await;
        check(&writer, "INSERT INTO orders (id) VALUES (2)", "23505").await;
        check(&writer, "SELECT 1", "25P02").await;
        check(&writer, "ROLLBACK TO s", "").await;
        check(&writer, "COMMIT", "").await;
        check(&reader, "SELECT id FROM orders", "2").await;
    };
    with_clients(test)
}

#[test]
fn a_client_gets_types_keys_and_schemas() -> Result<()> {
    let test = async |client: Client, _: Client| {
        let statement = client.prepare("SELECT json_array(1), 1::float").await.expect("prepared");
        let types: Vec<&str> = statement.columns().iter().map(|it| it.type_().name()).collect();
        assert_eq!(types, ["json", "float8"]);
        check(&client, "SELECT conname FROM pg_constraint WHERE contype = 'p'", "orders_pkey")
            .await;
        check(&client, "SELECT count(*) FROM pg_namespace WHERE nspname = 'lab'", "1").await;
    };
    with_clients(test)
}
