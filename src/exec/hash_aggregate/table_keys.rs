//! The keys of an aggregate table: packed if possible, otherwise in DataFusion's general table.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, UInt32Array, new_empty_array};
use datafusion::arrow::compute::take_arrays;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::Result;
use datafusion::logical_expr::EmitTo;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;

use super::group_keys::GroupKeys;
use super::partitioning::KeyHasher;

pub(super) enum TableKeys {
    Packed(Box<GroupKeys>),
    General(Box<dyn GroupValues>, Vec<DataType>),
}

impl TableKeys {
    pub(super) fn new(types: &[DataType]) -> Result<Self> {
        if GroupKeys::can_pack(types) {
            return Ok(Self::Packed(Box::new(GroupKeys::new(types)?)));
        }
        let fields: Vec<_> =
            types.iter().map(|data_type| Field::new("key", data_type.clone(), true)).collect();
        let keys = new_group_values(Arc::new(Schema::new(fields)), &GroupOrdering::None)?;
        Ok(Self::General(keys, types.to_vec()))
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Packed(keys) => keys.len(),
            Self::General(keys, _) => keys.len(),
        }
    }

    pub(super) fn size(&self) -> usize {
        match self {
            Self::Packed(keys) => keys.size(),
            Self::General(keys, _) => keys.size(),
        }
    }

    pub(super) fn entry_counts(&self) -> Vec<usize> {
        match self {
            Self::Packed(keys) => keys.entry_counts(),
            Self::General(..) => Vec::new(),
        }
    }

    pub(super) fn preallocate(&mut self, entry_counts: &[usize]) {
        if let Self::Packed(keys) = self {
            keys.preallocate(entry_counts);
        }
    }

    /// Only packed keys can stop growing, so the two-phase driver accepts no others.
    pub(super) fn freeze(&mut self) {
        if let Self::Packed(keys) = self {
            keys.freeze();
        }
    }

    pub(super) fn intern(&mut self, columns: &[ArrayRef], groups: &mut Vec<usize>) -> Result<()> {
        match self {
            Self::Packed(keys) => keys.intern(columns, groups),
            Self::General(keys, _) => keys.intern(columns, groups),
        }
    }

    pub(super) fn finish(self) -> Result<FinishedKeys> {
        Ok(match self {
            Self::Packed(mut keys) => {
                keys.finish();
                FinishedKeys::Packed(keys)
            }
            Self::General(keys, types) if keys.is_empty() => {
                FinishedKeys::Columns(types.iter().map(new_empty_array).collect())
            }
            Self::General(mut keys, _) => FinishedKeys::Columns(keys.emit(EmitTo::All)?),
        })
    }
}

#[derive(Debug)]
pub(super) enum FinishedKeys {
    Packed(Box<GroupKeys>),
    Columns(Vec<ArrayRef>),
}

impl FinishedKeys {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Packed(keys) => keys.len(),
            Self::Columns(keys) => keys[0].len(),
        }
    }

    pub(super) fn size(&self) -> usize {
        match self {
            Self::Packed(keys) => keys.size(),
            Self::Columns(keys) => keys.iter().map(Array::get_array_memory_size).sum(),
        }
    }

    pub(super) fn gather(&self, groups: &UInt32Array) -> Result<Vec<ArrayRef>> {
        match self {
            Self::Packed(keys) => keys.gather(groups),
            Self::Columns(keys) => Ok(take_arrays(keys, groups, None)?),
        }
    }

    pub(super) fn hashes(&self, hasher: &KeyHasher) -> Result<Vec<u64>> {
        match self {
            Self::Packed(keys) => keys.hashes(hasher),
            Self::Columns(keys) => hasher.hash(keys),
        }
    }
}
