//! SQL functions: scalar, aggregate and window UDFs by category, and the [`registry`] of all
//! functions. swath defines a function where DataFusion has none, or where its result would be
//! silently wrong.
//!
//! # How to add a function
//!
//! Choose the first of these that works:
//!
//! 1. A **composition** in `sql/built_in/`, if other functions can express it. It builds the
//!    expression that the binder binds in place of the call. An argument that it uses twice is
//!    evaluated twice.
//! 2. A **UDF**, if it needs its own computation or depends on the types of its arguments.
//! 3. An **AST rewrite** in `sql/desugar/expr/`, only if the syntax of the call matters, as with
//!    named arguments or a literal that selects the function.
//!
//! A call that a user has written means the user's macro, or else the function that the program has
//! registered, or else the built-in function. Calls within a built-in function mean only built-in
//! ones. A composition matches by name and number of arguments, so `max(x, n)` is one and `max(x)`
//! is a UDF.
//!
//! Then:
//!
//! 1. For a UDF, put the implementation in the directory of its category. Add a scalar function to
//!    `SCALARS` and any other kind to [`register`]; the executors of a cluster use the same code.
//!    A function that only optimizer rules insert goes in [`internal_function`] instead, and its
//!    name starts with `swath_`. An immutable scalar function may depend only on its arguments and
//!    the session time zone, because the aggregate cache keeps results that were computed with it.
//! 2. Add an entry to the `catalog.rs` of the category, with every [`registry::Property`] that
//!    applies. If the result can be far larger than the arguments, add an estimate to
//!    [`bounds::estimates`]; a kernel that can run for long checks its [`bounds::Bounds`].
//! 3. Test it in `testdata/slt/`, and run `SWATH_UPDATE_DOCS=1 cargo test --lib` to regenerate
//!    `docs/reference/functions.md`.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

/// Implements methods by delegating to `self.inner`.
macro_rules! as_inner {
    ($(fn $method:ident(&self $(, $arg:ident: $type:ty)*) -> $result:ty;)*) => {
        $(fn $method(&self $(, $arg: $type)*) -> $result { self.inner.$method($($arg),*) })*
    };
}

pub mod aggregate;
pub mod annotation;
mod array_function;
pub mod bounds;
pub mod cast;
#[warn(missing_docs, reason = "`swath` re-exports from it")]
pub mod closure;
pub mod comparison;
pub(crate) mod conditional;
pub mod datetime;
pub mod errors;
pub mod json;
pub mod list;
pub mod math;
pub mod operators;
mod polymorphic_function;
pub mod registry;
pub mod renamed;
pub mod single_row_check;
pub mod string;
pub mod struct_map;
pub mod table;
pub(crate) mod utility;
pub mod window;

use std::sync::{Arc, LazyLock};

use aggregate::{
    compensated_sum, distribution, min_max, mode_histogram, percentile, quantile_cont,
    quantile_disc, quantiles, statistical, string_agg, sum, top_count,
};
use array_function::array_udf;
use cast::{from_string, json_uuid, lossless, nested_to_string};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ScalarUDF};
use datafusion::prelude::SessionContext;
use datetime::to_timestamp;
use json::computed_path::{COMPUTED_JSON, COMPUTED_TEXT};
use json::contains;
use list::{higher_order, range, set_ops};
pub use math::random::draw as draw_random;
use math::{bit_count, checked_arithmetic, finite, random, range_check, round, shift_right};
use operators::{cast_to_bigint_if, is_integer_decimal};
use registry::{Property, has_property};
use string::{format, regexp, slice};
use struct_map::lookup;
use swath_common::values::canonical_nan;
use window::sliding_aggregate;

/// Holds the values of every integer type.
const ANY_INTEGER: DataType = DataType::Decimal128(20, 0);

/// Adds our UDFs to a context, replacing DataFusion's functions of the same names.
pub fn register(context: &mut SessionContext) {
    context.register_udaf(sum::sum());
    context.register_udaf(compensated_sum::avg());
    context.register_udaf(min_max::max());
    context.register_udaf(min_max::min());
    context.register_udaf(mode_histogram::mode());
    context.register_udaf(mode_histogram::histogram());
    context.register_udaf(mode_histogram::entropy());
    context.register_udaf(aggregate::mad::mad());
    context.register_udaf(aggregate::product::function());
    context.register_udaf(aggregate::frame_quantile::function());
    context.register_udaf(distribution::distribution());
    context.register_udaf(string_agg::string_agg());
    context.register_udaf(percentile::percentile_cont());
    context.register_udaf(quantiles::function());
    to_timestamp::register(context);
    statistical::register(context);
    quantile_cont::register(context);
    aggregate::grouped::register(context);
    list::aggregate::register(context);
    aggregate::distinct_rows::register(context);
    sliding_aggregate::register(context);
    window::navigation::register(context);
    for function in higher_order::functions() {
        context.register_higher_order_function(Arc::new(function));
    }
    SCALARS.iter().for_each(|function| context.register_udf(function.clone()));
}

