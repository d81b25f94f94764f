//! Writes the values at one position within lists, structs and maps as JSON, before they are
//! converted to a type that has JSON there.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, new_empty_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{ColumnarValue, Expr, ScalarUDF, lit};
use serde::{Deserialize, Serialize};

use crate::common::nested_values::{map_field, map_items, map_values_at};
use crate::functions::cast::nested_to_string;
use crate::functions::polymorphic_function::polymorphic_udf;
use crate::values::display::json::mark_json;

/// A step into a nested value. A map counts as a list of structs.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Step {
    Items,
    Field(usize),
}

/// The values to write as JSON.
#[derive(Serialize, Deserialize)]
pub(crate) struct Encoding {
    pub(crate) steps: Vec<Step>,
    /// The paths within those values, as for [`map_values_at`], that lead to JSON. It is embedded.
    pub(crate) embedded: Vec<Vec<String>>,
}

impl Encoding {
    /// Also returns the type of the result, which a typed NULL carries to the function.
    pub(crate) fn call(&self, value: Expr, given: &DataType) -> Result<(Expr, DataType)> {
        let result_type = self.apply(&new_empty_array(given), &self.steps)?.data_type().clone();
        let typed_null = lit(ScalarValue::try_from(&result_type)?);
        let args = vec![value, typed_null, lit(serde_json::json!(self).to_string())];
        Ok((function().call(args), result_type))
    }

    fn apply(&self, values: &ArrayRef, steps: &[Step]) -> Result<ArrayRef> {
        match steps {
            [Step::Items, rest @ ..] => map_items(values, &|items| self.apply(items, rest)),
            [Step::Field(position), rest @ ..] => {
                map_field(values.as_struct(), *position, &|field| self.apply(field, rest))
            }
            [] => {
                let mark = |json: &ArrayRef| Ok(mark_json(cast(json, &DataType::Utf8View)?));
                let embed = |values: ArrayRef, path: &Vec<_>| map_values_at(&values, path, &mark);
                nested_to_string::json(&self.embedded.iter().try_fold(Arc::clone(values), embed)?)
            }
        }
    }
}

pub(super) fn function() -> ScalarUDF {
    polymorphic_udf(
        &["swath_encode_json"],
        &[3],
        |_, types| Ok(types[1].clone()),
        |call| {
            let ColumnarValue::Scalar(ScalarValue::Utf8(Some(encoding))) = &call.args[2] else {
                return internal_err!("{} needs a constant", call.name);
            };
            let Ok(encoding) = serde_json::from_str::<Encoding>(encoding) else {
                return internal_err!("{} needs an encoding", call.name);
            };
            // The optimizer may have changed the layout of the other strings.
            Ok(cast(&encoding.apply(&call.array(0)?, &encoding.steps)?, call.return_type)?)
        },
    )
}
