//! Equality deletes: a row is deleted if a newer delete file has its key. NULL equals NULL.
//!
//! The delete files with the same key fields and partition form one hash table from each key to its
//! highest sequence number. So the keys of a data file are read once, however many files apply.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::{is_null, nullif};
use datafusion::arrow::datatypes::Field as ArrowField;
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::error::DataFusionError;
use parking_lot::Mutex;
use roaring::RoaringTreemap;
use swath_common::comparison_key::equality_key;
use swath_common::error::Result;
use swath_common::time_zone::UTC;
use swath_storage::iceberg::{Content, ContentFile, Field, Transform, Type, invalid};

use super::deletes::{DeleteBudget, Partition, partition_of};
use super::{IcebergTable, Mappings, footer_of};
use crate::DatasetFile;

/// The memory of a hash table entry besides its key, with the slack of the table.
const ENTRY_LEN_BYTES: usize = 64;

/// The highest sequence number with which each key is deleted.
type DeletedKeys = HashMap<Box<[u8]>, i64>;

/// The positions of the deleted rows of each data file. `oldest` has the lowest sequence number of
/// the data files in each partition. Blocks.
pub(super) fn find_deleted_keys(
    table: &IcebergTable,
    data: &[Arc<ContentFile>],
    stored: &[DatasetFile],
    deletes: &[Arc<ContentFile>],
    oldest: &HashMap<Partition<'_>, i64>,
    budget: &DeleteBudget,
) -> Result<Vec<RoaringTreemap>> {
    let (state, opener) = (&table.0.state, &table.0.opener);
    // A delete file without a partition applies to all of them.
    let is_global = |delete: &ContentFile| {
        let fields = state.metadata.partition_fields(delete.spec_id).unwrap_or_default();
        fields.iter().all(|field| field.transform == Transform::Void)
    };
    let oldest_of_all = oldest.values().min();
    let mut by_ids: BTreeMap<&[i32], Vec<(Option<Partition<'_>>, &ContentFile)>> = BTreeMap::new();
    for delete in deletes {
        let scope = (!is_global(delete)).then(|| partition_of(delete));
        let oldest = scope.as_ref().map_or(oldest_of_all, |partition| oldest.get(partition));
        if let Content::EqualityDeletes(ids) = &delete.content
            && oldest.is_some_and(|oldest| *oldest < delete.sequence_number)
        {
            by_ids.entry(ids).or_default().push((scope, delete));
        }
    }
    let (layouts, mut deleted) = (opener.layouts(), vec![RoaringTreemap::new(); data.len()]);
    for (ids, deletes) in by_ids {
        let reader = KeyReader::new(table, ids)?;
        let scopes: Mutex<HashMap<Option<Partition<'_>>, (i64, DeletedKeys)>> = Mutex::default();
        opener.read_each(&deletes, state.files.is_remote, |(scope, delete)| {
            reader.read(delete, table.open_file(delete, &layouts)?, |rows| {
                let mut scopes = scopes.lock();
                let (newest, keys) = scopes.entry(*scope).or_default();
                *newest = delete.sequence_number.max(*newest);
                let mut added_len = 0;
                for row in rows {
                    let number = keys.entry(row.data().into()).or_insert_with(|| {
                        added_len += row.data().len() + ENTRY_LEN_BYTES;
                        i64::MIN
                    });
                    *number = delete.sequence_number.max(*number);
                }
                budget.reserve(added_len)
            })
        })?;
        let (scopes, files) = (scopes.into_inner(), Vec::from_iter(data.iter().zip(stored)));
        let found = opener.read_each(&files, state.files.is_remote, |(entry, file)| {
            let applicable = [None, Some(partition_of(entry))].map(|scope| scopes.get(&scope));
            let newer = applicable
                .into_iter()
                .flatten()
                .filter(|(newest, _)| *newest > entry.sequence_number);
            let newer = Vec::from_iter(newer.map(|(_, keys)| keys));
            let (mut positions, mut next) = (RoaringTreemap::new(), 0_u64);
            if !newer.is_empty() {
                reader.read(entry, (*file).clone(), |rows| {
                    let is_deleted = |key: &[u8]| {
                        newer.iter().any(|keys| keys.get(key) > Some(&entry.sequence_number))
                    };
                    let numbered = rows.iter().zip(next..);
                    positions
                        .extend(numbered.filter(|(row, _)| is_deleted(row.data())).map(|it| it.1));
                    next += rows.num_rows() as u64;
                    budget.reserve(0)
                })?;
            }
            Ok(positions)
        })?;
        deleted.iter_mut().zip(found).for_each(|(all, applicable)| *all |= applicable);
    }
    Ok(deleted)
}

/// Reads the values of some fields from data files and delete files, as comparable rows. The fields
/// may have been dropped from the table since.
struct KeyReader<'a> {
    table: &'a IcebergTable,
    /// The columns that lead to the key fields, with nothing else in their structs. Their names are
    /// their IDs.
    columns: Vec<Field>,
    arrow_columns: Vec<ArrowField>,
    mappings: Mappings,
    /// The names that lead to each key field, and the field.
    keys: Vec<(Vec<String>, &'a Field)>,
}

impl<'a> KeyReader<'a> {
    fn new(table: &'a IcebergTable, ids: &[i32]) -> Result<Self> {
        let (state, zone) = (&table.0.state, UTC.into());
        let (mut columns, mut keys) = (Vec::new(), Vec::new());
        for id in ids {
            let path = state.metadata.find_path(*id).unwrap_or_default();
            let Some(key) = path.last().filter(|it| it.field_type.as_primitive().is_some()) else {
                let reason =
                    format!("an equality delete has the key {id}, which is not a primitive field");
                return Err(invalid(&state.name, reason));
            };
            add_path(&mut columns, &path);
            keys.push((path.iter().map(|field| field.id.to_string()).collect(), *key));
        }
        let arrow_field =
            |it: &Field| ArrowField::new(&it.name, it.field_type.nested_type(&zone), true);
        let arrow_columns = columns.iter().map(arrow_field).collect();
        let mappings = Mappings::new(state, &columns, &zone)?;
        Ok(KeyReader { table, columns, arrow_columns, mappings, keys })
    }

    /// Passes the keys of all stored rows of a file to `consume`, in order.
    fn read(
        &self,
        entry: &ContentFile,
        file: DatasetFile,
        mut consume: impl FnMut(&Rows) -> Result<()>,
    ) -> Result<()> {
        let file = self.mappings.apply(file, Vec::new());
        let (footer, is_data) = (footer_of(&file)?, matches!(entry.content, Content::Data));
        // Reading such a key as NULL would delete the wrong rows.
        if let Some((_, key)) =
            self.keys.iter().find(|(path, _)| !is_data && !footer.has_leaf(path))
        {
            let reason = format!("the equality delete file lacks its key `{}`", key.name);
            return Err(invalid(&file.source.name, reason));
        }
        footer.read_columns(&file.source, &self.arrow_columns, |len, stored| {
            let mut columns = Vec::with_capacity(stored.len());
            for ((column, field), stored) in
                self.columns.iter().zip(&self.arrow_columns).zip(stored)
            {
                let partition = self.table.find_partition_value(entry, column, field.data_type());
                columns.push(match (partition.filter(|_| is_data), stored) {
                    (Some(value), _) => value?.to_array_of_size(len)?,
                    (None, Some(values)) => values,
                    (None, None) => {
                        self.table.default_of(column, field.data_type())?.to_array_of_size(len)?
                    }
                });
            }
            consume(&self.encode(&columns)?)
        })
    }

    fn encode(&self, columns: &[ArrayRef]) -> Result<Rows, DataFusionError> {
        let mut keys = Vec::with_capacity(self.keys.len());
        for (path, _) in &self.keys {
            let root = self.columns.iter().position(|column| column.name == path[0]);
            let mut values = Arc::clone(&columns[root.expect("each path was added")]);
            for name in &path[1..] {
                let field = values.as_struct().column_by_name(name).expect("each path was added");
                values = nullif(field, &is_null(&values)?)?;
            }
            keys.push(equality_key(&values)?);
        }
        let fields = keys.iter().map(|values| SortField::new(values.data_type().clone()));
        Ok(RowConverter::new(fields.collect())?.convert_columns(&keys)?)
    }
}

/// Adds the fields of a path through structs to some columns, each named by its ID.
fn add_path(columns: &mut Vec<Field>, path: &[&Field]) {
    let Some((first, rest)) = path.split_first() else { return };
    let idx = columns.iter().position(|column| column.id == first.id).unwrap_or_else(|| {
        let field_type =
            if rest.is_empty() { first.field_type.clone() } else { Type::Struct(Vec::new()) };
        columns.push(Field { name: first.id.to_string(), field_type, ..(*first).clone() });
        columns.len() - 1
    });
    if let Type::Struct(fields) = &mut columns[idx].field_type {
        add_path(fields, rest);
    }
}
