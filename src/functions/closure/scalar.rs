//! Scalar functions from closures that take one row at a time, or arrays.

use std::hash::{Hash, Hasher};

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use super::values::{FunctionArgument, FunctionResult, downcast};
use super::{Declaration, guard};

/// A closure of up to four [`FunctionArgument`]s that returns a [`FunctionResult`]. The compiler
/// infers `Types` from the types of its parameters, so they must be written out.
pub trait ScalarFunction<Types>: Send + Sync + 'static {
    /// The types of the arguments and of the result.
    #[doc(hidden)]
    fn types() -> (Vec<DataType>, DataType);
    #[doc(hidden)]
    fn call_rows(&self, columns: &[ArrayRef], row_count: usize) -> Result<ArrayRef, String>;
}

macro_rules! scalar_function {
    ($($type:ident $name:ident $idx:literal),*) => {
        // The first bound lets the compiler infer the types, and the second lets arguments borrow.
        impl<F, R, $($type),*> ScalarFunction<(R, $($type),*)> for F
        where
            F: Fn($($type),*) -> R + Send + Sync + 'static,
            F: for<'a> Fn($(<$type as FunctionArgument>::Value<'a>),*) -> R,
            R: FunctionResult,
            $($type: FunctionArgument,)*
        {
            fn types() -> (Vec<DataType>, DataType) {
                (vec![$(<$type as FunctionArgument>::data_type()),*], R::data_type())
            }

            fn call_rows(&self, columns: &[ArrayRef], count: usize) -> Result<ArrayRef, String> {
                fn call<R, $($type),*>(($($name,)*): ($($type,)*), f: &impl Fn($($type),*) -> R) -> R {
                    f($($name),*)
                }
                $(let $name = downcast::<$type>(columns.get($idx))?;)*
                let mut results = Vec::with_capacity(count);
                for row in 0..count {
                    $(let Some($name) = <$type as FunctionArgument>::read($name, row)? else {
                        results.push(None);
                        continue;
                    };)*
                    let result: R = call(($($name,)*), self);
                    results.push(result.into_plain()?);
                }
                Ok(R::to_array(results))
            }
        }
    };
}

scalar_function!(A a 0);
scalar_function!(A a 0, B b 1);
scalar_function!(A a 0, B b 1, C c 2);
scalar_function!(A a 0, B b 1, C c 2, D d 3);

impl<F: Fn() -> R + Send + Sync + 'static, R: FunctionResult> ScalarFunction<(R,)> for F {
    fn types() -> (Vec<DataType>, DataType) {
        (Vec::new(), R::data_type())
    }

    fn call_rows(&self, _: &[ArrayRef], count: usize) -> Result<ArrayRef, String> {
        let results = (0..count).map(|_| self().into_plain());
        Ok(R::to_array(results.collect::<Result<Vec<_>, String>>()?))
    }
}

/// A scalar function that calls a closure for each row.
pub fn udf<Types: 'static, F: ScalarFunction<Types>>(
    name: &str,
    function: F,
    is_volatile: bool,
) -> ScalarUDF {
    let call = move |columns: &[ArrayRef], count: usize| function.call_rows(columns, count);
    array_udf(name, F::types(), Box::new(call), is_volatile)
}

/// A function without arguments is always volatile: it would otherwise be a constant.
pub fn array_udf(
    name: &str,
    (arguments, result): (Vec<DataType>, DataType),
    call: Box<Call>,
    is_volatile: bool,
) -> ScalarUDF {
    let volatility = match is_volatile || arguments.is_empty() {
        true => Volatility::Volatile,
        false => Volatility::Immutable,
    };
    ScalarUDF::new_from_impl(ClosureUdf {
        declaration: Declaration::new(name, arguments, result, volatility),
        call,
    })
}

type Call = dyn Fn(&[ArrayRef], usize) -> Result<ArrayRef, String> + Send + Sync;

struct ClosureUdf {
    declaration: Declaration,
    call: Box<Call>,
}

compare_by_declaration!(ClosureUdf);

impl ScalarUDFImpl for ClosureUdf {
    declared_methods!();

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let count = args.number_rows;
        let columns = args.args.into_iter().map(|value| value.into_array(count));
        let columns = columns.collect::<DfResult<Vec<_>>>()?;
        guard(&self.declaration.name, || (self.call)(&columns, count)).map(ColumnarValue::Array)
    }
}
