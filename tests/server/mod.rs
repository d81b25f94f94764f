mod flight;
mod postgres;

use std::path::Path;

use sqllogictest::{DB, Runner};
use swath::server::{Access, Server, Users};
use swath::{Engine, EngineBuilder};
use tokio::runtime::Runtime;

const USER: &str = "swath";
const PASSWORD: &str = "secret";

fn start(builder: EngineBuilder) -> Server {
    let mut users = Users::default();
    users.add(USER, PASSWORD, Access::Write).expect("a user");
    let any_port = ([127, 0, 0, 1], 0).into();
    Server::builder(builder.thread_pools(2).build().expect("an engine"), users)
        .listen(any_port)
        .flight(any_port)
        .allow_writes(true)
        .start()
        .expect("a server")
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime")
}

/// Runs the SQL tests, each file on a connection of its own.
fn check_sql_tests<D: DB + Send + 'static>(label: &str, connect: impl Fn(&Server) -> D + Sync) {
    let server = start(Engine::builder());
    let filter = std::env::var("SWATH_SLT").unwrap_or_default();
    let (mut wrong, mut record_count) = (Vec::new(), 0);
    for file in crate::slt::files(Path::new("testdata/slt")) {
        if !file.to_string_lossy().contains(&filter) {
            continue;
        }
        let mut runner = Runner::new(|| std::future::ready(Ok(connect(&server))));
        runner.with_column_validator(|_, _| true);
        runner.add_label(label);
        runner.add_label("a_server");
        for record in sqllogictest::parse_file(&file).expect("a valid file") {
            record_count += 1;
            // The clients run their own runtimes, so this executor must not be one.
            if let Err(error) = pollster::block_on(runner.run_async(record)) {
                wrong.push(error.display(false).to_string());
            }
        }
    }
    assert!(record_count > 0, "no SQL test ran");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn statements_run_on_the_cluster() {
    let builder =
        Engine::builder().cluster(crate::cluster::statements::address()).expect("an address");
    let server = start(builder.verify_local(1.0).expect("a cluster"));
    let mut client = flight::Client::connect(&server);
    let sql = "SELECT id, sum(value) FROM 'queries/seeds/pairs.csv' GROUP BY id ORDER BY id";
    let (batches, notes) = client.query(sql).expect("a result");
    assert_eq!(crate::slt::rows_of(&batches), [["1", "18"], ["2", "22"], ["3", "15"]]);
    assert!(notes.contains("cluster"), "{notes}");

    let client = postgres::Client::connect(&server);
    assert_eq!(client.first_value("SELECT sum(value) FROM 'queries/seeds/pairs.csv'"), "55");
    assert_eq!(client.first_value("SELECT typname FROM pg_type WHERE oid = 20"), "int8");
}
