//! Functions of the value at a path: `json_exists`, `json_value`, and extraction by paths that have
//! wildcards or count from the end.
//!
//! A list of paths, or a constant path with wildcards, gives a list.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanBuilder, ListArray, StringViewArray, StringViewBuilder,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::nested_values::map_values_at;

use super::arguments::{json_strings, with_stack};
use super::path::{self, Step};
use super::select::Selector;
use super::value::{Json, RawJson};

/// For more paths into a document, building its tree costs less than a scan for each.
const SCANS_MAX: usize = 4;

/// The JSON at a path without wildcards.
pub const JSON_AT: &str = "swath_json_at";
/// The same with wildcards or a list of paths. It has its own name because a list does not have the
/// type JSON.
pub const JSON_MATCHES: &str = "swath_json_matches";
/// The unquoted string at a path.
pub const TEXT_AT: &str = "swath_json_text_at";
/// The name of the type at a path.
pub const TYPE_AT: &str = "swath_json_type_at";

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    [Kind::Exists, Kind::Value, Kind::Json, Kind::Matches, Kind::Text, Kind::Type].into_iter().map(
        |kind| {
            let signature = Signature::any(2, Volatility::Immutable);
            ScalarUDF::new_from_impl(Lookup { kind, signature })
        },
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Exists,
    Value,
    Json,
    Matches,
    Text,
    Type,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Lookup {
    kind: Kind,
    signature: Signature,
}

impl ScalarUDFImpl for Lookup {
    fn name(&self) -> &str {
        match self.kind {
            Kind::Exists => "json_exists",
            Kind::Value => "json_value",
            Kind::Json => JSON_AT,
            Kind::Matches => JSON_MATCHES,
            Kind::Text => TEXT_AT,
            Kind::Type => TYPE_AT,
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("{} implements return_field_from_args", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let paths = args.arg_fields[1].data_type();
        let path = swath_common::nested_types::element_of(paths).unwrap_or(paths);
        crate::errors::require_cast(self.name(), path, &DataType::Utf8View)?;
        let constant = args.scalar_arguments.get(1).copied().flatten();
        let steps = constant.and_then(|path| path.try_as_str()?).map(path::parse).transpose()?;
        let is_list = args.arg_fields[1].data_type().is_nested()
            || steps.is_some_and(|steps| steps.iter().any(Step::is_wildcard));
        let item = if self.kind == Kind::Exists { DataType::Boolean } else { DataType::Utf8View };
        let data_type = if is_list { DataType::new_list(item, true) } else { item };
        Ok(Arc::new(Field::new(self.name(), data_type, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let documents = json_strings(&args, 0)?;
        let paths = args.args[1].to_array(args.number_rows)?;
        let item = match args.return_type() {
            DataType::List(item) => Some(item),
            _ => None,
        };
        let expands = item.is_some() && !paths.data_type().is_nested();
        let paths = path_lists(&paths)?;
        let (values, lengths) = with_stack(|| -> Result<(ArrayRef, Vec<Option<usize>>)> {
            if self.kind == Kind::Exists {
                let mut found = BooleanBuilder::with_capacity(documents.len());
                let lengths = look_up(&documents, &paths, expands, |outcome| {
                    found.append_option(outcome.map(|value| value.is_some()));
                    Ok(())
                })?;
                return Ok((Arc::new(found.finish()), lengths));
            }
            let mut found = StringViewBuilder::with_capacity(documents.len());
            let lengths = look_up(&documents, &paths, expands, |outcome| {
                match (outcome.flatten(), self.kind) {
                    (None, _) => found.append_null(),
                    (Some(value), Kind::Value) if !value.is_atom() => found.append_null(),
                    (Some(value), Kind::Text) => found.append_option(value.unquote()?),
                    (Some(value), Kind::Type) => found.append_value(value.type_name()),
                    (Some(value), _) => found.append_value(value.minify()?),
                }
                Ok(())
            })?;
            Ok((Arc::new(found.finish()), lengths))
        })?;
        let Some(item) = item else { return Ok(ColumnarValue::Array(values)) };
        let offsets = OffsetBuffer::from_lengths(lengths.iter().map(|len| len.unwrap_or(1)));
        let nulls: NullBuffer = lengths.iter().map(Option::is_some).collect();
        let lists = ListArray::try_new(Arc::clone(item), offsets, values, Some(nulls))?;
        Ok(ColumnarValue::Array(Arc::new(lists)))
    }
}

/// The paths of each row as a list of strings. An integer is an array index.
fn path_lists(paths: &ArrayRef) -> Result<ListArray> {
    let to_strings = |paths: &ArrayRef| -> Result<ArrayRef> {
        let strings = cast(paths, &DataType::Utf8View)?;
        if !paths.data_type().is_integer() {
            return Ok(strings);
        }
        let indexes = strings.as_string_view().iter().map(|index| Some(format!("$[{}]", index?)));
        Ok(Arc::new(indexes.collect::<StringViewArray>()))
    };
    let strings = map_values_at(paths, &[], &to_strings)?;
    if paths.data_type().is_nested() {
        return Ok(cast(&strings, &DataType::new_list(DataType::Utf8View, true))?
            .as_list()
            .clone());
    }
    let strings = cast(&strings, &DataType::Utf8View)?;
    let field = Arc::new(Field::new_list_field(DataType::Utf8View, true));
    let offsets = OffsetBuffer::from_lengths(std::iter::repeat_n(1, paths.len()));
    Ok(ListArray::try_new(field, offsets, strings, paths.logical_nulls())?)
}

/// `None` for a NULL document or path, and `Some(None)` if nothing is at the path.
type Outcome<'a> = Option<Option<RawJson<'a>>>;

/// Emits the value at each path, or each match if the path `expands`, and returns how many each row
/// has. A NULL row emits one NULL.
fn look_up(
    documents: &StringViewArray,
    paths: &ListArray,
    expands: bool,
    mut emit: impl FnMut(Outcome<'_>) -> Result<()>,
) -> Result<Vec<Option<usize>>> {
    let (mut found, mut lengths) = (Vec::new(), Vec::with_capacity(documents.len()));
    let mut selectors: [Selector<'_>; SCANS_MAX] = Default::default();
    let (strings, offsets) = (paths.values().as_string_view(), paths.value_offsets());
    for (row, document) in documents.iter().enumerate() {
        let Some(document) = document.filter(|_| paths.is_valid(row)) else {
            emit(None)?;
            lengths.push(None);
            continue;
        };
        let range = offsets[row] as usize..offsets[row + 1] as usize;
        // A document is validated even if it has no path.
        let scans = (1..=SCANS_MAX).contains(&range.len()) && strings.is_valid(range.start);
        let mut tree = if scans { None } else { Some(Json::parse(document)?) };
        let mut len = range.len();
        for (position, idx) in range.enumerate() {
            if strings.is_null(idx) {
                emit(None)?;
                continue;
            }
            let text = strings.value(idx);
            found.clear();
            if tree.is_none()
                && (selectors[position].set_path(text, expands).is_none()
                    || selectors[position].select(document, &mut found).is_none())
            {
                tree = Some(Json::parse(document)?);
            }
            let match_count = if let Some(tree) = &tree {
                let steps = if expands { path::parse(text) } else { path::parse_single(text) };
                let values = path::select(tree, &steps?);
                for value in &values {
                    emit(Some(Some(RawJson(&value.to_string()))))?;
                }
                values.len()
            } else {
                for value in &found {
                    emit(Some(Some(*value)))?;
                }
                found.len()
            };
            if expands {
                len = match_count;
            } else if match_count == 0 {
                emit(Some(None))?;
            }
        }
        lengths.push(Some(len));
    }
    Ok(lengths)
}
