//! The calls of Flight SQL.

use std::pin::{Pin, pin};

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::ipc::writer::IpcWriteOptions;
use arrow_flight::flight_service_server::FlightService;
use arrow_flight::sql::server::{FlightSqlService, PeekableFlightDataStream};
use arrow_flight::sql::{self, Any, ProstMessageExt, SqlInfo, TicketStatementQuery};
use arrow_flight::{
    Action, CancelFlightInfoRequest, CancelFlightInfoResult, CancelStatus, FlightDescriptor,
    FlightEndpoint, FlightInfo, HandshakeRequest, HandshakeResponse, IpcMessage, SchemaAsIpc,
    Ticket,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use swath_engine::{Description, Effect, Params};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, Streaming};

use super::framing::RawBody;
use super::portable::portable_field;
use super::results::{OpenResult, portable_schema};
use super::session::{Call, Prepared, new_handle};
use super::update::run_update;
use super::{listings, parameters, type_info};
use crate::error::{ClientError, Result, sqlstate};

/// How many encoded messages may wait for the client.
const MESSAGES_WAITING_MAX: usize = 2;

/// The status value in the responses to CancelQuery and CloseSession.
const SUCCEEDED: i32 = 1;

pub(super) type Reply<T> = Result<Response<T>, Status>;
type InfoRequest = Request<FlightDescriptor>;
type Upload = Request<PeekableFlightDataStream>;

#[derive(Clone)]
pub(super) struct Service;

#[tonic::async_trait]
impl FlightSqlService for Service {
    type FlightService = Self;

    async fn do_handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Reply<Pin<Box<dyn Stream<Item = Result<HandshakeResponse, Status>> + Send>>> {
        let token = Call::from_request(&request)?.token.clone();
        let header =
            format!("Bearer {token}").parse().map_err(|_| Status::internal("invalid token"))?;
        let answer = HandshakeResponse { protocol_version: 0, payload: token.into() };
        let mut response = Response::new(futures::stream::iter([Ok(answer)]).boxed());
        response.metadata_mut().insert("authorization", header);
        Ok(response)
    }

    async fn get_flight_info_statement(
        &self,
        command: sql::CommandStatementQuery,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        let call = Call::from_request(&request)?;
        let result = call
            .start(&call.parse(&command.query, command.transaction_id).await?, Params::new())
            .await?;
        announce(result, request)
    }

    async fn get_flight_info_prepared_statement(
        &self,
        command: sql::CommandPreparedStatementQuery,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        let call = Call::from_request(&request)?;
        let prepared = call.prepared(&command.prepared_statement_handle)?;
        announce(call.start(&prepared, prepared.params.clone()).await?, request)
    }

    async fn do_get_statement(
        &self,
        ticket: TicketStatementQuery,
        request: Request<Ticket>,
    ) -> Reply<<Self as FlightService>::DoGetStream> {
        let (call, ticket) = (Call::from_request(&request)?, ticket.statement_handle);
        let result = call.redeem(&ticket)?;
        let (sender, receiver) = mpsc::channel(MESSAGES_WAITING_MAX);
        // A task of its own encodes the next batch while the previous one is sent.
        let task = tokio::spawn(async move {
            let sent = result.send(&sender, call.client.server.limits.idle_timeout).await;
            call.end_stream(&ticket);
            sent
        });
        // Without the task's result, a stream that a panic has cut off would look complete.
        let end = futures::stream::once(task).filter_map(async |ended| match ended {
            Ok(sent) => sent.err().map(|error| Err(error.into())),
            Err(error) => Some(Err(Status::internal(error.to_string()))),
        });
        let mut response = Response::new(end.boxed());
        response.extensions_mut().insert(RawBody::new(receiver));
        Ok(response)
    }

    async fn do_put_statement_update(
        &self,
        command: sql::CommandStatementUpdate,
        request: Upload,
    ) -> Result<i64, Status> {
        let call = Call::from_request(&request)?;
        let result = call
            .start(&call.parse(&command.query, command.transaction_id).await?, Params::new())
            .await?;
        Ok(result.into_count().await?.cast_signed())
    }

    async fn do_action_create_prepared_statement(
        &self,
        command: sql::ActionCreatePreparedStatementRequest,
        request: Request<Action>,
    ) -> Result<sql::ActionCreatePreparedStatementResult, Status> {
        let call = Call::from_request(&request)?;
        let (handle, prepared) =
            (new_handle(), call.parse(&command.query, command.transaction_id).await?);
        let (dataset_schema, parameter_schema) = describe(&call, &prepared).await?;
        call.keep(handle.clone(), prepared)?;
        Ok(sql::ActionCreatePreparedStatementResult {
            prepared_statement_handle: handle,
            dataset_schema,
            parameter_schema,
        })
    }

