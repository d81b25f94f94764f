//! The rows of `pg_stat_activity`, and the calls of `pg_cancel_backend` that may run.

use std::sync::Arc;
use std::time::SystemTime;

use arrow::array::{
    ArrayRef, BooleanArray, Int32Array, RecordBatch, StringArray, TimestampMicrosecondArray,
};
use chrono::{DateTime, Utc};
use datafusion::sql::sqlparser::ast::{Expr, Ident, Query, SelectItem, SetExpr};

use super::syntax::last_part;
use crate::activity::Backend;
use crate::error::Result;

pub(super) const BACKENDS: &str = "server_backends";

pub(super) fn backends(rows: &[Backend]) -> Result<RecordBatch> {
    let strings = |value: fn(&Backend) -> String| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(rows.iter().map(value)))
    };
    let integers = |value: fn(&Backend) -> i32| -> ArrayRef {
        Arc::new(Int32Array::from_iter_values(rows.iter().map(value)))
    };
    let booleans = |value: fn(&Backend) -> bool| -> ArrayRef {
        Arc::new(BooleanArray::from(rows.iter().map(value).collect::<Vec<bool>>()))
    };
    let times = |value: fn(&Backend) -> Option<SystemTime>| -> ArrayRef {
        let micros =
            rows.iter().map(|row| Some(DateTime::<Utc>::from(value(row)?).timestamp_micros()));
        Arc::new(micros.collect::<TimestampMicrosecondArray>().with_timezone("UTC"))
    };
    Ok(RecordBatch::try_from_iter([
        ("pid", integers(|row| row.pid)),
        ("usename", strings(|row| row.user.clone())),
        ("application_name", strings(|row| row.application_name.clone())),
        ("client_addr", strings(|row| row.peer.ip().to_string())),
        ("client_port", integers(|row| i32::from(row.peer.port()))),
        ("backend_start", times(|row| Some(row.connected_at))),
        ("query_start", times(|row| row.query_started_at)),
        ("query", strings(|row| row.query.clone())),
        ("protocol", strings(|row| row.protocol.to_string())),
        ("idle_state", strings(|row| row.idle_state.to_string())),
        ("is_active", booleans(|row| row.is_active)),
        ("is_queued", booleans(|row| row.is_queued)),
    ])?)
}

/// Enables the calls that run once for each row of the result; any other call is an error. The
/// engine evaluates VALUES while it plans, projects rows before a LIMIT, and reorders conditions,
/// all of which would cancel statements that the client did not select.
pub(super) fn enable_cancel_calls(query: &mut Query) {
    let SetExpr::Select(select) = query.body.as_mut() else { return };
    if query.limit_clause.is_some() || query.fetch.is_some() || select.distinct.is_some() {
        return;
    }
    for item in &mut select.projection {
        if let SelectItem::ExprWithAlias { expr: Expr::Function(call), .. } = item
            && last_part(&call.name) == "pg_cancel_backend"
        {
            call.name = Ident::new("server_cancel_backend").into();
        }
    }
}
