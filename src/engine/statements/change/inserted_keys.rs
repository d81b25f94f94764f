//! ON CONFLICT DO NOTHING among the new rows themselves.

use std::collections::HashSet;

use datafusion::arrow::array::{Array, BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::Schema;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use swath_common::comparison_key::{equality_key, equality_key_type};
use swath_common::error::Result;

/// The keys of the rows that ON CONFLICT DO NOTHING has inserted so far.
pub(super) struct InsertedKeys {
    keys: Vec<(Vec<usize>, RowConverter)>,
    seen: HashSet<(usize, Box<[u8]>)>,
    reservation: MemoryReservation,
}

impl InsertedKeys {
    pub(super) fn new(
        keys: Vec<Vec<usize>>,
        schema: &Schema,
        context: &TaskContext,
    ) -> Result<Self> {
        let keys = keys.into_iter().map(|key| {
            let fields = key
                .iter()
                .map(|it| SortField::new(equality_key_type(schema.field(*it).data_type())));
            let converter = RowConverter::new(fields.collect())?;
            Ok((key, converter))
        });
        Ok(InsertedKeys {
            keys: keys.collect::<Result<_>>()?,
            seen: HashSet::new(),
            reservation: MemoryConsumer::new("OnConflict").register(context.memory_pool()),
        })
    }

    /// The rows that conflict with no earlier one. A key with a NULL never conflicts.
    pub(super) fn retain_new(&mut self, rows: RecordBatch) -> Result<RecordBatch> {
        const ENTRY_BYTES: usize = 48;
        if self.keys.is_empty() {
            return Ok(rows);
        }
        let mut encoded = Vec::new();
        for (key, converter) in &self.keys {
            let columns = key.iter().map(|it| equality_key(rows.column(*it)));
            let columns = columns.collect::<datafusion::common::Result<Vec<_>>>()?;
            encoded.push((converter.convert_columns(&columns)?, columns));
        }
        let mut added_bytes = 0;
        let is_new = (0..rows.num_rows()).map(|row| {
            let row_keys = encoded.iter().enumerate();
            let row_keys =
                row_keys.filter(|(_, (_, columns))| columns.iter().all(|it| it.is_valid(row)));
            let row_keys: Vec<(usize, Box<[u8]>)> =
                row_keys.map(|(key, (values, _))| (key, values.row(row).data().into())).collect();
            let is_new = !row_keys.iter().any(|key| self.seen.contains(key));
            if is_new {
                added_bytes +=
                    row_keys.iter().map(|(_, key)| key.len() + ENTRY_BYTES).sum::<usize>();
                self.seen.extend(row_keys);
            }
            is_new
        });
        let is_new = BooleanArray::from(is_new.collect::<Vec<_>>());
        self.reservation.try_grow(added_bytes)?;
        Ok(filter_record_batch(&rows, &is_new)?)
    }
}