    async fn do_action_close_prepared_statement(
        &self,
        command: sql::ActionClosePreparedStatementRequest,
        request: Request<Action>,
    ) -> Result<(), Status> {
        Call::from_request(&request).map(|call| call.forget(&command.prepared_statement_handle))
    }

    async fn do_put_prepared_statement_query(
        &self,
        command: sql::CommandPreparedStatementQuery,
        request: Upload,
    ) -> Result<sql::DoPutPreparedStatementResult, Status> {
        let (call, handle) = (Call::from_request(&request)?, command.prepared_statement_handle);
        let mut prepared = call.prepared(&handle)?;
        let mut batches =
            pin!(parameters::batches(request.into_inner(), call.client.server.limits.idle_timeout));
        let mut row_count = 0;
        prepared.params.clear();
        while let Some(batch) = batches.try_next().await? {
            row_count += batch.num_rows();
            if row_count > 1 {
                let error = ClientError::unsupported("a query with several rows of parameters");
                return Err(error.hint("run it once for each row").into());
            }
            if batch.num_rows() == 1 {
                prepared.params = parameters::row(&prepared, &batch, 0)?;
                prepared.len_bytes = prepared.sql.len() + values_size(&batch);
            }
        }
        call.keep(handle.clone(), prepared)?;
        Ok(sql::DoPutPreparedStatementResult { prepared_statement_handle: Some(handle) })
    }

    async fn do_put_prepared_statement_update(
        &self,
        command: sql::CommandPreparedStatementUpdate,
        request: Upload,
    ) -> Result<i64, Status> {
        let call = Call::from_request(&request)?;
        let prepared = call.prepared(&command.prepared_statement_handle)?;
        let batches =
            parameters::batches(request.into_inner(), call.client.server.limits.idle_timeout);
        Ok(run_update(call, prepared, batches.boxed()).await?.cast_signed())
    }

    async fn do_action_begin_transaction(
        &self,
        _: sql::ActionBeginTransactionRequest,
        request: Request<Action>,
    ) -> Result<sql::ActionBeginTransactionResult, Status> {
        let call = Call::from_request(&request)?;
        Ok(sql::ActionBeginTransactionResult { transaction_id: call.begin_transaction().await? })
    }

    async fn do_action_end_transaction(
        &self,
        command: sql::ActionEndTransactionRequest,
        request: Request<Action>,
    ) -> Result<(), Status> {
        let (call, action) = (Call::from_request(&request)?, command.action());
        if action == sql::EndTransaction::Unspecified {
            return Err(Status::invalid_argument("expected a commit or a rollback"));
        }
        let commits = action == sql::EndTransaction::Commit;
        Ok(call.end_transaction(&command.transaction_id, commits).await?)
    }

    async fn do_action_cancel_query(
        &self,
        command: sql::ActionCancelQueryRequest,
        request: Request<Action>,
    ) -> Result<sql::ActionCancelQueryResult, Status> {
        cancel(
            &Call::from_request(&request)?,
            &FlightInfo::decode(command.info).map_err(malformed)?,
        )?;
        Ok(sql::ActionCancelQueryResult { result: SUCCEEDED })
    }

    async fn do_action_fallback(
        &self,
        request: Request<Action>,
    ) -> Reply<<Self as FlightService>::DoActionStream> {
        let (call, action) = (Call::from_request(&request)?, request.into_inner());
        let body = match action.r#type.as_str() {
            "CancelFlightInfo" => {
                let command = CancelFlightInfoRequest::decode(action.body).map_err(malformed)?;
                cancel(&call, &command.info.unwrap_or_default())?;
                CancelFlightInfoResult::new(CancelStatus::Cancelled).encode_to_vec()
            }
            "CloseSession" => {
                call.close();
                // arrow-flight lacks this message. Its only field is the status.
                SUCCEEDED.encode_to_vec()
            }
            other => {
                return Err(Status::unimplemented(format!(
                    "the action {other:?} is not supported"
                )));
            }
        };
        Ok(Response::new(futures::stream::iter([Ok(arrow_flight::Result::new(body))]).boxed()))
    }

    async fn get_flight_info_catalogs(
        &self,
        command: sql::CommandGetCatalogs,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        list(listings::catalogs(command)?, request)
    }

    async fn get_flight_info_schemas(
        &self,
        command: sql::CommandGetDbSchemas,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        let call = Call::from_request(&request)?;
        list(listings::schemas(command, &call).await?, request)
    }

    async fn get_flight_info_tables(
        &self,
        command: sql::CommandGetTables,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        let call = Call::from_request(&request)?;
        list(listings::tables(command, &call).await?, request)
    }

    async fn get_flight_info_table_types(
        &self,
        command: sql::CommandGetTableTypes,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        list(listings::table_types(command)?, request)
    }

    async fn get_flight_info_sql_info(
        &self,
        command: sql::CommandGetSqlInfo,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        let call = Call::from_request(&request)?;
        list(listings::capabilities(command, &call)?, request)
    }

    async fn get_flight_info_primary_keys(
        &self,
        command: sql::CommandGetPrimaryKeys,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        let call = Call::from_request(&request)?;
        list(listings::primary_keys(command, &call).await?, request)
    }

    async fn get_flight_info_exported_keys(
        &self,
        _: sql::CommandGetExportedKeys,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        list(listings::foreign_keys(), request)
    }

    async fn get_flight_info_imported_keys(
        &self,
        _: sql::CommandGetImportedKeys,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        list(listings::foreign_keys(), request)
    }

    async fn get_flight_info_cross_reference(
        &self,
        _: sql::CommandGetCrossReference,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        list(listings::foreign_keys(), request)
    }

    async fn get_flight_info_xdbc_type_info(
        &self,
        command: sql::CommandGetXdbcTypeInfo,
        request: InfoRequest,
    ) -> Reply<FlightInfo> {
        list(type_info::types(command)?, request)
    }

    async fn register_sql_info(&self, _: i32, _: &SqlInfo) {}
}

