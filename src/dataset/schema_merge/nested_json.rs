//! The type of a nested JSON column across files.
//!
//! The shapes of the files are merged, not their types: `[]` has no item type to widen, and values
//! of different shapes become JSON, exactly as they do within one file.

use swath_formats::json::{Shape, shape_of};

use super::TypeMismatches;
use super::names::{ColumnPosition, Files, MatchedColumn};
use crate::options::ReadOptions;

/// The shape that fits the column in all files whose types are inferred, if some JSON file has
/// objects or arrays in it. It also fits the values in `type_mismatches`, and removes them.
pub(super) fn merged_shape(
    column: &MatchedColumn,
    files: &Files<'_>,
    options: &ReadOptions,
    type_mismatches: &mut TypeMismatches,
) -> Option<Shape> {
    let is_nested = |source: &ColumnPosition| {
        source.json_member(files).is_some_and(|key| key.shape.is_nested())
    };
    if !column.sources.iter().any(is_nested) {
        return None;
    }
    let mut shape = Shape::default();
    for source in &column.sources {
        match (source.json_member(files), source.evidence(files)) {
            (Some(member), _) => shape.merge(&member.shape),
            (None, Some(evidence)) => shape.merge(&Shape::scalar(evidence.clone())),
            (None, None) => {}
        }
    }
    for json in type_mismatches.remove(&column.name.to_lowercase()).unwrap_or_default() {
        shape.merge(&shape_of(&json, &options.format.csv));
    }
    Some(shape)
}
