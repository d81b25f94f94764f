//! Writes nested values as JSON, or those at one position within lists, structs and maps. The JSON
//! within them is embedded. It is validated first, because a table may hold any string as JSON.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, new_empty_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{ColumnarValue, Expr, ScalarUDF, lit};
use serde::{Deserialize, Serialize};
use swath_common::logical_type::LogicalType;
use swath_common::nested_values::{map_field, map_items, map_values_at};
use swath_common::values::display::json::mark_json;

use super::variant;
use crate::cast::json_uuid::cast_to_json;
use crate::cast::nested_to_string::{convert_in_parts, json};
use crate::polymorphic_function::polymorphic_udf;

const ENCODE: &str = "swath_encode_json";
/// The same function for a whole value. It has its own name because its result has the type JSON.
const EMBED: &str = "swath_embed_json";

/// A step into a nested value. A map counts as a list of structs.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Step {
    Items,
    Field(usize),
}

/// The values to write as JSON.
#[derive(Serialize, Deserialize)]
pub struct Encoding {
    pub steps: Vec<Step>,
    /// Whether they become VARIANT values.
    pub is_variant: bool,
    /// The paths within those values, as for [`map_values_at`], that lead to JSON. It is embedded.
    embedded: Vec<Vec<String>>,
}

impl Encoding {
    /// Writes a whole value of a logical type.
    pub fn new(logical_type: Option<&LogicalType>) -> Self {
        let paths = logical_type.map(LogicalType::json_paths).unwrap_or_default();
        let embedded = paths.iter().map(|path| path.iter().map(ToString::to_string).collect());
        Encoding { steps: Vec::new(), is_variant: false, embedded: embedded.collect() }
    }

    /// Also returns the type of the result, which a typed NULL carries to the function.
    pub fn call(&self, value: Expr, given: &DataType) -> Result<(Expr, DataType)> {
        let result_type =
            self.apply(&new_empty_array(given), &self.steps, &json)?.data_type().clone();
        Ok((self.call_named(ENCODE, value, ScalarValue::try_from(&result_type)?), result_type))
    }

    fn call_named(&self, name: &str, value: Expr, typed_null: ScalarValue) -> Expr {
        function(name).call(vec![value, lit(typed_null), lit(serde_json::json!(self).to_string())])
    }

    fn apply(
        &self,
        values: &ArrayRef,
        steps: &[Step],
        write: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
    ) -> Result<ArrayRef> {
        match steps {
            [Step::Items, rest @ ..] => map_items(values, &|items| self.apply(items, rest, write)),
            [Step::Field(position), rest @ ..] => {
                map_field(values.as_struct(), *position, &|field| self.apply(field, rest, write))
            }
            [] => {
                let mark = |strings: &ArrayRef| cast_to_json(strings).map(mark_json);
                let embed = |values: ArrayRef, path: &Vec<_>| map_values_at(&values, path, &mark);
                let documents = write(&self.embedded.iter().try_fold(Arc::clone(values), embed)?)?;
                if self.is_variant {
                    variant::from_values(values, &documents)
                } else {
                    Ok(documents)
                }
            }
        }
    }
}

/// Converts a nested value that contains JSON to one document.
pub fn to_document(value: Expr, logical_type: &LogicalType) -> Expr {
    Encoding::new(Some(logical_type)).call_named(EMBED, value, ScalarValue::Utf8View(None))
}

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    [ENCODE, EMBED].into_iter().map(function)
}

fn function(name: &str) -> ScalarUDF {
    polymorphic_udf(
        &[name],
        &[3],
        |_, types| Ok(types[1].clone()),
        |call| {
            let ColumnarValue::Scalar(ScalarValue::Utf8(Some(encoding))) = &call.args[2] else {
                return internal_err!("{} needs a constant", call.name);
            };
            let Ok(encoding) = serde_json::from_str::<Encoding>(encoding) else {
                return internal_err!("{} needs an encoding", call.name);
            };
            let write = |values: &ArrayRef| convert_in_parts(values, json, call.bounds);
            // The optimizer may have changed the layout of the other strings.
            Ok(cast(&encoding.apply(&call.array(0)?, &encoding.steps, &write)?, call.return_type)?)
        },
    )
}
