//! The shape of a column: which of its leaves are read, and the structs, lists and maps above them.
//!
//! Levels follow from the Arrow type, which is the same for all list encodings. A column is
//! supported only if they are those that the footer gives for each leaf.

use std::collections::BTreeMap;
use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, new_empty_array};
use datafusion::arrow::datatypes::{DataType, Field, Fields};
use parquet::file::metadata::ParquetMetaData;
use swath_common::nested_types::list_item;

use super::FlatColumn;
use super::levels::{LEVEL_MAX, Nesting};

/// What is used of a value. For a list, it applies to the elements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Usage {
    All,
    /// Only these fields of a struct. Any other value is used whole.
    Fields(BTreeMap<String, Usage>),
}

impl Usage {
    /// Only the NULLs and the lengths of lists are used.
    pub fn no_fields() -> Self {
        Usage::Fields(BTreeMap::new())
    }

    pub fn add(&mut self, other: &Usage) {
        match (self, other) {
            (Usage::Fields(used), Usage::Fields(other)) => {
                for (name, usage) in other {
                    used.entry(name.clone()).or_insert_with(Usage::no_fields).add(usage);
                }
            }
            (used, _) => *used = Usage::All,
        }
    }
}

/// A column of a file, or a field within its structs, that the decoder can read.
#[derive(Debug, Clone)]
pub struct ColumnShape {
    pub leaves: Vec<FlatColumn>,
    pub(super) root: Node,
}

#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) data_type: DataType,
    pub(super) nesting: Nesting,
    /// The first of the shape's leaves below it, whose levels give its NULLs and offsets.
    pub(super) leaf: usize,
    /// The fields of a struct, the element of a list or the entry of a map.
    pub(super) children: Vec<Child>,
}

#[derive(Debug, Clone)]
pub(super) enum Child {
    Read(Node),
    /// An unused field, with the longest placeholder that was needed so far.
    Unused(ArrayRef),
}

impl ColumnShape {
    /// The shape of the field at `path` in the structs of `column`, which has these `leaves` of the
    /// file. A nested column keeps its type; a flat one gets that of [`FlatColumn::data_type`].
    pub fn new(
        metadata: &ParquetMetaData,
        column: &Field,
        leaves: Range<usize>,
        path: &[usize],
        usage: &Usage,
    ) -> Option<Self> {
        if count_leaves(column.data_type()) != leaves.len() {
            return None;
        }
        let (mut field, mut first, mut nesting) = (column, leaves.start, Nesting::default());
        for idx in path {
            let DataType::Struct(fields) = field.data_type() else { return None };
            nesting.defined = nesting.defined.checked_add(field.is_nullable().into())?;
            (field, first) = (fields[*idx].as_ref(), first_leaves(fields, first)[*idx]);
        }
        let mut builder = Builder { metadata, leaves: Vec::new() };
        let root = builder.build(field, first, nesting, usage)?;
        Some(ColumnShape { leaves: builder.leaves, root })
    }

    /// The only leaf of a column that is not nested.
    pub fn as_flat(&self) -> Option<&FlatColumn> {
        self.leaves.first().filter(|leaf| !leaf.is_nested)
    }
}

struct Builder<'a> {
    metadata: &'a ParquetMetaData,
    leaves: Vec<FlatColumn>,
}

impl Builder<'_> {
    /// `first` is the first leaf of the field in the file, and `nesting` that of its parent.
    fn build(
        &mut self,
        field: &Field,
        first: usize,
        mut nesting: Nesting,
        usage: &Usage,
    ) -> Option<Node> {
        let defined = nesting.defined.checked_add(field.is_nullable().into());
        nesting.defined = defined.filter(|level| *level <= LEVEL_MAX)?;
        let (leaf, data_type) = (self.leaves.len(), field.data_type().clone());
        let children = match field.data_type() {
            DataType::Struct(fields) => self.build_fields(fields, first, &nesting, usage)?,
            DataType::List(item) | DataType::LargeList(item) | DataType::Map(item, _) => {
                let is_map = matches!(data_type, DataType::Map(..));
                let usage = if is_map { &Usage::All } else { usage };
                let mut inner = nesting.clone();
                inner.defined += 1;
                inner.lists.push(inner.defined);
                vec![Child::Read(self.build(item, first, inner, usage)?)]
            }
            other => {
                let column = FlatColumn::new(self.metadata, first, other)?;
                self.leaves.push(column.with_nesting(self.metadata, &nesting)?);
                Vec::new()
            }
        };
        self.leaves.get_mut(leaf)?.keeps_levels |= !children.is_empty();
        Some(Node { data_type, nesting, leaf, children })
    }

    fn build_fields(
        &mut self,
        fields: &Fields,
        first: usize,
        nesting: &Nesting,
        usage: &Usage,
    ) -> Option<Vec<Child>> {
        let (no_fields, firsts) = (Usage::no_fields(), first_leaves(fields, first));
        let usages = fields.iter().map(|field| match usage {
            Usage::All => Some(usage),
            Usage::Fields(used) => {
                used.get(field.name()).or((!has_placeholder(field)).then_some(&no_fields))
            }
        });
        let mut usages: Vec<Option<&Usage>> = usages.collect();
        // The levels of the struct itself come from its smallest supported leaf.
        if usages.iter().all(Option::is_none) {
            let smallest = (0..fields.len()).min_by_key(|&idx| {
                let leaf = FlatColumn::new(self.metadata, firsts[idx], fields[idx].data_type());
                let chunk = self.metadata.row_groups().first().zip(leaf);
                chunk.map_or(i64::MAX, |(group, it)| group.column(it.leaf).uncompressed_size())
            })?;
            usages[smallest] = Some(&no_fields);
        }
        let children = fields.iter().zip(firsts).zip(usages);
        children
            .map(|((field, first), usage)| match usage {
                Some(usage) => self.build(field, first, nesting.clone(), usage).map(Child::Read),
                None => Some(Child::Unused(new_empty_array(field.data_type()))),
            })
            .collect()
    }
}

/// Whether NULLs, zeros or empty strings can stand in for the values of a field.
fn has_placeholder(field: &Field) -> bool {
    field.is_nullable() || field.data_type().is_primitive() || field.data_type().is_string()
}

fn first_leaves(fields: &Fields, first: usize) -> Vec<usize> {
    let counts = fields.iter().map(|field| count_leaves(field.data_type()));
    counts.scan(first, |next, count| Some(std::mem::replace(next, *next + count))).collect()
}

fn count_leaves(data_type: &DataType) -> usize {
    match data_type {
        DataType::Struct(fields) => fields.iter().map(|it| count_leaves(it.data_type())).sum(),
        DataType::Map(entries, _) => count_leaves(entries.data_type()),
        other => list_item(other).map_or(1, |item| count_leaves(item.data_type())),
    }
}
