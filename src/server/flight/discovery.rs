//! GetSchema and ListActions, which arrow-flight's `FlightSqlService` cannot override.

use arrow_flight::flight_service_server::FlightService;
use arrow_flight::sql::{Any, Command};
use arrow_flight::{
    Action, ActionType, Criteria, Empty, FlightData, FlightDescriptor, FlightInfo,
    HandshakeRequest, PollInfo, SchemaResult, Ticket,
};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use prost::Message;
use tonic::{Request, Response, Streaming};

use super::service::{Reply, Service, describe, encode_schema, malformed};
use super::session::{Call, Prepared};
use super::{listings, type_info};
use crate::error::{ClientError, Result, sqlstate};

const ACTIONS: [(&str, &str); 7] = [
    ("BeginTransaction", "Begins a transaction."),
    ("CancelFlightInfo", "Cancels a statement."),
    ("CancelQuery", "Cancels a statement. Deprecated in favor of CancelFlightInfo."),
    ("ClosePreparedStatement", "Closes a prepared statement."),
    ("CloseSession", "Ends the session and invalidates its token."),
    ("CreatePreparedStatement", "Creates a prepared statement."),
    ("EndTransaction", "Commits or rolls back a transaction."),
];

/// Handles these two calls, and passes the others to [`Service`].
pub(super) struct WithDiscovery;

#[tonic::async_trait]
impl FlightService for WithDiscovery {
    type HandshakeStream = <Service as FlightService>::HandshakeStream;
    type ListFlightsStream = <Service as FlightService>::ListFlightsStream;
    type DoGetStream = <Service as FlightService>::DoGetStream;
    type DoPutStream = <Service as FlightService>::DoPutStream;
    type DoExchangeStream = <Service as FlightService>::DoExchangeStream;
    type DoActionStream = <Service as FlightService>::DoActionStream;
    type ListActionsStream = <Service as FlightService>::ListActionsStream;

    async fn get_schema(&self, request: Request<FlightDescriptor>) -> Reply<SchemaResult> {
        handle_get_schema(request).await
    }

    async fn list_actions(&self, _: Request<Empty>) -> Reply<Self::ListActionsStream> {
        let actions: Vec<_> = ACTIONS
            .into_iter()
            .map(|(name, text)| ActionType { r#type: name.into(), description: text.into() })
            .collect();
        Ok(Response::new(futures::stream::iter(actions).map(Ok).boxed()))
    }

    async fn handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Reply<Self::HandshakeStream> {
        Service.handshake(request).await
    }

    async fn list_flights(&self, request: Request<Criteria>) -> Reply<Self::ListFlightsStream> {
        Service.list_flights(request).await
    }

    async fn get_flight_info(&self, request: Request<FlightDescriptor>) -> Reply<FlightInfo> {
        Service.get_flight_info(request).await
    }

    async fn poll_flight_info(&self, request: Request<FlightDescriptor>) -> Reply<PollInfo> {
        Service.poll_flight_info(request).await
    }

    async fn do_get(&self, request: Request<Ticket>) -> Reply<Self::DoGetStream> {
        Service.do_get(request).await
    }

    async fn do_put(&self, request: Request<Streaming<FlightData>>) -> Reply<Self::DoPutStream> {
        Service.do_put(request).await
    }

    async fn do_exchange(
        &self,
        request: Request<Streaming<FlightData>>,
    ) -> Reply<Self::DoExchangeStream> {
        Service.do_exchange(request).await
    }

    async fn do_action(&self, request: Request<Action>) -> Reply<Self::DoActionStream> {
        Service.do_action(request).await
    }
}

/// Boxed outside the trait, where rustc would take seconds to prove that the future is `Send`.
fn handle_get_schema(
    request: Request<FlightDescriptor>,
) -> BoxFuture<'static, Reply<SchemaResult>> {
    Box::pin(async move {
        let call = Call::from_request(&request)?;
        let command = Any::decode(request.into_inner().cmd).map_err(malformed)?;
        Ok(Response::new(SchemaResult { schema: describe_command(&call, command).await? }))
    })
}

/// The encoded schema of the result of a command. No statement is run.
async fn describe_command(call: &Call, command: Any) -> Result<Bytes> {
    let command = Command::try_from(command)?;
    let schema = match command {
        Command::CommandStatementQuery(command) => {
            let prepared = call.parse(&command.query, command.transaction_id).await?;
            return describe_result(call, &prepared).await;
        }
        Command::CommandPreparedStatementQuery(command) => {
            let prepared = call.prepared(&command.prepared_statement_handle)?;
            return describe_result(call, &prepared).await;
        }
        Command::CommandGetCatalogs(command) => command.into_builder().schema(),
        Command::CommandGetDbSchemas(command) => command.into_builder().schema(),
        Command::CommandGetTables(command) => command.into_builder().schema(),
        Command::CommandGetTableTypes(command) => command.into_builder().schema(),
        Command::CommandGetSqlInfo(command) => listings::capabilities(command, call)?.schema(),
        Command::CommandGetXdbcTypeInfo(command) => type_info::types(command)?.schema(),
        Command::CommandGetPrimaryKeys(_) => listings::primary_keys_schema(),
        Command::CommandGetExportedKeys(_)
        | Command::CommandGetImportedKeys(_)
        | Command::CommandGetCrossReference(_) => listings::foreign_keys().schema(),
        other => {
            return Err(ClientError::unsupported(&format!("GetSchema for {}", other.type_url())));
        }
    };
    encode_schema(&schema)
}

async fn describe_result(call: &Call, prepared: &Prepared) -> Result<Bytes> {
    let (schema, _) = describe(call, prepared).await?;
    if schema.is_empty() {
        let message = "cannot determine the schema without the values of the parameters";
        return Err(ClientError::new(sqlstate::INVALID_VALUE, message)
            .hint("prepare the statement and bind them first"));
    }
    Ok(schema)
}
