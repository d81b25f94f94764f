//! Functions of our own: where DataFusion's would be silently wrong, and where it has none.

/// Methods that are those of `self.inner`.
macro_rules! as_inner {
    ($(fn $method:ident(&self $(, $arg:ident: $type:ty)*) -> $result:ty;)*) => {
        $(fn $method(&self $(, $arg: $type)*) -> $result { self.inner.$method($($arg),*) })*
    };
}

pub(crate) mod arithmetic;
mod bit_count;
pub(crate) mod bounds;
pub(crate) mod by_type;
pub(crate) mod calls;
pub(crate) mod counted;
pub(crate) mod disk_percentile;
pub(crate) mod distribution;
pub(crate) mod double;
mod epoch_seconds;
pub(crate) mod extremes;
mod formats;
mod joined;
mod json_contains;
mod kinds;
pub(crate) mod lambdas;
mod mean;
mod moments;
pub(crate) mod nested;
pub(crate) mod nested_order;
pub(crate) mod of_lists;
pub(crate) mod one_way;
pub(crate) mod only_value;
pub(crate) mod patterns;
pub(crate) mod percentile;
mod ranges;
mod rounded;
mod seeded;
mod shift_right;
mod sliding;
mod steps;
mod strict_json;
mod strings;
pub(crate) mod sum;
pub(crate) mod texts;
pub(crate) mod times;
pub(crate) mod unchanged;
mod wide_sum;

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use datafusion::prelude::SessionContext;

use crate::formats::one_nan;

/// Holds whole numbers of every type.
const ANY_INTEGER: DataType = DataType::Decimal128(20, 0);

/// Adds them all to a context.
pub(crate) fn register(context: &mut SessionContext) {
    // It only fails for a registry that takes no functions.
    let _ = datafusion_functions_json::register_all(context);
    strict_json::register(context);
    context.register_udaf(sum::sum());
    context.register_udaf(double::avg());
    context.register_udaf(extremes::max());
    context.register_udaf(extremes::min());
    context.register_udaf(counted::mode());
    context.register_udaf(counted::histogram());
    context.register_udaf(distribution::distribution());
    context.register_udaf(joined::string_agg());
    context.register_udaf(percentile::percentile_cont());
    context.register_udwf(one_way::lag());
    epoch_seconds::register(context);
    moments::register(context);
    of_lists::register(context);
    sliding::register(context);
    for function in lambdas::functions() {
        context.register_higher_order_function(Arc::new(function));
    }
    SCALARS.iter().for_each(|function| context.register_udf(function.clone()));
}

/// The functions of a row, made once: of two closures nobody can tell that they do the same, and what a cluster does
/// not know for its own runs here.
static SCALARS: LazyLock<Vec<ScalarUDF>> = LazyLock::new(|| {
    let single = [
        bit_count::function(),
        json_contains::json_contains(),
        lambdas::numbered(),
        texts::type_of(),
        texts::slice(),
        texts::sparkline(),
        nested::json_of(),
        nested::to_json(),
        only_value::function(),
        patterns::extract_all(),
        patterns::replace(),
        patterns::split(),
        ranges::range(),
        rounded::round(),
        rounded::trunc(),
        seeded::seeded_random(),
        times::age(),
        times::at_time_zone(),
        times::date_bin(),
        times::date_trunc(),
        times::make_timestamp(),
        times::strptime(),
        times::try_strptime(),
    ];
    by_type::functions()
        .chain(formats::functions())
        .chain(kinds::functions())
        .chain(strings::functions())
        .chain(single)
        .collect()
});

/// A function of these types that works on arrays.
fn of_arrays(
    name: &str,
    arguments: Vec<DataType>,
    returned: DataType,
    work: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    let work = move |args: &[ColumnarValue]| {
        Ok(ColumnarValue::Array(work(&ColumnarValue::values_to_arrays(args)?)?))
    };
    create_udf(name, arguments, returned, Volatility::Immutable, Arc::new(work))
}

/// A function that rules put into plans, by its name; no statement calls it.
pub(crate) fn of_rules(name: &str) -> Option<ScalarUDF> {
    match name {
        nested::SHOWN => Some(nested::shown()),
        times::LATER => Some(times::later()),
        times::CLOCK_TEXT => Some(times::clock_text()),
        times::TIME_TEXT => Some(times::time_text()),
        times::DATE_TEXT => Some(times::date_text()),
        times::WITHIN_REACH => Some(times::within_reach()),
        shift_right::NAME => Some(shift_right::function()),
        unchanged::NAME => Some(unchanged::function()),
        one_nan::NAME => Some(one_nan::function().as_ref().clone()),
        name => bounds::by_name(name)
            .or_else(|| by_type::by_name(name))
            .or_else(|| nested_order::by_name(name))
            .or_else(|| arithmetic::by_name(name)),
    }
}
