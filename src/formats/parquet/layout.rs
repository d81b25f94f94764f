//! The layout of Parquet files: a footer without its row groups, which many files can share.
//!
//! Selecting columns gives the layout of a narrower file, so statistics, pruning and the decoder
//! cost nothing for the other columns.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use parking_lot::Mutex;
use parquet::file::metadata::FileMetaData;
use swath_common::logical_type::LogicalType;

use super::schema::{FileSchema, select_roots};
use super::{FooterCache, RangeIndex, TableView};
use crate::FileLayout;

/// How many selections of a layout are remembered.
const SELECTIONS_MAX: usize = 16;

/// The schema and the metadata of Parquet files. [`ParquetLayout::footer`] adds the row groups.
#[derive(Clone)]
pub struct ParquetLayout {
    /// Its schema in the Arrow types that the `parquet` crate reads.
    pub schema: SchemaRef,
    /// The type information that `schema` lacks.
    pub(super) types: Arc<FileSchema>,
    /// A column that is stored only in the metadata, and therefore not in `schema`.
    pub range_index: Option<RangeIndex>,
    /// Set if the file belongs to a table with a log.
    pub view: Option<Arc<TableView>>,
    /// The row counts of the row groups, if the view deletes rows.
    pub(super) group_rows: Option<Arc<[u64]>>,
    pub(super) origin: Arc<Origin>,
    pub(super) columns: Arc<Columns>,
}

/// The stored footer from which a layout and all its selections and views come.
pub(super) struct Origin {
    pub(super) id: u64,
    /// Its bytes up to the end of the schema.
    pub(super) head: Vec<u8>,
    pub(super) footer_len: usize,
    pub(super) leaf_count: usize,
    pub(super) cache: FooterCache,
}

/// The stored columns that a layout has.
pub(super) struct Columns {
    pub(super) id: u64,
    header: FileMetaData,
    /// Their positions among the leaves of the file.
    pub(super) leaves: Vec<usize>,
    /// For a selected name, its column and its only leaf, or `None` if the file lacks it.
    selected: HashMap<String, Option<(FieldRef, usize)>>,
    selections: Mutex<Vec<(Vec<String>, Selection)>>,
    /// The layout that the last column mapping gave.
    pub(super) mapped: Mutex<Option<Arc<FileLayout>>>,
}

type Selection = (Arc<FileSchema>, Arc<Columns>);

pub(super) fn next_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Columns {
    pub(super) fn all(header: FileMetaData) -> Self {
        Columns {
            id: next_id(),
            leaves: (0..header.schema_descr().num_columns()).collect(),
            header,
            selected: HashMap::new(),
            selections: Mutex::default(),
            mapped: Mutex::default(),
        }
    }
}

impl fmt::Debug for ParquetLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ParquetLayout({} columns)", self.schema.fields().len())
    }
}

impl ParquetLayout {
    /// The schema, the writer and the key-value metadata. What describes rows, such as their count,
    /// may be that of another file.
    pub fn file_metadata(&self) -> &FileMetaData {
        &self.columns.header
    }

    /// The logical types that the file records, by column name.
    pub fn logical_types(&self) -> &BTreeMap<String, LogicalType> {
        &self.types.logical_types
    }

    /// The schema from which to derive a new Arrow hint. INT96 columns keep their hinted unit.
    pub fn hinted_schema(&self) -> parquet::errors::Result<Schema> {
        self.types.hinted_schema(self.file_metadata())
    }

    /// The layout of only the columns that have these names, in any case.
    pub fn select(&self, names: &[String]) -> ParquetLayout {
        let mut known = self.columns.selections.lock();
        let position = known.iter().rposition(|(known, _)| known == names).unwrap_or_else(|| {
            if known.len() == SELECTIONS_MAX {
                known.remove(0);
            }
            known.push((names.to_vec(), self.build_selection(names)));
            known.len() - 1
        });
        let (types, columns) = known[position].1.clone();
        drop(known);
        ParquetLayout { schema: Arc::clone(&types.arrow), types, columns, ..self.clone() }
    }

    /// A selected column with its leaf, or `Some(None)` if the file lacks it. Nothing is known of a
    /// name that was not selected, is nested, or is spelled differently in the file.
    pub(super) fn find_column(&self, name: &str) -> Option<Option<(&FieldRef, usize)>> {
        Some(self.columns.selected.get(name)?.as_ref().map(|(field, leaf)| (field, *leaf)))
    }

    fn build_selection(&self, names: &[String]) -> Selection {
        let (header, fields) = (self.file_metadata(), self.schema.fields());
        let mut positions: HashMap<String, Vec<usize>> = HashMap::with_capacity(fields.len());
        for (idx, field) in fields.iter().enumerate() {
            positions.entry(field.name().to_lowercase()).or_default().push(idx);
        }
        positions.extend(self.range_index.iter().map(|it| (it.name.to_lowercase(), Vec::new())));
        let matches = Vec::from_iter(names.iter().map(|name| positions.get(&name.to_lowercase())));
        let mut kept: Vec<usize> = matches.iter().copied().flatten().flatten().copied().collect();
        kept.sort_unstable();
        kept.dedup();

        // A group without leaves has no field, so fields are counted by their leaves.
        let stored = header.schema_descr();
        let all_leaves = Vec::from_iter(0..stored.num_columns());
        let root_of = |leaf: &usize| stored.get_column_root_idx(*leaf);
        let by_field = Vec::from_iter(all_leaves.chunk_by(|a, b| root_of(a) == root_of(b)));
        let leaves = Vec::from_iter(kept.iter().flat_map(|idx| by_field[*idx]).copied());
        let roots = Vec::from_iter(kept.iter().map(|idx| root_of(&by_field[*idx][0])));

        let selected = names.iter().zip(matches).filter_map(|(name, found)| {
            let Some(found) = found else { return Some((name.clone(), None)) };
            let idx = *found.iter().find(|idx| fields[**idx].name() == name)?;
            let (field, leaf) = (&fields[idx], leaves.binary_search(&by_field[idx][0]).ok()?);
            (!field.data_type().is_nested())
                .then(|| (name.clone(), Some((Arc::clone(field), leaf))))
        });
        let header = FileMetaData::new(
            header.version(),
            0,
            header.created_by().map(str::to_string),
            None,
            select_roots(stored, &roots),
            header.column_orders().map(|orders| leaves.iter().map(|leaf| orders[*leaf]).collect()),
        );
        let columns = Columns {
            selected: selected.collect(),
            leaves: leaves.iter().map(|leaf| self.columns.leaves[*leaf]).collect(),
            ..Columns::all(header)
        };
        (Arc::new(self.types.select(&kept, &roots, &leaves)), Arc::new(columns))
    }
}
