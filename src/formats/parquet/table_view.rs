//! A Parquet file as a table format sees it: with the table's column names and without its
//! deleted rows.
//!
//! The names are replaced in the footer, so statistics, pruning and both decoders need not know
//! about column mapping. The view is part of [`FileLayout::reading_key`], so caches distinguish a
//! file with a deletion vector from the same file without it.

use std::hash::Hash;
use std::sync::Arc;

use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use parquet::arrow::arrow_reader::RowSelection;
use parquet::basic::{LogicalType, Repetition};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_storage::column_mapping::{ColumnMapping, MappedField, StoredAs};

use super::layout::Columns;
use super::metadata::catch_decoder_errors;
use super::schema::{FileSchema, with_schema};
use super::{ParquetLayout, field_defaults, variant};
use crate::compression::Compression;
use crate::source_file::SourceFile;
use crate::{FileColumn, FileLayout, FormatDetails, Found, InputFormat};

/// What the log of a table specifies for one of its files.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TableView {
    pub mapping: Option<Arc<ColumnMapping>>,
    /// The positions of the deleted rows, in ascending order.
    pub deleted_rows: Vec<u64>,
}

impl TableView {
    /// The layout of a file in the table. Files without deleted rows share it.
    pub fn apply(
        self: Arc<Self>,
        layout: &FileLayout,
        file: &Arc<SourceFile>,
    ) -> Result<Arc<FileLayout>> {
        let invalid = |message: &str| {
            Error::data(message).with_code(ErrorCode::BadFileFormat).at(Place::file(&file.name))
        };
        let stored =
            layout.parquet().ok_or_else(|| invalid("a data file is not a Parquet file"))?;
        let mut mapped = self.map_columns(stored, &file.name)?;
        let Some(last_deleted) = self.deleted_rows.last() else { return Ok(mapped) };
        let footer = stored.select(&[]).footer(file)?;
        if *last_deleted >= footer.row_count() {
            return Err(invalid("the table deletes a row that the file does not have"));
        }
        if let FormatDetails::Parquet(own) = &mut Arc::make_mut(&mut mapped).details {
            let groups = footer.metadata.row_groups().iter();
            own.group_rows = Some(groups.map(|group| group.num_rows().unsigned_abs()).collect());
            own.view = Some(self);
        }
        Ok(mapped)
    }

    fn map_columns(&self, stored: &ParquetLayout, name: &str) -> Result<Arc<FileLayout>> {
        let view = Arc::new(TableView { mapping: self.mapping.clone(), deleted_rows: Vec::new() });
        let mut last = stored.columns.mapped.lock();
        if let Some(last) = &*last
            && last.parquet().is_some_and(|layout| layout.view.as_ref() == Some(&view))
        {
            return Ok(Arc::clone(last));
        }
        let mut viewed_layout = ParquetLayout {
            range_index: None,
            view: Some(view),
            columns: Arc::new(Columns::all(stored.file_metadata().clone())),
            ..stored.clone()
        };
        if let Some(mapping) = &self.mapping {
            catch_decoder_errors(name, || viewed_layout.rename_columns(mapping))?;
            viewed_layout.add_field_defaults(mapping);
        }
        let columns = viewed_layout.schema.fields().iter().map(|field| FileColumn {
            name: field.name().clone(),
            found: Found::Typed(viewed_layout.types.column_type(field)),
        });
        Ok(Arc::clone(last.insert(Arc::new(FileLayout {
            format: InputFormat::Parquet,
            compression: Compression::None,
            columns: columns.collect(),
            details: FormatDetails::Parquet(viewed_layout),
            notes: Vec::new(),
        }))))
    }

    /// Identifies the view in the keys of caches.
    pub(crate) fn key(&self) -> String {
        let hash = |seed| {
            let mut hasher = twox_hash::XxHash64::with_seed(seed);
            self.hash(&mut hasher);
            std::hash::Hasher::finish(&hasher)
        };
        format!("{:016x}{:016x}", hash(0), hash(1))
    }
}

