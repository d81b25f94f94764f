//! The layout of a write: the columns as users and as data files name them, and the actions that
//! declare them if the table is new or its schema is replaced.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use delta_kernel::engine::arrow_conversion::{TryFromArrow, TryFromKernel};
use delta_kernel::schema::{StructField, StructType};
use delta_kernel::table_features::ColumnMappingMode;
use serde_json::{Value, json};
use swath_common::error::Result;
use swath_common::logical_type::{LogicalType, LogicalTypes};

use super::actions::now_ms;
use super::{DeltaTable, Operation, PartitionValues, Transaction};
use crate::delta::partition_values;

/// The columns of a table after a write.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The names that users see.
    pub logical: SchemaRef,
    /// The same columns with the names and field IDs of the data files.
    pub physical: SchemaRef,
    /// The positions of the partition columns.
    pub keys: Vec<usize>,
    declared: Arc<StructType>,
    /// The `protocol` and `metaData` actions, if these change.
    pub(super) actions: Vec<Value>,
}

impl Layout {
    /// The logical types of the columns that are stored as strings.
    pub fn logical_types(&self) -> LogicalTypes {
        let columns = self.declared.fields().zip(self.logical.fields());
        columns.map(|(column, field)| recorded_type(column, field.data_type())).collect()
    }
}

/// The key in the metadata of a column of strings that has its logical type, which Delta lacks.
pub const LOGICAL_TYPE: &str = "swath.logicalType";

pub(crate) fn recorded_type(column: &StructField, data_type: &DataType) -> Option<LogicalType> {
    let recorded = serde_json::from_str(&column.metadata.get(LOGICAL_TYPE)?.to_string()).ok();
    LogicalType::kept_in_files(recorded, data_type, &mut |_| {})
}

impl DeltaTable {
    /// The current layout; `None` if the table does not exist.
    ///
    /// # Errors
    /// When the schema is invalid.
    pub fn layout(&self) -> Result<Option<Layout>> {
        if let Some(pending) = &self.pending_layout {
            return Ok(Some(pending.as_ref().clone()));
        }
        let Some(snapshot) = &self.snapshot else { return Ok(None) };
        let physical = snapshot.table_configuration().physical_schema();
        let declared = snapshot.schema();
        let position = |key: &String| {
            let found = declared.fields().position(|field| field.name.eq_ignore_ascii_case(key));
            found.ok_or_else(|| self.invalid(format!("partition column `{key}` does not exist")))
        };
        let keys = self.partition_columns().iter().map(position).collect::<Result<_>>()?;
        let (logical, physical) = (self.to_arrow(&declared)?, self.to_arrow(&physical)?);
        Ok(Some(Layout { logical, physical, keys, declared, actions: Vec::new() }))
    }

    /// Whether data files name the columns differently than the schema does.
    pub fn maps_columns(&self) -> bool {
        let mode =
            self.snapshot.as_ref().map(|one| one.table_configuration().column_mapping_mode());
        mode.is_some_and(|mode| mode != ColumnMappingMode::None)
    }

    /// A layout that replaces the current one. A column that stays keeps its NOT NULL, and also its
    /// nested constraints and comments if `keeps` says that its type is the same.
    ///
    /// # Errors
    /// When the table uses column mapping, or Delta does not allow the schema.
    pub fn new_layout(
        &self,
        schema: &Schema,
        keys: Vec<usize>,
        keeps: impl Fn(&str) -> bool,
    ) -> Result<Layout> {
        if self.maps_columns() {
            let reason = "OVERWRITE would change the schema under the feature `columnMapping`";
            return Err(self.unsupported(reason));
        }
        let given = StructType::try_from_arrow(schema).map_err(|error| self.invalid(error))?;
        let current = self.snapshot.as_ref().map(|snapshot| snapshot.schema());
        let merge = |new: &StructField| {
            let mut fields = current.iter().flat_map(|current| current.fields());
            match fields.find(|old| old.name.eq_ignore_ascii_case(&new.name)) {
                Some(old) if keeps(&new.name) => old.clone(),
                Some(old) => StructField { nullable: old.nullable, ..new.clone() },
                None => new.clone(),
            }
        };
        let declared = StructType::try_new(given.fields().map(merge));
        let declared = declared.map_err(|error| self.invalid(error))?;
        let logical = self.to_arrow(&declared)?;
        let mut metadata = match &self.snapshot {
            Some(snapshot) => serde_json::to_value(snapshot.table_configuration().metadata())
                .map_err(|error| self.invalid(error))?,
            None => json!({
                "id": uuid::Uuid::new_v4().to_string(),
                "format": {"provider": "parquet", "options": {}},
                "configuration": {},
                "createdTime": now_ms(),
            }),
        };
        let text = serde_json::to_string(&declared).map_err(|error| self.invalid(error))?;
        metadata["schemaString"] = text.into();
        metadata["partitionColumns"] =
            keys.iter().map(|key| logical.field(*key).name().as_str()).collect();
        let is_ntz = |data_type: &DataType| matches!(data_type, DataType::Timestamp(_, None));
        let has_ntz = logical.flattened_fields().iter().any(|field| is_ntz(field.data_type()));
        let protocol = self.required_protocol(has_ntz)?.map(|one| json!({"protocol": one}));
        let actions = protocol.into_iter().chain([json!({"metaData": metadata})]).collect();
        self.declared_layout(declared, keys, actions)
    }

    /// The layout of a table without column mapping after these actions.
    pub(super) fn declared_layout(
        &self,
        declared: StructType,
        keys: Vec<usize>,
        actions: Vec<Value>,
    ) -> Result<Layout> {
        let logical = self.to_arrow(&declared)?;
        Ok(Layout {
            physical: Arc::clone(&logical),
            logical,
            keys,
            declared: Arc::new(declared),
            actions,
        })
    }

    pub(super) fn to_arrow(&self, schema: &StructType) -> Result<SchemaRef> {
        Schema::try_from_kernel(schema).map(Arc::new).map_err(|error| self.invalid(error))
    }

    /// One string for all spellings of a partition, such as `1.0` and `1` of a DOUBLE.
    pub(super) fn partition_id(&self, layout: &Layout, values: &PartitionValues) -> Result<String> {
        let mut parsed = Vec::with_capacity(layout.keys.len());
        for key in &layout.keys {
            let name = layout.physical.field(*key).name();
            let text = values.get(name).and_then(Option::as_deref).unwrap_or_default();
            let field = layout.declared.fields().nth(*key);
            let field = field.ok_or_else(|| self.invalid("a partition column does not exist"))?;
            let value = partition_values::parse(&field.data_type, text, &self.zone);
            parsed.push(value.map_err(|error| self.invalid(error))?);
        }
        Ok(format!("{parsed:?}"))
    }

    /// Gives the new files of a compaction the partition values of the merged ones as the log has
    /// them. Another spelling could mean another value in another time zone.
    ///
    /// # Errors
    /// When a partition value is invalid.
    pub fn keep_partition_values(&self, transaction: &mut Transaction) -> Result<()> {
        let Transaction { operation, layout, files, .. } = transaction;
        let Operation::Optimize(merged) = &*operation else { return Ok(()) };
        let mut logged = HashMap::new();
        for file in merged {
            logged
                .insert(self.partition_id(layout, &file.partition_values)?, &file.partition_values);
        }
        for file in files {
            if let Some(values) = logged.get(&self.partition_id(layout, &file.partition_values)?) {
                file.partition_values.clone_from(values);
            }
        }
        Ok(())
    }
}
