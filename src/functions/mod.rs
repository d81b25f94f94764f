//! Functions of our own: where DataFusion's would be silently wrong, and where it has none.

/// Methods that are those of `self.inner`.
macro_rules! as_inner {
    ($(fn $method:ident(&self $(, $arg:ident: $type:ty)*) -> $result:ty;)*) => {
        $(fn $method(&self $(, $arg: $type)*) -> $result { self.inner.$method($($arg),*) })*
    };
}

pub(crate) mod aggregate;
pub(crate) mod cast;
pub(crate) mod datetime;
pub(crate) mod json;
pub(crate) mod list;
pub(crate) mod math;
pub(crate) mod operators;
pub(crate) mod registry;
pub(crate) mod signatures;
pub(crate) mod single_row_check;
pub(crate) mod string;
pub(crate) mod window;

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use datafusion::prelude::SessionContext;

use crate::formats::canonical_nan;
use aggregate::{
    compensated_sum, distribution, min_max, mode_histogram, percentile, statistical, string_agg,
    sum,
};
use cast::{json_uuid, lossless, nested_to_string};
use datetime::{temporal, to_timestamp};
use json::{contains, strict};
use list::{compare, higher_order, range};
use math::{bit_count, checked_arithmetic, range_check, round, seeded_random, shift_right};
use string::{format, misc, regexp, slice};
use window::{non_reversible, sliding_aggregate};

/// Holds whole numbers of every type.
const ANY_INTEGER: DataType = DataType::Decimal128(20, 0);

/// Adds them all to a context.
pub(crate) fn register(context: &mut SessionContext) {
    // It only fails for a registry that takes no functions.
    let _ = datafusion_functions_json::register_all(context);
    strict::register(context);
    context.register_udaf(sum::sum());
    context.register_udaf(compensated_sum::avg());
    context.register_udaf(min_max::max());
    context.register_udaf(min_max::min());
    context.register_udaf(mode_histogram::mode());
    context.register_udaf(mode_histogram::histogram());
    context.register_udaf(distribution::distribution());
    context.register_udaf(string_agg::string_agg());
    context.register_udaf(percentile::percentile_cont());
    context.register_udwf(non_reversible::lag());
    to_timestamp::register(context);
    statistical::register(context);
    list::aggregate::register(context);
    sliding_aggregate::register(context);
    for function in higher_order::functions() {
        context.register_higher_order_function(Arc::new(function));
    }
    SCALARS.iter().for_each(|function| context.register_udf(function.clone()));
}

/// The functions of a row, made once: of two closures nobody can tell that they do the same, and what a cluster does
/// not know for its own runs here.
static SCALARS: LazyLock<Vec<ScalarUDF>> = LazyLock::new(|| {
    let single = [
        bit_count::function(),
        contains::json_contains(),
        higher_order::numbered(),
        slice::type_of(),
        slice::slice(),
        slice::sparkline(),
        nested_to_string::json_of(),
        nested_to_string::to_json(),
        single_row_check::function(),
        regexp::extract_all(),
        regexp::replace(),
        regexp::split(),
        range::range(),
        round::round(),
        round::trunc(),
        seeded_random::seeded_random(),
        temporal::age(),
        temporal::at_time_zone(),
        temporal::date_bin(),
        temporal::date_trunc(),
        temporal::make_timestamp(),
        temporal::strptime(),
        temporal::try_strptime(),
    ];
    operators::functions()
        .chain(format::functions())
        .chain(json_uuid::functions())
        .chain(misc::functions())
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
        nested_to_string::SHOWN => Some(nested_to_string::shown()),
        temporal::LATER => Some(temporal::later()),
        temporal::CLOCK_TEXT => Some(temporal::clock_text()),
        temporal::TIME_TEXT => Some(temporal::time_text()),
        temporal::DATE_TEXT => Some(temporal::date_text()),
        temporal::WITHIN_REACH => Some(temporal::within_reach()),
        shift_right::NAME => Some(shift_right::function()),
        lossless::NAME => Some(lossless::function()),
        canonical_nan::NAME => Some(canonical_nan::function().as_ref().clone()),
        name => range_check::by_name(name)
            .or_else(|| operators::by_name(name))
            .or_else(|| compare::by_name(name))
            .or_else(|| checked_arithmetic::by_name(name)),
    }
}
