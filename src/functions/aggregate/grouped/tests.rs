//! Which aggregates have a grouped accumulator, and that it agrees with their other one.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Int64Array};
use datafusion::arrow::compute::{cast, filter};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{AggregateUDF, EmitTo};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::{Column, lit};
use datafusion::prelude::SessionContext;

use super::{create_accumulator, has_accumulator};

const TYPES: [(&str, DataType); 6] = [
    ("BOOLEAN", DataType::Boolean),
    ("BIGINT", DataType::Int64),
    ("DOUBLE", DataType::Float64),
    ("DECIMAL", DataType::Decimal128(12, 2)),
    ("TIMESTAMP", DataType::Timestamp(TimeUnit::Microsecond, None)),
    ("VARCHAR", DataType::Utf8View),
];

struct Case {
    type_name: &'static str,
    call: AggregateFunctionExpr,
    input: SchemaRef,
    /// The argument after the column, if there is one.
    constant: Option<ScalarValue>,
}

/// A call on a column of this type, unless the function needs a cast of it.
fn case_of(
    function: &Arc<AggregateUDF>,
    (type_name, data_type): &(&'static str, DataType),
    is_distinct: bool,
) -> Option<Case> {
    let input = Arc::new(Schema::new(vec![Field::new("x", data_type.clone(), true)]));
    let constants =
        [None, Some(ScalarValue::from(0.5)), Some(ScalarValue::Utf8View(Some(",".into())))];
    constants.into_iter().find_map(|constant| {
        let mut arguments: Vec<Arc<dyn PhysicalExpr>> = vec![Arc::new(Column::new("x", 0))];
        arguments.extend(constant.clone().map(lit));
        let fields = arguments.iter().map(|argument| argument.return_field(&input).ok());
        let fields = fields.collect::<Option<Vec<_>>>()?;
        let coerced = fields_with_udf(&fields, function.as_ref()).ok()?;
        if fields
            .iter()
            .zip(&coerced)
            .any(|(given, wanted)| given.data_type() != wanted.data_type())
        {
            return None;
        }
        let call = AggregateExprBuilder::new(Arc::clone(function), arguments)
            .schema(Arc::clone(&input))
            .alias("call")
            .with_distinct(is_distinct)
            .build()
            .ok()?;
        call.create_accumulator().ok()?;
        Some(Case { type_name, call, input: Arc::clone(&input), constant })
    })
}

/// Every function that SQL can call, with every type that it accepts.
fn cases(is_distinct: bool) -> Vec<Case> {
    let mut context = SessionContext::new();
    crate::register(&mut context);
    let state = context.state();
    let functions =
        BTreeMap::from_iter(state.aggregate_functions().values().map(|it| (it.name(), it)));
    let mut cases = Vec::new();
    for function in functions.into_values() {
        cases.extend(TYPES.iter().filter_map(|it| case_of(function, it, is_distinct)));
    }
    cases
}

/// A line for each function that has an accumulator for each group, with the types for which it does.
fn list_row_wise(is_distinct: bool) -> String {
    let mut types = BTreeMap::<String, Vec<&str>>::new();
    for case in cases(is_distinct) {
        if !has_accumulator(&case.call, &case.input) {
            types.entry(case.call.fun().name().to_string()).or_default().push(case.type_name);
        }
    }
    Vec::from_iter(types.iter().map(|(name, types)| format!("{name}: {}", types.join(" "))))
        .join("\n")
}

/// These are several times slower in many groups. A new function must not join them.
#[test]
fn the_calls_without_a_grouped_accumulator_are_listed() {
    assert_eq!(list_row_wise(false), ROW_WISE.trim());
    assert_eq!(list_row_wise(true), ROW_WISE_WITH_DISTINCT.trim());
}

/// In SQL, `any_value` and `regr_count` are composed of other aggregates, and only windows call
/// `swath_frame_quantile`.
const ROW_WISE: &str = "
any_value: BOOLEAN BIGINT DOUBLE DECIMAL TIMESTAMP VARCHAR
approx_distinct: BOOLEAN
distribution: DOUBLE
regr_count: DOUBLE
swath_frame_quantile: BOOLEAN BIGINT DOUBLE DECIMAL TIMESTAMP VARCHAR
";

const ROW_WISE_WITH_DISTINCT: &str = "
any_value: BOOLEAN BIGINT DOUBLE DECIMAL TIMESTAMP VARCHAR
approx_distinct: BOOLEAN
approx_median: DOUBLE
approx_percentile_cont: DOUBLE
avg: TIMESTAMP
corr: DOUBLE
covar_pop: DOUBLE
covar_samp: DOUBLE
distribution: DOUBLE
regr_avgx: DOUBLE
regr_avgy: DOUBLE
regr_count: DOUBLE
regr_intercept: DOUBLE
regr_r2: DOUBLE
regr_slope: DOUBLE
regr_sxx: DOUBLE
regr_sxy: DOUBLE
regr_syy: DOUBLE
swath_frame_quantile: BOOLEAN BIGINT DOUBLE DECIMAL TIMESTAMP VARCHAR
";

#[test]
fn distinct_values_give_the_results_of_the_row_wise_accumulators() {
    // The third group has only NULLs, and the last one no rows.
    const GROUP_COUNT: usize = 4;
    let groups = Vec::from_iter((0..60).map(|row| row % 3));
    let number = |row: i64| (row % 3 < 2 && row % 7 > 0).then_some(1 << (row / 3 % (4 + row % 3)));
    let numbers: Int64Array = (0..60).map(number).collect();
    let mut checked_count = 0;
    for Case { call, input, constant, type_name } in cases(true) {
        if call.groups_accumulator_supported() || !has_accumulator(&call, &input) {
            continue;
        }
        let column = cast(&numbers, input.field(0).data_type()).expect("a cast");
        let arguments = |values: ArrayRef| -> Vec<ArrayRef> {
            let constant =
                constant.as_ref().map(|it| it.to_array_of_size(values.len()).expect("rows"));
            [values].into_iter().chain(constant).collect()
        };
        let [mut partial, mut last] =
            [(); 2].map(|()| create_accumulator(&call, &input).expect("new"));
        partial
            .update_batch(&arguments(Arc::clone(&column)), &groups, None, GROUP_COUNT)
            .expect("rows");
        let states = partial.state(EmitTo::All).expect("states");
        for _ in 0..2 {
            last.merge_batch(&states, &[0, 1, 2, 3], GROUP_COUNT).expect("states");
        }
        let results = last.evaluate(EmitTo::All).expect("results");
        for group in 0..GROUP_COUNT {
            let is_own: BooleanArray = groups.iter().map(|it| Some(*it == group)).collect();
            let mut own = call.create_accumulator().expect("new");
            own.update_batch(&arguments(filter(&column, &is_own).expect("rows"))).expect("rows");
            let found = ScalarValue::try_from_array(&results, group).expect("a result");
            let name = call.fun().name();
            assert_eq!(found, own.evaluate().expect("a result"), "{name} of {type_name}, {group}");
        }
        checked_count += 1;
    }
    assert!(checked_count > 15, "{checked_count}");
}
