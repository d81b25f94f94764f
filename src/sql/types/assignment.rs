//! Assignments: a value is stored in a column of a given type.

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use datafusion::prelude::SessionConfig;

use super::postgres_literals::read_bytea;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::nested_types::list_item;
use crate::common::sql_type::sql_type_name;
use crate::functions::cast::table::{CastLevel, TypeClass, cast_level};

/// Casts a value to the type of a column.
pub(crate) fn assignment_cast(
    value: Expr,
    column: &Field,
    schema: &DFSchema,
    config: &SessionConfig,
) -> Result<Expr> {
    let target = column.data_type();
    let value = read_bytea(value, target, schema, config)?;
    let source = value.get_type(schema)?;
    check_assignment(&source, column)?;
    Ok(if source == *target { value } else { cast(value, target.clone()) })
}

/// Fails unless the table of casts allows the assignment.
pub(crate) fn check_assignment(source: &DataType, column: &Field) -> Result<()> {
    let target = column.data_type();
    let level = cast_level(source, target);
    if level.is_some_and(|level| level <= CastLevel::Assignment) {
        return Ok(());
    }
    let (name, from, to) = (column.name(), sql_type_name(source), sql_type_name(target));
    let error = Error::sql(format!("cannot assign {from} to `{name}`, which has the type {to}"));
    let hint = match (number_as_time_hint([source, target]), level) {
        (Some(hint), _) if !source.is_temporal() => hint.to_string(),
        (_, Some(_)) => format!("if the conversion is intended, add a cast: x::{to}"),
        (_, None) if list_item(target).is_some_and(|item| item.data_type().is_null()) => {
            format!("give the empty list a type: []::{from}")
        }
        (_, None) => "check the order of the columns, or list them by name".to_string(),
    };
    Err(error.with_code(ErrorCode::DatatypeMismatch).hint(hint))
}

/// What to write instead, if one of two types is a number and the other a date or time.
pub(crate) fn number_as_time_hint(types: [&DataType; 2]) -> Option<&'static str> {
    let classes = types.map(TypeClass::of);
    let time = classes.into_iter().flatten().find(|class| class.is_temporal())?;
    classes.into_iter().flatten().any(TypeClass::is_number).then_some(match time {
        TypeClass::Interval => "give the number a unit: INTERVAL (x) DAY",
        TypeClass::Time => "write a time in quotes, as '10:30:00', or use make_time(h, m, s)",
        _ => {
            "write a date in quotes, as '2024-01-05'; to convert a number, use \
             strptime(x::VARCHAR, '%Y%m%d') for 20240105 or to_timestamp(x) for seconds since 1970"
        }
    })
}
