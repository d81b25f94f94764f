//! Dense group ids for keys of any type, for operators other than the aggregate.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;

use super::group_keys::GroupKeys;
use crate::expr::accelerate_all;

/// Numbers the distinct values of key expressions from 0.
pub(crate) struct GroupIds {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    table: Table,
    ids: Vec<usize>,
}

enum Table {
    /// Without keys, all rows are one group.
    Single,
    Packed(Box<GroupKeys>),
    General(Box<dyn GroupValues>),
}

impl GroupIds {
    /// # Errors
    /// If the keys do not fit the schema.
    pub(crate) fn new(keys: &[Arc<dyn PhysicalExpr>], schema: &SchemaRef) -> Result<Self> {
        let types: Vec<DataType> =
            keys.iter().map(|key| key.data_type(schema)).collect::<Result<_>>()?;
        let table = if types.is_empty() {
            Table::Single
        } else if GroupKeys::can_pack(&types) {
            Table::Packed(Box::new(GroupKeys::new(&types)?))
        } else {
            let fields: Vec<Field> =
                types.into_iter().map(|data_type| Field::new("key", data_type, true)).collect();
            Table::General(new_group_values(Arc::new(Schema::new(fields)), &GroupOrdering::None)?)
        };
        Ok(GroupIds { keys: accelerate_all(keys, schema)?, table, ids: Vec::new() })
    }

    /// Returns the id of each row, and the number of groups so far.
    ///
    /// # Errors
    /// If a key expression fails.
    pub(crate) fn assign(&mut self, batch: &RecordBatch) -> Result<(&[usize], usize)> {
        let keys: Vec<ArrayRef> = evaluate_expressions_to_arrays(&self.keys, batch)?;
        self.ids.clear();
        let group_count = match &mut self.table {
            Table::Single => {
                self.ids.resize(batch.num_rows(), 0);
                1
            }
            Table::Packed(table) => {
                table.intern(&keys, &mut self.ids)?;
                table.len()
            }
            Table::General(table) => {
                table.intern(&keys, &mut self.ids)?;
                table.len()
            }
        };
        Ok((&self.ids, group_count))
    }

    /// The bytes that the table holds.
    pub(crate) fn size(&self) -> usize {
        match &self.table {
            Table::Single => 0,
            Table::Packed(table) => table.size(),
            Table::General(table) => table.size(),
        }
    }
}
