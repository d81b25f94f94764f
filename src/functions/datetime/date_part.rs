//! Corrections to `date_part`. DataFusion 55 rewrites `year(t) < 9999` to a comparison of `t` with
//! the start of that year. If the type of `t` has no such value, it compares with NULL, and a
//! filter drops every row. It also knows no daylight saving time after 2099.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};
use swath_common::zone::exceeds_tables;

use crate::cast::from_string::cast_array;

pub fn date_part() -> ScalarUDF {
    ScalarUDF::new_from_impl(DatePart { inner: datafusion::functions::datetime::date_part() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DatePart {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for DatePart {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let [_, times] = &mut args.args[..]
            && let DataType::Timestamp(unit, Some(_)) = times.data_type()
            && exceeds_tables(&times.to_array(1)?)
        {
            let local = DataType::Timestamp(unit, None);
            let instants = times.to_array(args.number_rows)?;
            *times = ColumnarValue::Array(cast_array(&instants, &local, false)?);
        }
        self.inner.invoke_with_args(args)
    }

    fn preimage(
        &self,
        args: &[Expr],
        value: &Expr,
        info: &SimplifyContext,
    ) -> Result<PreimageResult> {
        Ok(match self.inner.preimage(args, value, info)? {
            PreimageResult::Range { interval, .. } if interval.is_unbounded() => {
                PreimageResult::None
            }
            other => other,
        })
    }
}
