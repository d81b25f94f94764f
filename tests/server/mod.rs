mod doubts;
mod flight;
mod log;
mod postgres;
mod postgres_tools;

use swath::server::{Access, Server, ServerBuilder, Users};
use swath::{Engine, EngineBuilder};
use tokio::runtime::Runtime;

const USER: &str = "swath";
const PASSWORD: &str = "secret";

fn start(builder: EngineBuilder) -> Server {
    configure(builder).start().expect("a server")
}

fn configure(builder: EngineBuilder) -> ServerBuilder {
    let mut users = Users::default();
    users.add(USER, PASSWORD, Access::Write).expect("a user");
    let any_port = ([127, 0, 0, 1], 0).into();
    Server::builder(builder.thread_pools(2).build().expect("an engine"), users)
        .listen(any_port)
        .flight(any_port)
        .allow_writes(true)
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime")
}

#[test]
fn statements_run_on_the_cluster() {
    let builder = crate::cluster::statements::on_cluster(Engine::builder()).expect("an address");
    let server = start(builder.verify_local(1.0).expect("a cluster"));
    let mut client = flight::Client::connect(&server);
    let sql = "SELECT id, sum(value) FROM 'queries/classic/pairs.csv' GROUP BY id ORDER BY id";
    let (batches, notes) = client.query(sql).expect("a result");
    assert_eq!(crate::slt::rows_of(&batches), [["1", "18"], ["2", "22"], ["3", "15"]]);
    assert!(notes.contains("cluster"), "{notes}");

    let client = postgres::Client::connect(&server);
    assert_eq!(client.first_value("SELECT sum(value) FROM 'queries/classic/pairs.csv'"), "55");
    assert_eq!(client.first_value("SELECT typname FROM pg_type WHERE oid = 20"), "int8");
}