impl ParquetLayout {
    pub(crate) fn deleted_rows(&self) -> &[u64] {
        self.view.as_ref().map_or(&[], |view| &view.deleted_rows)
    }

    /// The plan that skips the deleted rows, if there are any. Every scan of the file must use it.
    pub(crate) fn access_plan(&self) -> Option<ParquetAccessPlan> {
        let mut rest = self.deleted_rows();
        let mut first_row = 0;
        let groups = self.group_rows.as_ref()?.iter().map(|&row_count| {
            let start = first_row;
            first_row += row_count;
            let deleted;
            (deleted, rest) = rest.split_at(rest.partition_point(|row| *row < first_row));
            if deleted.is_empty() {
                return RowGroupAccess::Scan;
            }
            if deleted.len() as u64 == row_count {
                return RowGroupAccess::Skip;
            }
            let mut next = 0;
            let ends = deleted.iter().map(|row| (row - start) as usize).chain([row_count as usize]);
            let kept = ends.map(|end| std::mem::replace(&mut next, end + 1)..end);
            RowGroupAccess::Selection(RowSelection::from_consecutive_ranges(
                kept,
                row_count as usize,
            ))
        });
        Some(ParquetAccessPlan::new(groups.collect()))
    }

    fn rename_columns(&mut self, mapping: &ColumnMapping) -> ParquetResult<()> {
        let root = self.file_metadata().schema_descr().root_schema_ptr();
        let renamed = rename(&root, root.name(), mapping)?;
        if is_unchanged(&root, &renamed) {
            return Ok(());
        }
        let schema = Arc::new(SchemaDescriptor::new(renamed));
        // The Arrow schema has the stored names. Spark's keys say which calendar the file uses.
        let pairs = self.file_metadata().key_value_metadata().into_iter().flatten();
        let pairs = pairs.filter(|it| it.key.starts_with("org.apache.spark.")).cloned().collect();
        self.columns =
            Arc::new(Columns::all(with_schema(self.file_metadata(), &schema, Some(pairs))));
        self.types = FileSchema::from_footer(self.file_metadata())?;
        self.schema = Arc::clone(&self.types.arrow);
        Ok(())
    }

    /// The defaults of whole columns are constants of the scan instead.
    fn add_field_defaults(&mut self, mapping: &ColumnMapping) {
        let ColumnMapping::Struct(columns) = mapping else { return };
        if !columns.iter().any(|column| column.mapping.has_defaults()) {
            return;
        }
        let marked = Vec::from_iter(self.schema.fields().iter().map(|field| {
            let column = columns.iter().find(|column| column.name == *field.name());
            column.map_or_else(|| Arc::clone(field), |it| field_defaults::mark(field, &it.mapping))
        }));
        if marked[..] != self.schema.fields()[..] {
            self.types = Arc::new(self.types.with_marks(self.file_metadata(), marked));
            self.schema = Arc::clone(&self.types.arrow);
        }
    }
}

fn children(node: &Type) -> &[TypePtr] {
    if node.is_group() { node.get_fields() } else { &[] }
}

/// Whether [`rename`] has left all names and annotations as they were.
fn is_unchanged(stored: &Type, renamed: &Type) -> bool {
    stored.name() == renamed.name()
        && variant::is_annotated(stored) == variant::is_annotated(renamed)
        && children(stored).iter().zip(children(renamed)).all(|(old, new)| is_unchanged(old, new))
}

