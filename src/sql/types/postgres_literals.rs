//! Strings that stand for `bytea` values and arrays.
//!
//! `'\x4142'` is two bytes as a `bytea` and three as a BLOB. A cast says which is meant by the name
//! of its type; without a cast, the session decides.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use datafusion::prelude::SessionConfig;
use datafusion::sql::sqlparser::ast;
use swath_common::values::postgres::{DIMENSIONS_MAX, array_dimensions, parse_bytea, split_array};
use swath_functions::cast::{from_string, implicit};
use swath_plan::field_text::{ValueSource, find_sources};

use super::implicit_casts::string_literal;

/// Marks the configuration of a session in which strings become BLOB values as `bytea` does.
#[derive(Debug)]
pub struct ByteaStrings;

/// The innermost type of a list, and the number of lists around it.
fn element(mut data_type: &DataType) -> (&DataType, usize) {
    use DataType::{FixedSizeList, LargeList, List};
    let mut depth = 0;
    while let List(item) | LargeList(item) | FixedSizeList(item, _) = data_type {
        (data_type, depth) = (item.data_type(), depth + 1);
    }
    (data_type, depth)
}

/// Whether a type is written as `bytea` or an array of it.
pub(crate) fn names_bytea(sql_type: &ast::DataType) -> bool {
    match sql_type {
        ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(item, _)) => names_bytea(item),
        other => *other == ast::DataType::Bytea,
    }
}

pub(crate) fn holds_strings(value: &Expr, schema: &DFSchema) -> bool {
    value.get_type(schema).is_ok_and(|value_type| element(&value_type).0.is_string())
}

fn is_bytea(target: &DataType, config: &SessionConfig) -> bool {
    element(target).0.is_binary() && config.get_extension::<ByteaStrings>().is_some()
}

/// Reads strings as `bytea` before their implicit cast to `target`, if the session does so.
pub(crate) fn read_bytea(
    value: Expr,
    target: &DataType,
    schema: &DFSchema,
    config: &SessionConfig,
) -> Result<Expr> {
    let applies = is_bytea(target, config) && holds_strings(&value, schema);
    if applies { from_string::bytea_call(value, target, false) } else { Ok(value) }
}

/// Whether a value over `rows` must be read as `bytea` to become a `target`, because it comes from
/// a literal. The types cannot decide this: stored strings such as `C:\2024` keep their bytes.
pub(crate) fn comes_from_bytea(
    value: &Expr,
    rows: &[&LogicalPlan],
    [source, target]: [&DataType; 2],
    config: &SessionConfig,
) -> bool {
    // Only a literal that stands for other bytes as a BLOB shows which is meant.
    let differs = |source: &ValueSource<'_>| {
        let ValueSource::Literal(literal) = source else { return false };
        let blob = from_string::cast_constant(literal, &DataType::Binary);
        let bytes = literal.try_as_str().flatten().and_then(parse_bytea);
        bytes.is_some() && blob != Some(ScalarValue::Binary(bytes))
    };
    let sources = || find_sources(implicit::as_written(value), rows, &[]);
    element(source).0.is_string() && is_bytea(target, config) && sources().iter().any(differs)
}

/// The type of a cast such as `'{{1}}'::int[]`: an array type stands for any dimensions.
pub(crate) fn with_dimensions(value: &Expr, target: DataType, schema: &DFSchema) -> DataType {
    let (item, depth) = element(&target);
    let dimensions = match string_literal(value) {
        _ if depth == 0 => 0,
        Some(text) => array_dimensions(text).min(DIMENSIONS_MAX),
        // Inner lists can be cast to strings.
        None if item.is_string() => 0,
        None => value.get_type(schema).map_or(0, |value_type| element(&value_type).1),
    };
    (depth..dimensions).fold(target, |inner, _| DataType::new_list(inner, true))
}

/// The elements in all dimensions of an array, or `None` if it is invalid.
pub(crate) fn array_elements(text: &str) -> Option<Vec<Option<String>>> {
    let items = split_array(text)?;
    if array_dimensions(text) == 1 {
        return Some(items);
    }
    let rows = items.iter().map(|row| array_elements(row.as_deref()?));
    Some(rows.collect::<Option<Vec<_>>>()?.concat())
}
