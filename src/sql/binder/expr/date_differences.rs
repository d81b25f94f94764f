//! The calls of `date_diff` and `date_sub` with a date part, which may be written without quotes.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_functions::cast::implicit;
use swath_functions::datetime::difference::check_part;

use super::call::positional_arguments;
use crate::binder::identifiers::name_parts;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Interrupt, Result, error_at};
use crate::macros::without_annotation;
use crate::types::implicit_casts::{decode_arguments, string_literal};

impl Binder<'_> {
    /// `function` is the internal name of the function that `call` means.
    pub(super) fn bind_date_difference(
        &mut self,
        function: &str,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let [part, start, end] = positional_arguments(call)?[..] else {
            return Err(error_in(call, missing_part_error(&call.name)));
        };
        let part = match unquoted_unit(part) {
            Some(unit) => lit(unit),
            None => self.bind_expr(part, scope)?,
        };
        if let Some(part) = string_literal(&part) {
            check_part(function, part).map_err(|error| error_in(call, error))?;
        }
        let mut args = vec![part, self.bind_expr(start, scope)?, self.bind_expr(end, scope)?];
        decode_arguments(function, &mut args, scope.schema());
        let times = &mut args[1..];
        self.align_zones(times, scope);
        let is_time_of_day = |time: &Expr| {
            matches!(scope.type_of(time), Ok(DataType::Time32(_) | DataType::Time64(_)))
        };
        let type_of_strings = if times.iter().any(is_time_of_day) {
            DataType::Time64(TimeUnit::Nanosecond)
        } else {
            DataType::Timestamp(TimeUnit::Microsecond, None)
        };
        for time in times {
            if scope.type_of(time)?.is_string() {
                *time = implicit::cast(std::mem::take(time), type_of_strings.clone());
            }
        }
        self.call_with_casts(self.state.udf(function)?, args, scope)
    }
}

/// The unit in `datediff(day, a, b)`. Other names are columns, including abbreviations: `m` is the
/// month in SQL Server and the minute in DuckDB.
fn unquoted_unit(part: &ast::Expr) -> Option<String> {
    const UNITS: &str = "year quarter month week day hour minute second millisecond microsecond";
    let ast::Expr::Identifier(name) = without_annotation(part) else { return None };
    let lower = name.value.to_lowercase();
    let unit = lower.strip_suffix('s').unwrap_or(&lower);
    let is_unit = name.quote_style.is_none() && UNITS.split(' ').any(|known| known == unit);
    is_unit.then(|| unit.to_string())
}

fn missing_part_error(function: &ast::ObjectName) -> Error {
    Error::sql(format!("`{function}` requires a date part as its first argument, and two times"))
        .with_code(ErrorCode::UndefinedFunction)
        .hint(format!("to count days: {function}('day', from, to)"))
}

/// An error at the name of a call.
fn error_in(call: &ast::Function, error: Error) -> Interrupt {
    match name_parts(&call.name).last() {
        Some(name) => error_at(error, name),
        None => error.into(),
    }
}
