use std::sync::{Arc, LazyLock};

use arrow::array::{Int64Array, RecordBatch};
use arrow_flight::decode::DecodedPayload;
use arrow_flight::error::FlightError;
use arrow_flight::sql::client::FlightSqlServiceClient;
use arrow_flight::{Action, CancelFlightInfoRequest, FlightInfo};
use futures::TryStreamExt;
use prost::Message;
use sqllogictest::{DB, DBOutput};
use swath::Engine;
use swath::server::Server;
use tokio::runtime::Runtime;
use tonic::transport::{Channel, Endpoint};

use crate::slt::{ColumnType, Failed, Setting, check_files, rows_of};

/// Flight SQL takes one statement at a time.
static SPLITTER: LazyLock<Engine> = LazyLock::new(|| Engine::open().expect("an engine"));

pub(super) struct Client {
    runtime: Runtime,
    client: FlightSqlServiceClient<Channel>,
}

impl Client {
    pub(super) fn connect(server: &Server) -> Self {
        let runtime = super::runtime();
        let url = format!("http://{}", server.flight_address().expect("an address"));
        let endpoint = Endpoint::new(url).expect("a URL");
        let channel = runtime.block_on(endpoint.connect()).expect("a connection");
        let mut client = FlightSqlServiceClient::new(channel);
        runtime.block_on(client.handshake(super::USER, super::PASSWORD)).expect("a login");
        Client { runtime, client }
    }

    fn execute(&mut self, sql: &str) -> Result<FlightInfo, FlightError> {
        self.runtime.block_on(self.client.execute(sql.to_string(), None))
    }

    /// The batches and all notes.
    fn fetch(&mut self, info: &FlightInfo) -> Result<(Vec<RecordBatch>, String), FlightError> {
        let schema = info.clone().try_decode_schema()?;
        let ticket = info.endpoint[0].ticket.clone().expect("a ticket");
        let mut notes = schema.metadata().get("swath.notes").cloned().unwrap_or_default();
        let mut batches = Vec::new();
        self.runtime.block_on(async {
            let mut messages = self.client.do_get(ticket).await?.into_inner();
            while let Some(message) = messages.try_next().await? {
                notes += &String::from_utf8_lossy(&message.app_metadata());
                if let DecodedPayload::RecordBatch(batch) = message.payload {
                    assert_eq!(batch.schema().fields(), schema.fields());
                    batches.push(batch);
                }
            }
            Ok((batches, notes))
        })
    }

    pub(super) fn query(&mut self, sql: &str) -> Result<(Vec<RecordBatch>, String), FlightError> {
        let info = self.execute(sql)?;
        self.fetch(&info)
    }

    fn cancel(&mut self, info: &FlightInfo) {
        let request = CancelFlightInfoRequest::new(info.clone()).encode_to_vec();
        let cancel = self.client.do_action(Action::new("CancelFlightInfo", request));
        self.runtime.block_on(cancel).expect("an answer");
    }
}

impl DB for Client {
    type Error = Failed;
    type ColumnType = ColumnType;

    fn run(&mut self, sql: &str) -> Result<DBOutput<ColumnType>, Failed> {
        let failed = |error: FlightError| match error {
            FlightError::Tonic(status) => Failed(status.message().to_string()),
            other => Failed(other.to_string()),
        };
        let mut output = DBOutput::StatementComplete(0);
        for sql in SPLITTER.default_session().split(sql).unwrap_or_else(|_| vec![sql]) {
            let info = self.execute(sql).map_err(failed)?;
            let (batches, _) = self.fetch(&info).map_err(failed)?;
            let types = ColumnType::of_columns(&info.try_decode_schema().expect("a schema"));
            output = if types.is_empty() {
                DBOutput::StatementComplete(0)
            } else {
                DBOutput::Rows { types, rows: rows_of(&batches) }
            };
        }
        Ok(output)
    }
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn sql_tests() {
    let server = super::start(Engine::builder());
    check_files(Setting::FlightProtocol, || Client::connect(&server));
}

#[test]
fn a_ticket_works_once_and_only_in_its_session() {
    let server = super::start(Engine::builder());
    let (mut owner, mut other) = (Client::connect(&server), Client::connect(&server));
    let info = owner.execute("SELECT 1").expect("a ticket");
    assert!(other.fetch(&info).is_err());
    other.cancel(&info);
    assert_eq!(rows_of(&owner.fetch(&info).expect("a result").0), [["1"]]);
    assert!(owner.fetch(&info).is_err());
}

#[test]
fn a_result_can_be_canceled_while_it_streams() {
    let server = super::start(Engine::builder());
    let mut client = Client::connect(&server);
    let info = client.execute("FROM range(1000000000000000)").expect("a ticket");
    let ticket = info.endpoint[0].ticket.clone().expect("a ticket");
    let mut batches = client.runtime.block_on(client.client.do_get(ticket)).expect("a stream");
    client.cancel(&info);
    let error = client.runtime.block_on(async {
        loop {
            if let Err(error) = batches.try_next().await.map(|batch| batch.expect("it is endless"))
            {
                return error;
            }
        }
    });
    assert!(error.to_string().contains("canceled by the client"), "{error}");
}

#[test]
fn an_update_uses_the_values_that_were_bound_before() {
    let server = super::start(Engine::builder());
    let mut client = Client::connect(&server);
    client.query("CREATE TABLE t (x BIGINT)").expect("a table");
    let values = RecordBatch::try_from_iter([("x", Arc::new(Int64Array::from(vec![7])) as _)]);
    client.runtime.block_on(async {
        let sql = "INSERT INTO t VALUES ($1)".to_string();
        let mut insert = client.client.prepare(sql, None).await.expect("a statement");
        assert!(insert.execute_update().await.is_err());
        insert.set_parameters(values.expect("a batch")).expect("values");
        assert_eq!(insert.execute_update().await.expect("an update"), 1);
    });
    assert_eq!(rows_of(&client.query("FROM t").expect("a result").0), [["7"]]);
}