/// A node of a Parquet schema under a new name, with the names of the table for the fields in it.
fn rename(node: &TypePtr, name: &str, mapping: &ColumnMapping) -> ParquetResult<TypePtr> {
    let children = children(node);
    let is_repeated = |node: &Type| {
        let info = node.get_basic_info();
        info.has_repetition() && info.repetition() == Repetition::REPEATED
    };
    let keep_name = |node: &TypePtr, mapping| rename(node, node.name(), mapping);
    let children = match (mapping, children) {
        (ColumnMapping::Struct(fields), _) => rename_fields(children, fields)?,
        (ColumnMapping::List(item), [list]) if is_repeated(list) && list.is_group() => {
            // In the two-level layout of older writers, the repeated group is itself the item.
            let is_item = list.name() == "array" || list.name() == format!("{}_tuple", node.name());
            match list.get_fields() {
                [only] if !is_item => {
                    vec![rebuild(list, list.name(), vec![keep_name(only, item)?])?]
                }
                _ => vec![rename(list, "array", item)?],
            }
        }
        // A repeated field without an annotation is a list of itself.
        (ColumnMapping::List(item), _) if is_repeated(node) => return rename(node, name, item),
        (ColumnMapping::Map(parts), [entries]) if entries.is_group() => {
            let pair = entries.get_fields().iter().zip(parts.iter());
            let pair = pair.map(|(part, mapping)| keep_name(part, mapping));
            vec![rebuild(entries, entries.name(), pair.collect::<ParquetResult<_>>()?)?]
        }
        (ColumnMapping::Variant, [_, ..]) => {
            let group = Type::group_type_builder(name)
                .with_repetition(node.get_basic_info().repetition())
                .with_logical_type(Some(LogicalType::variant(None)));
            return group.with_fields(children.to_vec()).build().map(Arc::new);
        }
        _ => children.to_vec(),
    };
    rebuild(node, name, children)
}

fn rename_fields(stored: &[TypePtr], fields: &[MappedField]) -> ParquetResult<Vec<TypePtr>> {
    let id = |node: &Type| node.get_basic_info().has_id().then(|| node.get_basic_info().id());
    let needs_ids = fields.iter().any(|field| matches!(field.stored_as, StoredAs::FieldId(_)));
    if needs_ids && !stored.is_empty() && stored.iter().all(|node| id(node).is_none()) {
        let message = "the table maps its columns by field id, but the file has no field ids";
        return Err(ParquetError::General(message.into()));
    }
    let renamed = stored.iter().enumerate().map(|(idx, node)| {
        let field = fields.iter().find(|field| match &field.stored_as {
            StoredAs::Name(name) => name == node.name(),
            StoredAs::FieldId(wanted) => id(node).map(i64::from) == Some(*wanted),
            StoredAs::NameInAnyCase(name) => name.to_lowercase() == node.name().to_lowercase(),
            StoredAs::Absent => false,
        });
        match field {
            Some(field) => rename(node, &field.name, &field.mapping),
            // A dropped column must not be taken for a new one of the same name.
            None => rename(node, &format!("__swath_dropped_{idx}"), &ColumnMapping::Scalar),
        }
    });
    renamed.collect()
}

/// A copy of a node with another name and, if it is a group, other children.
pub(super) fn rebuild(node: &Type, name: &str, children: Vec<TypePtr>) -> ParquetResult<TypePtr> {
    let info = node.get_basic_info();
    let logical_type = info.logical_type_ref().cloned();
    let rebuilt = match node {
        Type::PrimitiveType { physical_type, type_length, scale, precision, .. } => {
            Type::primitive_type_builder(name, *physical_type)
                .with_repetition(info.repetition())
                .with_converted_type(info.converted_type())
                .with_logical_type(logical_type)
                .with_length(*type_length)
                .with_precision(*precision)
                .with_scale(*scale)
                .build()
        }
        Type::GroupType { .. } => {
            let mut group = Type::group_type_builder(name)
                .with_converted_type(info.converted_type())
                .with_logical_type(logical_type)
                .with_fields(children);
            if info.has_repetition() {
                group = group.with_repetition(info.repetition());
            }
            group.build()
        }
    };
    rebuilt.map(Arc::new)
}
