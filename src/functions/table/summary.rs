//! The first column of the `summary` table function: the values of a row as `[1, a, NULL]`.

use std::sync::Arc;

use datafusion::arrow::array::StringViewBuilder;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_struct_array;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::values::display::Values;

/// The name of [`function`]. Its argument is the row as a struct.
pub const NAME: &str = "swath_summary";

pub(crate) fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(Summary { signature: Signature::any(1, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Summary {
    signature: Signature,
}

impl ScalarUDFImpl for Summary {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8View)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let rows = args.args[0].to_array(args.number_rows)?;
        let columns = as_struct_array(&rows)?.columns().iter().map(Values::new);
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let mut strings = StringViewBuilder::with_capacity(args.number_rows);
        for row in 0..args.number_rows {
            let mut values = Vec::with_capacity(columns.len());
            for column in &columns {
                values.push(column.get(row)?.unwrap_or_else(|| "NULL".into()));
            }
            strings.append_value(format!("[{}]", values.join(", ")));
        }
        Ok(ColumnarValue::Array(Arc::new(strings.finish())))
    }
}
