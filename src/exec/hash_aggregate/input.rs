//! The input of an aggregate as keys and arguments.
//!
//! With grouping sets, each batch is repeated for every set, with NULL for the keys that the set
//! omits and its grouping ID as a last key. One table then holds the groups of all sets.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, new_null_array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::aggregates::PhysicalGroupBy;
use futures::stream::Fuse;
use futures::{StreamExt, TryStreamExt};

use super::rows::Rows;
use super::spec::GroupingSpec;

#[derive(Debug)]
pub(super) struct GroupingSet {
    omits_key: Vec<bool>,
    /// See `Aggregate::INTERNAL_GROUPING_ID`.
    id: u64,
}

impl GroupingSet {
    /// A grouping ID has a bit for each key, and uses the remaining bits to number duplicate sets.
    pub(super) const KEYS_MAX: usize = 32;

    /// Empty for a plain GROUP BY.
    pub(super) fn from_group_by(group_by: &PhysicalGroupBy) -> Vec<GroupingSet> {
        if group_by.is_single() {
            return Vec::new();
        }
        let (mut sets, mut repetitions) = (Vec::new(), HashMap::<&[bool], u64>::new());
        for omits_key in group_by.groups() {
            let repetition = repetitions.entry(omits_key.as_slice()).or_default();
            let id = omits_key.iter().fold(*repetition, |id, omits| (id << 1) | u64::from(*omits));
            *repetition += 1;
            sets.push(GroupingSet { omits_key: omits_key.clone(), id });
        }
        sets
    }

    fn is_grand_total(&self) -> bool {
        !self.omits_key.contains(&false)
    }

    fn apply(&self, rows: &Rows, id_type: &DataType) -> Result<Rows> {
        let keys = rows.keys().iter().zip(&self.omits_key).map(|(key, omits)| match *omits {
            true => new_null_array(key.data_type(), key.len()),
            false => Arc::clone(key),
        });
        let mut keys: Vec<ArrayRef> = keys.collect();
        keys.push(ScalarValue::from(self.id).cast_to(id_type)?.to_array_of_size(rows.len())?);
        Ok(rows.with_keys(keys))
    }
}

pub(super) struct Input {
    spec: Arc<GroupingSpec>,
    batches: Fuse<SendableRecordBatchStream>,
    /// The rows that are being repeated, and the index of their next set.
    repeated: Option<(Rows, usize)>,
    has_rows: bool,
}

impl Input {
    pub(super) fn new(spec: &Arc<GroupingSpec>, batches: SendableRecordBatchStream) -> Self {
        let (spec, batches) = (Arc::clone(spec), batches.fuse());
        Input { spec, batches, repeated: None, has_rows: false }
    }

    pub(super) fn is_done(&self) -> bool {
        self.batches.is_done() && self.repeated.is_none()
    }

    pub(super) async fn next_rows(&mut self) -> Result<Option<Rows>> {
        loop {
            if let Some(rows) = self.next_set()? {
                return Ok(Some(rows));
            }
            if self.batches.is_done() {
                return Ok(None);
            }
            let batch = self.batches.try_next().await?;
            let rows = match batch {
                Some(batch) if self.spec.sets.is_empty() => {
                    return self.spec.evaluate(&batch).map(Some);
                }
                Some(batch) if batch.num_rows() == 0 => continue,
                Some(batch) => {
                    self.has_rows = true;
                    self.spec.evaluate(&batch)?
                }
                None if self.has_rows || self.spec.sets.is_empty() => return Ok(None),
                // A grand total has its group even if there is no input.
                None => self.spec.placeholder_row()?,
            };
            self.repeated = Some((rows, 0));
        }
    }

    fn next_set(&mut self) -> Result<Option<Rows>> {
        let Some((rows, start)) = self.repeated.take() else { return Ok(None) };
        let mut sets = self.spec.sets.iter().enumerate().skip(start);
        let Some((index, set)) = sets.find(|(_, set)| self.has_rows || set.is_grand_total()) else {
            return Ok(None);
        };
        let grouped =
            set.apply(&rows, self.spec.state_schema().field(rows.keys().len()).data_type())?;
        self.repeated = Some((rows, index + 1));
        Ok(Some(grouped))
    }
}
