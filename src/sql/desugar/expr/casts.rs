//! Casts and typed literals that DataFusion does not know or validates too little: JSON, UUID, BLOB
//! literals with escapes, and timestamps with nanoseconds.

use chrono::Utc;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::sql::sqlparser::ast::{DataType, Expr, TimezoneInfo, Value};

use crate::sql::ast::build;
use crate::sql::desugar::syntax::text_in;

/// A cast to a type that the planner has under another name, or checks too little.
pub(super) fn rewrite_cast(data_type: &DataType, value: &Expr, is_try: bool) -> Option<Expr> {
    let attempt = if is_try { "try_" } else { "" };
    match data_type {
        DataType::Timestamp(None, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            fine_timestamp(value)
        }
        DataType::Blob(_) | DataType::Bytea => bytes_of_escapes(value),
        DataType::JSON | DataType::JSONB => {
            Some(build::call(&format!("swath_{attempt}json"), [value.clone()]))
        }
        DataType::Uuid => Some(build::call(&format!("swath_{attempt}uuid"), [value.clone()])),
        _ => None,
    }
}

/// A timestamp that microseconds would cut.
fn fine_timestamp(text: &Expr) -> Option<Expr> {
    let time = string_to_datetime(&Utc, text_in(text)?).ok()?;
    let is_fine = !time.timestamp_subsec_nanos().is_multiple_of(1_000);
    is_fine.then(|| build::cast(text.clone(), build::timestamp_ns_type()))
}

/// The bytes of `'\x41b'`, where bytes may be written in hexadecimal digits.
fn bytes_of_escapes(text: &Expr) -> Option<Expr> {
    let text = text_in(text)?;
    if !text.contains("\\x") {
        return None;
    }
    let mut digits = String::new();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let escaped = rest.strip_prefix("\\x").and_then(|rest| rest.get(..2));
        match escaped.filter(|pair| pair.bytes().all(|byte| byte.is_ascii_hexdigit())) {
            Some(pair) => {
                digits.push_str(pair);
                rest = &rest[4..];
            }
            None => {
                let len = next.len_utf8();
                rest[..len].bytes().for_each(|byte| digits.push_str(&format!("{byte:02x}")));
                rest = &rest[len..];
            }
        }
    }
    Some(Expr::Value(Value::HexStringLiteral(digits).into()))
}
