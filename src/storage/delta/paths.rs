//! Normalizes the absolute paths in a log.
//!
//! The kernel matches `add` and `remove` actions by the text of their paths, but writers spell the
//! same absolute path as `/a`, `file:/a` or `file:///a`. Without this, a removed file would be read.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray, StructArray};
use datafusion::arrow::error::ArrowError;
use url::Url;

/// Spells the absolute paths of the actions in a batch as URLs. `base` supplies scheme and host.
pub(super) fn normalize_paths(batch: RecordBatch, base: &Url) -> Result<RecordBatch, ArrowError> {
    let mut columns = batch.columns().to_vec();
    for name in ["add", "remove"] {
        if let Some((idx, _)) = batch.schema_ref().column_with_name(name)
            && let Some(normalized) = normalize_actions(&columns[idx], base)
        {
            columns[idx] = Arc::new(normalized?);
        }
    }
    if columns.is_empty() { Ok(batch) } else { RecordBatch::try_new(batch.schema(), columns) }
}

/// `None` if there is nothing to change.
fn normalize_actions(actions: &ArrayRef, base: &Url) -> Option<Result<StructArray, ArrowError>> {
    let is_absolute = |path: &str| path.starts_with('/') || path.starts_with("file:");
    let actions = actions.as_struct_opt()?;
    let (idx, _) = actions.fields().find("path")?;
    let paths = actions.column(idx).as_string_opt::<i32>()?;
    paths.iter().flatten().find(|path| is_absolute(path))?;
    let normalize = |path: &str| match base.join(path) {
        Ok(url) if is_absolute(path) => url.into(),
        _ => path.to_string(),
    };
    let mut columns = actions.columns().to_vec();
    columns[idx] = Arc::new(paths.iter().map(|path| path.map(normalize)).collect::<StringArray>());
    Some(StructArray::try_new(actions.fields().clone(), columns, actions.nulls().cloned()))
}
