//! Record assembly: builds structs, lists and maps from the values and levels of their leaves.
//!
//! Unused fields hold placeholders, so that a column has the same type however little of it is
//! read.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, StructArray, make_array, new_null_array,
};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::arrow::error::ArrowError;
use parquet::file::metadata::RowGroupMetaData;
use swath_common::error::Result;

use super::column::ColumnReader;
use super::convert::convert;
use super::levels::Levels;
use super::shape::{Child, ColumnShape, Node};
use super::{ByteSource, Decoded, Decoding, Failure};

/// The reader of a [`ColumnShape`] in one row group.
pub struct ShapeReader {
    root: Node,
    leaves: Vec<ColumnReader>,
}

impl ShapeReader {
    pub fn new(shape: &ColumnShape, group: &RowGroupMetaData) -> Self {
        let leaves = shape.leaves.iter().map(|leaf| ColumnReader::new(leaf, group)).collect();
        ShapeReader { root: shape.root.clone(), leaves }
    }

    /// Reads a range of rows, or those of them at the ascending offsets `selected`. The range must
    /// come after those of earlier calls.
    ///
    /// # Errors
    /// When the file cannot be read or is malformed.
    pub fn read(
        &mut self,
        source: &mut dyn ByteSource,
        rows: Range<usize>,
        selected: Option<&[u32]>,
    ) -> Result<Decoded> {
        let leaves = self.leaves.iter_mut().map(|leaf| leaf.read(source, rows.clone(), selected));
        let leaves: Decoding<Vec<(Decoded, Levels)>> = leaves.collect();
        let read = leaves.and_then(|mut leaves| match self.root.children.is_empty() {
            true => Ok(leaves.swap_remove(0).0),
            false => assemble(&mut self.root, &leaves).map(Decoded::Values),
        });
        read.map_err(|failure| failure.in_file(source.file_name()))
    }
}

fn assemble(node: &mut Node, leaves: &[(Decoded, Levels)]) -> Decoding<ArrayRef> {
    let (values, levels) = &leaves[node.leaf];
    let mut arrays = Vec::with_capacity(node.children.len());
    for child in &mut node.children {
        if let Child::Read(child) = child {
            arrays.push(assemble(child, leaves)?);
        }
    }
    let inconsistent =
        |_: ArrowError| Failure::Malformed("the levels of a nested column are inconsistent");
    match &node.data_type {
        DataType::Struct(fields) => {
            let len = arrays[0].len();
            for (idx, child) in node.children.iter_mut().enumerate() {
                if let Child::Unused(longest) = child {
                    arrays.insert(idx, placeholder(&fields[idx], len, longest)?);
                }
            }
            let structs = StructArray::try_new(fields.clone(), arrays, levels.nulls(&node.nesting));
            Ok(Arc::new(structs.map_err(inconsistent)?))
        }
        DataType::List(item) | DataType::LargeList(item) => {
            let (offsets, nulls) = (levels.offsets(&node.nesting)?, levels.nulls(&node.nesting));
            let lists = ListArray::try_new(Arc::clone(item), offsets, arrays.swap_remove(0), nulls);
            Ok(convert(Arc::new(lists.map_err(inconsistent)?), &node.data_type)?)
        }
        DataType::Map(entry, is_sorted) => {
            let (offsets, nulls) = (levels.offsets(&node.nesting)?, levels.nulls(&node.nesting));
            let entries = arrays[0].as_struct().clone();
            let maps = MapArray::try_new(Arc::clone(entry), offsets, entries, nulls, *is_sorted);
            Ok(Arc::new(maps.map_err(inconsistent)?))
        }
        _ => Ok(values.to_array_with_codes(|array| array)?),
    }
}

fn placeholder(field: &Field, len: usize, longest: &mut ArrayRef) -> Decoding<ArrayRef> {
    if longest.len() < len {
        *longest = new_null_array(field.data_type(), len + len / 8);
        if !field.is_nullable() {
            *longest = make_array(longest.to_data().into_builder().nulls(None).build()?);
        }
    }
    Ok(longest.slice(0, len))
}