/// Stores a result, and sends the client its schema and its ticket.
fn announce(result: OpenResult, request: InfoRequest) -> Reply<FlightInfo> {
    let info = FlightInfo::new().try_with_schema(&result.schema).map_err(ClientError::from)?;
    let ticket = TicketStatementQuery {
        statement_handle: Call::from_request(&request)?.issue_ticket(result),
    };
    let endpoint = FlightEndpoint::new().with_ticket(Ticket::new(ticket.as_any().encode_to_vec()));
    Ok(Response::new(
        info.with_endpoint(endpoint).with_descriptor(request.into_inner()).with_ordered(true),
    ))
}

fn list(batch: RecordBatch, request: InfoRequest) -> Reply<FlightInfo> {
    announce(OpenResult::listing(batch), request)
}

/// The encoded schemas of the result and of the parameters. They are empty if they depend on
/// values.
pub(super) async fn describe(call: &Call, prepared: &Prepared) -> Result<(Bytes, Bytes)> {
    let is_query = call.client.session.effect(&prepared.statement) == Effect::Read
        || prepared.statement.has_returning();
    let describe = async {
        call.client.authorize(&prepared.statement)?;
        let (mut execution, _turn) = call.new_execution().await?;
        execution.describe(&call.client.session, &prepared.statement, &prepared.params).await
    };
    let description = match describe.await {
        Ok(description) => description,
        // Such as a parameter that is a location.
        Err(error)
            if prepared.params.len() < prepared.parameter_keys.len()
                && error.sqlstate.starts_with("42") =>
        {
            return Ok(Default::default());
        }
        Err(error) => return call.client.log(&prepared.sql).finish(Err(error)),
    };
    // JDBC takes a statement without columns for an update.
    let columns =
        if is_query { portable_schema(description.schema(), &[]) } else { Schema::empty().into() };
    Ok((encode_schema(&columns)?, encode_schema(&parameter_schema(prepared, &description))?))
}

fn parameter_schema(prepared: &Prepared, description: &Description) -> Schema {
    let parameters = description.parameters().iter();
    let types: std::collections::HashMap<_, _> =
        parameters.map(|found| (&found.name, &found.data_type)).collect();
    let field = |key: &String| {
        let data_type = types.get(key).and_then(|known| (*known).clone());
        portable_field(&Field::new(key, data_type.unwrap_or(DataType::Null), true))
    };
    Schema::new(prepared.parameter_keys.iter().map(field).collect::<Vec<_>>())
}

pub(super) fn encode_schema(schema: &Schema) -> Result<Bytes> {
    Ok(IpcMessage::try_from(SchemaAsIpc::new(schema, &IpcWriteOptions::default()))?.0)
}

fn values_size(batch: &RecordBatch) -> usize {
    let size =
        |column: &arrow::array::ArrayRef| column.to_data().get_slice_memory_size().unwrap_or(0);
    batch.columns().iter().map(size).sum()
}

fn cancel(call: &Call, info: &FlightInfo) -> Result<()> {
    for ticket in info.endpoint.iter().filter_map(|endpoint| endpoint.ticket.as_ref()) {
        let ticket =
            Any::decode(&*ticket.ticket).map_err(malformed)?.unpack::<TicketStatementQuery>()?;
        ticket.inspect(|ticket| call.cancel(&ticket.statement_handle));
    }
    Ok(())
}

pub(super) fn malformed(error: prost::DecodeError) -> ClientError {
    ClientError::new(sqlstate::INVALID_VALUE, format!("invalid request: {error}"))
}
