//! The strings within nested columns that a query takes out and assigns to a BLOB, as `s.b` and
//! `unnest(l)` do. The reader of a JSON file has to decode them.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};
use swath_common::nested_types::element_of;

use super::{ValueSource, find_sources};

/// A column of a table, and its type with BLOB for those strings.
type BlobParts = (TableScan, usize, DataType);

/// `targets` has the type that each column of the query is assigned to.
pub fn find_blob_parts<'t>(
    query: &LogicalPlan,
    targets: impl Iterator<Item = Option<&'t DataType>>,
) -> Vec<BlobParts> {
    let mut found = Vec::new();
    for ((table, field), target) in query.schema().iter().zip(targets) {
        if field.data_type().is_string() && target.is_some_and(DataType::is_binary) {
            visit(&Expr::from((table, field)), query, &mut found);
        }
    }
    found
}

fn visit(value: &Expr, query: &LogicalPlan, found: &mut Vec<BlobParts>) {
    for source in find_sources(value, &[query], &[]) {
        let (scan, column, path) = match source {
            ValueSource::Column(scan, column) => (scan, column, Vec::new()),
            ValueSource::Part(scan, column, path) => (scan, column, path),
            _ => continue,
        };
        let own = scan.source.schema().field(column).data_type().clone();
        let is_same = |it: &BlobParts| it.0.table_name == scan.table_name && it.1 == column;
        if let Some(at) = found.iter().position(is_same) {
            found[at].2 = with_blob_at(&found[at].2, &path);
        } else if own.is_nested() {
            found.push((scan.clone(), column, with_blob_at(&own, &path)));
        }
    }
}

/// The path has the positions of fields, and passes through lists.
fn with_blob_at(own: &DataType, path: &[usize]) -> DataType {
    match (own, element_of(own), path) {
        (_, Some(item), _) => DataType::new_list(with_blob_at(item, path), true),
        (DataType::Struct(fields), _, [at, rest @ ..]) => {
            let change = |(idx, field): (usize, &FieldRef)| match idx == *at {
                true => Arc::new(
                    field.as_ref().clone().with_data_type(with_blob_at(field.data_type(), rest)),
                ),
                false => Arc::clone(field),
            };
            DataType::Struct(fields.iter().enumerate().map(change).collect())
        }
        (_, _, []) if own.is_string() => DataType::BinaryView,
        _ => own.clone(),
    }
}
