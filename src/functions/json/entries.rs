//! The rows of `json_each` and `json_tree`, as one list of structs for each document.
//! `sql/desugar/derived_tables.rs` unnests that list.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, ListArray, StringViewBuilder, StructArray, UInt64Builder,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field, Fields};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::arguments::{json_strings, with_stack};
use super::path;
use super::value::Json;

/// Lists the children of the value at a path.
pub const JSON_EACH: &str = "swath_json_each";
/// Lists the value at a path and all its descendants.
pub const JSON_TREE: &str = "swath_json_tree";
/// The name of an unnested item.
pub const ENTRY: &str = "__swath_entry";
/// The columns of both.
pub const COLUMNS: [&str; 8] = ["key", "value", "type", "atom", "id", "parent", "fullkey", "path"];
/// Those of type JSON.
pub const JSON_COLUMNS: [&str; 2] = ["value", "atom"];

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    [false, true].into_iter().map(|is_recursive| {
        let signature = Signature::any(2, Volatility::Immutable);
        ScalarUDF::new_from_impl(ListEntries { is_recursive, signature })
    })
}

fn fields() -> Fields {
    let field = |name: &str| {
        let is_number = matches!(name, "id" | "parent");
        Field::new(name, if is_number { DataType::UInt64 } else { DataType::Utf8View }, true)
    };
    COLUMNS.into_iter().map(field).collect()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ListEntries {
    is_recursive: bool,
    signature: Signature,
}

impl ScalarUDFImpl for ListEntries {
    fn name(&self) -> &str {
        if self.is_recursive { JSON_TREE } else { JSON_EACH }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::new_list(DataType::Struct(fields()), true))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (documents, paths) = (json_strings(&args, 0)?, json_strings(&args, 1)?);
        let mut rows = Rows { is_recursive: self.is_recursive, ..Rows::default() };
        let mut lengths = Vec::with_capacity(args.number_rows);
        with_stack(|| -> Result<()> {
            for (document, path) in documents.iter().zip(&paths) {
                let start = rows.count;
                if let Some((document, path)) = document.zip(path) {
                    rows.add_document(&Json::parse(document)?, path)?;
                }
                lengths.push(rows.count - start);
            }
            Ok(())
        })?;
        let item = Arc::new(Field::new_list_field(DataType::Struct(fields()), true));
        let offsets = OffsetBuffer::from_lengths(lengths);
        let lists = ListArray::try_new(item, offsets, Arc::new(rows.finish()?), None)?;
        Ok(ColumnarValue::Array(Arc::new(lists)))
    }
}

#[derive(Default)]
struct Rows {
    is_recursive: bool,
    count: usize,
    keys: StringViewBuilder,
    values: StringViewBuilder,
    types: StringViewBuilder,
    atoms: StringViewBuilder,
    ids: UInt64Builder,
    parents: UInt64Builder,
    full_keys: StringViewBuilder,
    paths: StringViewBuilder,
}

/// Where a value is. Its `id` is its position among all keys and values of the document.
struct Position<'a> {
    key: Option<&'a str>,
    id: u64,
    parent: Option<u64>,
    full_key: &'a str,
    path: &'a str,
}

impl Rows {
    fn add_document(&mut self, root: &Json<'_>, path: &str) -> Result<()> {
        let steps = path::parse_single(path)?;
        let (mut value, mut id, mut full_key) = (root, 0, String::from("$"));
        for step in &steps {
            let Some(child) = path::select(value, std::slice::from_ref(step)).pop() else {
                return Ok(());
            };
            id += 1;
            for (index, (key, sibling)) in value.children().enumerate() {
                id += u64::from(key.is_some());
                if std::ptr::eq(sibling, child) {
                    push_step(&mut full_key, key, index);
                    break;
                }
                id += count_tokens(sibling);
            }
            value = child;
        }
        if self.is_recursive || !matches!(value, Json::Array(_) | Json::Object(_)) {
            let path = full_key.as_str();
            self.add(value, &Position { key: None, id, parent: None, full_key: path, path });
        }
        self.add_children(value, id, &mut full_key);
        Ok(())
    }

    /// Returns the first id after the parent's descendants.
    fn add_children(&mut self, parent: &Json<'_>, parent_id: u64, full_key: &mut String) -> u64 {
        let (mut id, path_len) = (parent_id + 1, full_key.len());
        for (index, (key, value)) in parent.children().enumerate() {
            id += u64::from(key.is_some());
            push_step(full_key, key, index);
            let position = Position {
                key: key.or_else(|| full_key.get(path_len + 1..full_key.len() - 1)),
                id,
                parent: self.is_recursive.then_some(parent_id),
                full_key: full_key.as_str(),
                path: &full_key[..path_len],
            };
            self.add(value, &position);
            id = match self.is_recursive {
                true => self.add_children(value, id, full_key),
                false => id + count_tokens(value),
            };
            full_key.truncate(path_len);
        }
        id
    }

    fn add(&mut self, value: &Json<'_>, position: &Position<'_>) {
        let text = value.to_string();
        self.count += 1;
        self.keys.append_option(position.key);
        self.values.append_value(&text);
        self.types.append_value(value.type_name());
        self.atoms.append_option(value.is_atom().then_some(&text));
        self.ids.append_value(position.id);
        self.parents.append_option(position.parent);
        self.full_keys.append_value(position.full_key);
        self.paths.append_value(position.path);
    }

    fn finish(mut self) -> Result<StructArray> {
        let columns: Vec<ArrayRef> = vec![
            Arc::new(self.keys.finish()),
            Arc::new(self.values.finish()),
            Arc::new(self.types.finish()),
            Arc::new(self.atoms.finish()),
            Arc::new(self.ids.finish()),
            Arc::new(self.parents.finish()),
            Arc::new(self.full_keys.finish()),
            Arc::new(self.paths.finish()),
        ];
        Ok(StructArray::try_new(fields(), columns, None)?)
    }
}

fn push_step(full_key: &mut String, key: Option<&str>, index: usize) {
    match key {
        Some(key) => path::push_key(full_key, key),
        None => full_key.extend(["[", itoa::Buffer::new().format(index), "]"]),
    }
}

/// The number of keys and values in a value, including itself.
fn count_tokens(value: &Json<'_>) -> u64 {
    let mut count = 1;
    for (key, child) in value.children() {
        count += u64::from(key.is_some()) + count_tokens(child);
    }
    count
}
