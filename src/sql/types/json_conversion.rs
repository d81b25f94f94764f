//! What a conversion does where only one of its types has JSON. A JSON string loses its quotes and
//! JSON null becomes NULL; casts, assignments and comparisons share this rule. In a cast or an
//! assignment to JSON, a nested or temporal value is written as JSON.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable};
use swath_common::nested_types::element_of;
use swath_functions::cast::table::{TypeClass, field_pairs};
use swath_functions::json::encode::{Encoding, Step};
use swath_functions::json::unquote;

use super::logical::{KEY, LogicalType, VALUE};

/// A type as SQL sees it.
#[derive(Clone, Copy, PartialEq)]
pub struct SqlType<'a> {
    pub(crate) arrow: &'a DataType,
    pub(crate) logical: Option<&'a LogicalType>,
}

impl<'a> SqlType<'a> {
    /// Whether a JSON value loses its quotes when it becomes this type.
    fn unquotes_json(self) -> bool {
        match TypeClass::from_type(self.arrow) {
            Some(TypeClass::String) => {
                matches!(self.logical, Some(LogicalType::Uuid | LogicalType::Enum(_)))
            }
            None | Some(TypeClass::Blob) => false,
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
pub fn convert_json(
    value: Expr,
    source: Option<&LogicalType>,
    target: SqlType<'_>,
    schema: &DFSchema,
) -> Result<Expr> {
    if ![source, target.logical].into_iter().flatten().any(LogicalType::has_json) {
        return Ok(value);
    }
    let mut arrow = value.get_type(schema)?;
    let source = SqlType { arrow: &arrow, logical: source };
    let encodings = find_encodings(source, target);
    let mut value = unquote_for(&value, source, target).unwrap_or(value);
    for encoding in encodings {
        (value, arrow) = encoding.call(value, &arrow)?;
    }
    Ok(value)
}

/// Unquotes the JSON in a value of the type `source`, or in a list of such values. `None` if
/// nothing loses its quotes.
pub(crate) fn unquote_for(value: &Expr, source: SqlType<'_>, target: SqlType<'_>) -> Option<Expr> {
    let paths = Some(find_paths(source, target)).filter(|paths| !paths.is_empty())?;
    Some(paths.iter().fold(value.clone(), |value, path| unquote::call(value, path)))
}

/// The field names that lead to each JSON value that loses its quotes.
fn find_paths<'a>(source: SqlType<'a>, target: SqlType<'_>) -> Vec<Vec<&'a str>> {
    if source.logical == Some(&LogicalType::Json) {
        return Vec::from_iter(target.unquotes_json().then(Vec::new));
    }
    if let (Some(from), Some(to)) = (source.item(), target.item()) {
        return find_paths(from, to);
    }
    let (from, to) = (source.fields(), target.fields());
    let mut paths = Vec::new();
    for (source_idx, target_idx) in field_pairs(source.arrow, target.arrow) {
        let (name, field) = from[source_idx];
        for path in find_paths(field, to[target_idx].1) {
            paths.push([vec![name], path].concat());
        }
    }
    paths
}

/// The values that become JSON, and that a cast to a string would not write as such.
fn find_encodings(source: SqlType<'_>, target: SqlType<'_>) -> Vec<Encoding> {
    if target.logical == Some(&LogicalType::Json) {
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
