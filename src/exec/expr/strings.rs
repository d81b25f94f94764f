//! Kernels for casts to VARCHAR, and for LIKE with patterns from a column.
//!
//! Arrow interprets a format for each value of a cast, and compiles a pattern for each row that
//! differs from the row before.

use std::io;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Datum, StringViewArray, UInt32Array,
};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::kernels::comparison::{ilike, like, nilike, nlike};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::arrow::error::ArrowError;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::expressions::{CastExpr, LikeExpr, Literal};
use swath_common::values::dictionary_codes::Codes;
use swath_common::values::display::scalar_text::{Scalars, TimestampStyle};
use swath_common::values::display::write_strings;

use super::kernel::{Kernel, unary_kernel};
use super::labels::Labels;
use crate::Expr;

/// With fewer rows for each pattern, grouping the rows costs more than it saves.
const ROWS_PER_PATTERN_MIN: usize = 4;

type Like = fn(&dyn Datum, &dyn Datum) -> Result<BooleanArray, ArrowError>;

/// The kernel for an expression of the type `result`, if there is one.
pub(super) fn find_kernel(expr: &Expr, result: &DataType, schema: &Schema) -> Option<Kernel> {
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        let source = cast.expr().data_type(schema).ok()?;
        if source == DataType::Boolean {
            return boolean_kernel(result);
        }
        let is_formatted = matches!(source, DataType::Date32 | DataType::Decimal128(..));
        return (is_formatted && *result == DataType::Utf8View).then(|| unary_kernel(0, format));
    }
    let test = expr.downcast_ref::<LikeExpr>().filter(|it| !it.pattern().is::<Literal>())?;
    let compare: Like = match (test.negated(), test.case_insensitive()) {
        (false, false) => like,
        (false, true) => ilike,
        (true, false) => nlike,
        (true, true) => nilike,
    };
    Some(Box::new(move |operands: &[ColumnarValue]| match operands {
        [strings, ColumnarValue::Array(patterns)] => {
            let strings = strings.to_array(patterns.len()).ok()?;
            Some(Arc::new(match_by_pattern(&strings, patterns, compare)?) as ArrayRef)
        }
        _ => None,
    }))
}

fn boolean_kernel(result: &DataType) -> Option<Kernel> {
    const NULL: u32 = 2;
    let words = StringViewArray::from(vec![Some("false"), Some("true"), None]);
    let labels = Labels::new(Arc::new(words), result)?;
    Some(Box::new(move |operands: &[ColumnarValue]| {
        let [ColumnarValue::Array(booleans)] = operands else { return None };
        let mut positions = Vec::from_iter(booleans.as_boolean().values().iter().map(u32::from));
        if let Some(nulls) = booleans.nulls() {
            (!nulls.inner()).set_indices().for_each(|row| positions[row] = NULL);
        }
        labels.take(positions)
    }))
}

fn format(array: &ArrayRef) -> Option<StringViewArray> {
    let scalars = Scalars::new(array, TimestampStyle::Sql)?;
    let nulls = array.nulls();
    let strings = write_strings(array.len(), |row, text| {
        let is_valid = nulls.is_none_or(|nulls| nulls.is_valid(row));
        if is_valid && !scalars.write(row, text) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok(is_valid)
    });
    strings.ok()
}

/// Compares the strings of each distinct pattern with that pattern as a constant.
fn match_by_pattern(
    strings: &ArrayRef,
    patterns: &ArrayRef,
    compare: Like,
) -> Option<BooleanArray> {
    let codes = Codes::compute(patterns, patterns.len() / ROWS_PER_PATTERN_MIN)?;
    let mut rows_of_patterns = vec![Vec::new(); codes.dictionary.len()];
    for (row, code) in (0_u32..).zip(codes.rows.iter()) {
        rows_of_patterns[*code as usize].push(row);
    }
    let mut matches = vec![false; patterns.len()];
    for (pattern, rows) in codes.dictionary.as_string_view().iter().zip(rows_of_patterns) {
        let Some(pattern) = pattern.map(StringViewArray::new_scalar) else { continue };
        let rows = UInt32Array::from(rows);
        let found = compare(&take(strings, &rows, None).ok()?, &pattern).ok()?;
        for (row, is_match) in rows.values().iter().zip(found.values()) {
            matches[*row as usize] = is_match;
        }
    }
    Some(BooleanArray::new(matches.into(), NullBuffer::union(strings.nulls(), patterns.nulls())))
}