/// The scalar UDFs. They are created once because some compare by the identity of a closure: a
/// second copy would not be recognized as built in, and a plan that used it would run locally
/// instead of on a cluster.
static SCALARS: LazyLock<Vec<ScalarUDF>> = LazyLock::new(|| {
    let single = [
        bit_count::function(),
        contains::json_contains(),
        finite::isfinite(),
        finite::isinf(),
        higher_order::numbered(),
        slice::type_of(),
        slice::slice(),
        slice::sparkline(),
        nested_to_string::json_of(),
        nested_to_string::to_json(),
        single_row_check::function(),
        annotation::function(),
        list::lookup::function(),
        regexp::extract_all(),
        regexp::replace(),
        regexp::split(),
        quantile_disc::function(),
        quantile_disc::lower_quantile(),
        aggregate::lttb::function(),
        aggregate::ordered_mode::function(),
        top_count::function(),
        table::summary::function(),
        range::generate_series(),
        range::range(),
        round::round(),
        round::trunc(),
        math::decimal_division::function(),
        math::log::function(),
        math::round_even::break_ties(),
        random::random(),
        random::seeded_random(),
        datetime::age(),
        datetime::at_time_zone(),
        datetime::checked_format(),
        datetime::date_bin(),
        datetime::date_part(),
        datetime::date_trunc(),
        datetime::make_time(),
        datetime::make_timestamp(),
        datetime::strptime(),
        datetime::to_char(),
        datetime::try_strptime(),
        datetime::zoned_bucket(),
    ];
    operators::functions()
        .chain(datetime::difference::functions())
        .chain(datetime::parts::functions())
        .chain(math::special::functions())
        .chain(utility::functions())
        .chain(cast::enums::functions())
        .chain(format::functions())
        .chain(json_uuid::functions())
        .chain(json::functions())
        .chain(string::functions())
        .chain(set_ops::functions())
        .chain(list::select::functions())
        .chain(list::vector::functions())
        .chain(struct_map::maps::functions())
        .chain(struct_map::structs::functions())
        .chain(aggregate::binned_histogram::functions())
        .chain(list::append::functions())
        .chain([list::flatten::function(), list::length::array_length(), list::slice::function()])
        .chain(single)
        .collect()
});

/// Converts the arguments of a scalar call in the ways that a signature cannot express.
pub fn adapt_arguments(name: &str, args: &mut [Expr], schema: &DFSchema) {
    if has_property(name, Property::Series) {
        range::widen_date_bounds(args, schema);
    } else if has_property(name, Property::TakesRegex)
        && let Some(pattern) = args.get_mut(1)
    {
        string::re2::adapt_pattern(pattern, schema);
    } else if matches!(name, "swath_upper_bin" | "swath_exact_bin") {
        aggregate::binned_histogram::widen_values(args, schema);
    } else if name == "array_sort" {
        args.iter_mut().skip(1).for_each(list::select::adapt_sort_option);
    } else if let (COMPUTED_JSON | COMPUTED_TEXT, [_, index]) = (name, args) {
        let is_index = |data_type: &DataType| {
            is_integer_decimal(data_type)
                || data_type.is_integer() && data_type.primitive_width() != Some(8)
        };
        *index = cast_to_bigint_if(std::mem::take(index), schema, is_index);
    }
}

/// Looks up an internal function that optimizer rules insert into plans. SQL cannot call it.
pub fn internal_function(name: &str) -> Option<ScalarUDF> {
    match name {
        nested_to_string::DISPLAY => Some(nested_to_string::display_function()),
        datetime::ADD_ZONED_INTERVAL => Some(datetime::add_zoned_interval()),
        datetime::AT_ROW_ZONE => Some(datetime::at_row_zone()),
        swath_common::units::STRUCT_FIELD => Some(struct_map::field::function()),
        lookup::NAME => Some(lookup::function()),
        datetime::CLAMP_TO_NANOS => Some(datetime::clamp_to_nanos()),
        shift_right::NAME => Some(shift_right::function()),
        math::decimal_product::NAME => Some(math::decimal_product::function()),
        cast::opaque::NAME => Some(cast::opaque::function()),
        bounds::size_check::NAME => Some(bounds::size_check::function()),
        lossless::NAME => Some(lossless::function()),
        canonical_nan::NAME => Some(canonical_nan::function().as_ref().clone()),
        name => range_check::by_name(name)
            .or_else(|| from_string::by_name(name))
            .or_else(|| operators::by_name(name))
            .or_else(|| comparison::by_name(name))
            .or_else(|| checked_arithmetic::by_name(name)),
    }
}
