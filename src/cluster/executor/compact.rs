//! Batch compaction before a shuffle write and after a shuffle read.

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, MutableArrayData, RecordBatch, RecordBatchOptions, make_array,
};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use swath_common::string_view;

/// The largest ratio of the string bytes that a column holds to those that it uses.
const STRING_WASTE_MAX: f64 = 1.5;

/// Drops unused string data. A shuffle writer stores, and accounts for, every buffer that string
/// views point into; after a sort these are all buffers of its input.
pub(crate) fn compact_strings(batch: &RecordBatch) -> Result<RecordBatch> {
    map_columns(batch, batch.schema(), |column| Ok(string_view::compact(column, STRING_WASTE_MAX)))
}

/// Copies a batch out of the IPC block that it was decoded from. Otherwise an operator that keeps a
/// column would keep the whole block, and account for it once for each buffer.
pub(crate) fn detach_buffers(batch: &RecordBatch, schema: SchemaRef) -> Result<RecordBatch> {
    map_columns(batch, schema, |column| detach(&column.to_data()).map(make_array))
}

fn detach(data: &ArrayData) -> Result<ArrayData> {
    let mut copy = MutableArrayData::new(vec![data], false, data.len());
    copy.try_extend(0, 0, data.len())?;
    // The copy still shares string data and dictionary values, at any depth.
    let copy = copy.freeze();
    if copy.child_data().is_empty() {
        return Ok(string_view::compact(&make_array(copy), STRING_WASTE_MAX).to_data());
    }
    let children = copy.child_data().iter().map(detach).collect::<Result<_>>()?;
    Ok(copy.into_builder().child_data(children).build()?)
}

fn map_columns(
    batch: &RecordBatch,
    schema: SchemaRef,
    map: impl Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<RecordBatch> {
    let columns = batch.columns().iter().map(map).collect::<Result<_>>()?;
    let options = RecordBatchOptions::new()
        .with_row_count(Some(batch.num_rows()))
        .with_match_field_names(false);
    Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{Int64Array, StringViewArray, StructArray};

    use super::*;

    #[test]
    fn a_detached_batch_holds_only_its_own_rows() {
        let strings = (0..10_000).map(|number| format!("a rather long string {number}"));
        let strings: ArrayRef = Arc::new(StringViewArray::from_iter_values(strings));
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..10_000));
        let nested = StructArray::try_from(vec![("s", Arc::clone(&strings))]).expect("a struct");
        let columns = [("n", numbers), ("s", strings), ("t", Arc::new(nested) as ArrayRef)];
        let batch = RecordBatch::try_from_iter(columns).expect("a batch").slice(500, 3);
        let detached = detach_buffers(&batch, batch.schema()).expect("a copy");
        assert_eq!(detached, batch);
        assert!(detached.get_array_memory_size() < 4096);
    }
}
