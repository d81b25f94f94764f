//! What a conversion does where only one of its types has JSON. A JSON string loses its quotes and
//! JSON null becomes NULL; casts, assignments and comparisons share this rule. In a cast or an
//! assignment to JSON, a nested or temporal value is written as JSON. A VARIANT also loses its
//! quotes as a VARCHAR, and any value that becomes one is written as JSON.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable};
use swath_common::nested_types::{contains_type, element_of};
use swath_functions::cast::table::{TypeClass, field_pairs};
use swath_functions::json::encode::{Encoding, Step};
use swath_functions::json::{blobs, unquote};

use super::logical::{KEY, LogicalType, LogicalTypeExt, VALUE, with_logical_type};

/// A type as SQL sees it.
#[derive(Clone, Copy, PartialEq)]
pub struct SqlType<'a> {
    pub(crate) arrow: &'a DataType,
    pub(crate) logical: Option<&'a LogicalType>,
}

impl<'a> SqlType<'a> {
    /// Whether a JSON value loses its quotes when it becomes this type.
    fn unquotes_json(self, is_variant: bool) -> bool {
        match TypeClass::from_type(self.arrow) {
            Some(TypeClass::String) => self.logical.map_or(is_variant, |it| !it.is_document()),
            Some(TypeClass::Blob) => is_variant,
            None => false,
            Some(class) => !class.is_nested(),
        }
    }

    fn item(self) -> Option<Self> {
        let logical = match self.logical {
            Some(LogicalType::List(item)) => Some(&**item),
            _ => None,
        };
        Some(SqlType { arrow: element_of(self.arrow)?, logical })
    }

    /// The fields of a struct, or the key and the value of a map.
    fn fields(self) -> Vec<(&'a str, Self)> {
        let field = |name: &'a str, arrow: &'a DataType| {
            let logical = match self.logical {
                Some(LogicalType::Map(entry)) => entry.field(name),
                other => other.and_then(|row| row.field(name)),
            };
            (name, SqlType { arrow, logical })
        };
        match self.arrow {
            DataType::Struct(fields) => {
                fields.iter().map(|it| field(it.name(), it.data_type())).collect()
            }
            DataType::Map(entry, _) if let DataType::Struct(parts) = entry.data_type() => {
                vec![field(KEY, parts[0].data_type()), field(VALUE, parts[1].data_type())]
            }
            _ => Vec::new(),
        }
    }
}

/// Prepares a value of the logical type `source` for a conversion to `target`, at any depth.
pub(crate) fn convert_json(
    value: Expr,
    source: Option<&LogicalType>,
    target: SqlType<'_>,
    schema: &DFSchema,
) -> Result<Expr> {
    // A default has been converted before.
    let declared = LogicalType::from_annotation(&value);
    let source = source.or(declared.as_ref());
    if ![source, target.logical].into_iter().flatten().any(LogicalType::has_json) {
        return Ok(value);
    }
    convert_from(SqlType { arrow: &value.get_type(schema)?, logical: source }, value, target)
        .map(|(value, _)| value)
}

/// [`convert_json`] for a value of a known type. Also returns the Arrow type of the result.
pub(crate) fn convert_from(
    source: SqlType<'_>,
    value: Expr,
    target: SqlType<'_>,
) -> Result<(Expr, DataType)> {
    let mut arrow = source.arrow.clone();
    let mut value = unquote_for(&value, source, target).unwrap_or(value);
    for encoding in find_encodings(source, target) {
        (value, arrow) = encoding.call(value, &arrow)?;
    }
    Ok((with_logical_type(value, target.logical.filter(|it| it.has_variant())), arrow))
}

/// Unquotes the JSON in a value of the type `source`, or in a list of such values. `None` if
/// nothing loses its quotes.
pub(crate) fn unquote_for(value: &Expr, source: SqlType<'_>, target: SqlType<'_>) -> Option<Expr> {
    let mut converted = None;
    for (path, is_variant, to) in find_paths(source, target) {
        if is_variant && contains_type(to.arrow, DataType::is_binary) {
            let value = converted.unwrap_or_else(|| value.clone());
            converted = Some(blobs::call(value, &path, to.arrow));
        }
        if to.unquotes_json(is_variant) {
            converted = Some(unquote::call(converted.unwrap_or_else(|| value.clone()), &path));
        }
    }
    converted
}

/// The field names that lead to each JSON value, whether it is a VARIANT, and its new type.
fn find_paths<'a>(from: SqlType<'a>, to: SqlType<'a>) -> Vec<(Vec<&'a str>, bool, SqlType<'a>)> {
    if from.logical.is_some_and(LogicalType::is_document) {
        return vec![(Vec::new(), from.logical == Some(&LogicalType::Variant), to)];
    }
    if let (Some(from), Some(to)) = (from.item(), to.item()) {
        return find_paths(from, to);
    }
    let (sources, targets, mut paths) = (from.fields(), to.fields(), Vec::new());
    for (source_idx, target_idx) in field_pairs(from.arrow, to.arrow) {
        let (name, field) = sources[source_idx];
        for (path, is_variant, leaf) in find_paths(field, targets[target_idx].1) {
            paths.push(([vec![name], path].concat(), is_variant, leaf));
        }
    }
    paths
}

/// The values that become JSON, and that a cast to a string would not write as such.
fn find_encodings(source: SqlType<'_>, target: SqlType<'_>) -> Vec<Encoding> {
    if target.logical == Some(&LogicalType::Variant) {
        let mut encoding = Encoding::new(source.logical);
        encoding.is_variant = true;
        return Vec::from_iter((source.logical != target.logical).then_some(encoding));
    } else if target.logical == Some(&LogicalType::Json) {
        let class = TypeClass::from_type(source.arrow);
        let is_encoded = class.is_some_and(|class| class.is_nested() || class.is_temporal());
        return Vec::from_iter(is_encoded.then(|| Encoding::new(source.logical)));
    }
    let within = |steps: &[Step], from, to| {
        let mut encodings = find_encodings(from, to);
        encodings.iter_mut().for_each(|it| it.steps = [steps, &it.steps].concat());
        encodings
    };
    if let (Some(from), Some(to)) = (source.item(), target.item()) {
        return within(&[Step::Items], from, to);
    }
    let (from, to) = (source.fields(), target.fields());
    let is_map = matches!(source.arrow, DataType::Map(..));
    let field = |(source_idx, target_idx): (usize, usize)| {
        let steps = [Step::Items, Step::Field(source_idx)];
        within(&steps[usize::from(!is_map)..], from[source_idx].1, to[target_idx].1)
    };
    field_pairs(source.arrow, target.arrow).into_iter().flat_map(field).collect()
}
