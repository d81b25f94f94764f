//! Faster kernels for operators, casts and functions, chosen once for an expression.
//!
//! A kernel handles ordinary values and never fails. If it declines a batch, the original
//! expression is evaluated on the same operands, so results and errors are the same. Only finished
//! plans get kernels, so rewrites and pruning see the original expressions.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::ColumnarValue;
use datafusion::logical_expr::sort_properties::ExprProperties;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, LikeExpr, lit,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use swath_common::cpu::with_best_instructions;
use swath_common::traverse::Traverse;

use super::memoize::MemoizedExpr;
use super::{case, decimal, greatest_least, strings, subscript, temporal};
use crate::Expr;

/// Computes an expression from the values of its children, or declines.
pub(super) type Kernel = Box<dyn Fn(&[ColumnarValue]) -> Option<ArrayRef> + Send + Sync>;

/// A kernel that needs only one operand, as an array.
pub(super) fn unary_kernel<A: Array + 'static>(
    operand: usize,
    compute: impl Fn(&ArrayRef) -> Option<A> + Send + Sync + 'static,
) -> Kernel {
    Box::new(move |operands: &[ColumnarValue]| match operands.get(operand)? {
        ColumnarValue::Array(array) => Some(Arc::new(compute(array)?) as ArrayRef),
        ColumnarValue::Scalar(_) => None,
    })
}

/// Applies a function to all values, also those under NULLs. The loop has no early exit, so that it
/// can be vectorized.
pub(super) fn try_map_values<T: Copy, U: Copy + Default>(
    values: &[T],
    function: impl Fn(T) -> Option<U>,
) -> Option<Vec<U>> {
    with_best_instructions(
        #[inline(always)]
        move || {
            let (mut results, mut is_complete) = (vec![U::default(); values.len()], true);
            for (slot, value) in results.iter_mut().zip(values) {
                let result = function(*value);
                is_complete &= result.is_some();
                *slot = result.unwrap_or_default();
            }
            is_complete.then_some(results)
        },
    )
}

/// [`try_map_values`] for a function that accepts every value.
pub(super) fn map_values<T: Copy, U: Copy + Default>(
    values: &[T],
    function: impl Fn(T) -> U,
) -> Vec<U> {
    try_map_values(values, |value| Some(function(value))).expect("no value is declined")
}

pub(super) struct KernelExpr {
    /// The expression that it replaces, whose operands may have kernels themselves.
    original: Expr,
    kernel: Kernel,
    data_type: DataType,
}

/// Gives the parts of an expression their kernels.
///
/// # Errors
/// When the expression cannot be rebuilt.
pub(super) fn with_kernels(expr: Expr, schema: &Schema) -> Result<Expr> {
    // Replacing a part of a wrapper would remove the wrapper.
    let skip_wrappers = |expr: Expr| {
        Ok(match expr.is::<MemoizedExpr>() || expr.is::<KernelExpr>() {
            true => Transformed::new(expr, false, TreeNodeRecursion::Jump),
            false => Transformed::no(expr),
        })
    };
    let wrap = |expr: Expr| {
        Ok(match KernelExpr::new(&expr, schema) {
            Some(fast) => Transformed::yes(Arc::new(fast) as Expr),
            None => Transformed::no(expr),
        })
    };
    expr.transform_down_up(skip_wrappers, wrap).data()
}

impl KernelExpr {
    fn new(expr: &Expr, schema: &Schema) -> Option<Self> {
        if !(expr.is::<BinaryExpr>()
            || expr.is::<CaseExpr>()
            || expr.is::<CastExpr>()
            || expr.is::<LikeExpr>()
            || expr.is::<ScalarFunctionExpr>())
        {
            return None;
        }
        let data_type = expr.data_type(schema).ok()?;
        let kernel = case::find_kernel(expr, &data_type, schema)
            .or_else(|| decimal::find_kernel(expr, &data_type, schema))
            .or_else(|| greatest_least::find_kernel(expr, &data_type))
            .or_else(|| strings::find_kernel(expr, &data_type, schema))
            .or_else(|| subscript::find_kernel(expr, schema))
            .or_else(|| temporal::find_kernel(expr, &data_type, schema))?;
        (!is_volatile(expr)).then(|| KernelExpr { original: Arc::clone(expr), kernel, data_type })
    }

    fn evaluate_operands(&self, batch: &RecordBatch) -> Result<Vec<ColumnarValue>> {
        self.original.children().into_iter().map(|operand| operand.evaluate(batch)).collect()
    }
}

impl fmt::Debug for KernelExpr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KernelExpr").field(&self.original).finish()
    }
}

as_wrapped!(KernelExpr, original);

impl PhysicalExpr for KernelExpr {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.original.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let operands = match self.evaluate_operands(batch) {
            // The row for which a branch has failed may not reach it.
            Err(_) if self.original.is::<CaseExpr>() => return self.original.evaluate(batch),
            operands => operands?,
        };
        match (self.kernel)(&operands) {
            Some(result) => Ok(ColumnarValue::Array(result)),
            None => evaluate_on(&self.original, operands, batch.num_rows()),
        }
    }

    /// Operators above may rely on the order that `date_trunc` or a cast preserves.
    fn get_properties(&self, children: &[ExprProperties]) -> Result<ExprProperties> {
        Ok(children.first().cloned().unwrap_or_else(ExprProperties::new_unknown))
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.original]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(children.pop().unwrap_or(self))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.original.fmt_sql(f)
    }
}

/// Evaluates an operation on operands that are already computed.
fn evaluate_on(
    operation: &Expr,
    operands: Vec<ColumnarValue>,
    row_count: usize,
) -> Result<ColumnarValue> {
    let (mut fields, mut arrays) = (Vec::new(), Vec::new());
    let children = operands.into_iter().map(|operand| match operand {
        ColumnarValue::Scalar(value) => lit(value),
        ColumnarValue::Array(array) => {
            fields.push(Field::new("operand", array.data_type().clone(), true));
            arrays.push(array);
            Arc::new(Column::new("operand", arrays.len() - 1)) as Expr
        }
    });
    let operation = Arc::clone(operation).with_new_children(children.collect())?;
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    operation.evaluate(&RecordBatch::try_new_with_options(
        Arc::new(Schema::new(fields)),
        arrays,
        &options,
    )?)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Decimal128Array, Int64Array, UInt64Array};
    use datafusion::arrow::compute::cast;
    use datafusion::arrow::datatypes::TimeUnit;
    use datafusion::common::{DFSchema, ScalarValue};
    use datafusion::functions::math;
    use datafusion::logical_expr::{self as logical, col};
    use datafusion::prelude::SessionContext;
    use swath_functions::datetime::{add_zoned_interval, date_part, date_trunc};
    use swath_functions::operators::INTERVAL_TIMES;

    use super::*;

    /// Compares an expression of the column `x` with its kernel. Returns whether the kernel ran.
    fn compare(expr: &logical::Expr, column: &ArrayRef) -> bool {
        let batch = RecordBatch::try_from_iter([("x", column.slice(1, column.len() - 1))])
            .expect("a batch");
        let schema = DFSchema::try_from(batch.schema()).expect("a schema");
        let plain =
            SessionContext::new().create_physical_expr(expr.clone(), &schema).expect("valid");
        let fast = with_kernels(Arc::clone(&plain), batch.schema_ref()).expect("valid");
        let run = |expr: &Expr| {
            expr.evaluate(&batch).and_then(|it| it.into_array(1)).map_err(|it| it.to_string())
        };
        assert_eq!(run(&fast), run(&plain), "{expr} of {}", column.data_type());
        fast.downcast_ref::<KernelExpr>().is_some_and(|fast| {
            fast.evaluate_operands(&batch).is_ok_and(|operands| (fast.kernel)(&operands).is_some())
        })
    }

    #[test]
    fn temporal_kernels_run_and_agree_with_the_original() {
        let decades = (-2_000..2_000_i64).map(|step| step * 987_654_321_987);
        // The two transitions of 2024 in New York.
        let hours = (-99..99_i64).flat_map(|step| {
            [1_710_054_000_i64, 1_730_613_600].map(|time| (time + step * 1_200) * 1_000_000)
        });
        let micros: Int64Array = decades.chain(hours).map(Some).chain([None]).collect();
        let in_zone = |zone: Option<&str>| {
            cast(&micros, &DataType::Timestamp(TimeUnit::Microsecond, zone.map(Arc::from)))
                .expect("times")
        };
        let dates = cast(&in_zone(None), &DataType::Date32).expect("dates");
        for times in [dates, in_zone(None), in_zone(Some("UTC")), in_zone(Some("America/New_York"))]
        {
            let is_date = *times.data_type() == DataType::Date32;
            let is_zoned = matches!(times.data_type(), DataType::Timestamp(_, Some(_)));
            for part in "year quarter month week day doy dow isodow hour minute second".split(' ') {
                assert!(compare(&date_part().call(vec![logical::lit(part), col("x")]), &times));
            }
            for part in ["year", "quarter", "month", "week", "day", "hour"] {
                let has_run =
                    compare(&date_trunc().call(vec![logical::lit(part), col("x")]), &times);
                assert_eq!(has_run, is_zoned || !matches!(part, "day" | "hour"));
            }
            assert_eq!(compare(&logical::cast(col("x"), DataType::Date32), &times), !is_date);
            for (months, days, nanos, runs) in [
                (0, 1, 0, true),
                (-13, 2, 0, true),
                (1, 0, 5_000, !is_date),
                (0, 0, 1, false),
                (9_000, 0, 0, false),
            ] {
                let interval = logical::lit(ScalarValue::new_interval_mdn(months, days, nanos));
                if is_zoned {
                    assert_eq!(
                        compare(&add_zoned_interval().call(vec![col("x"), interval]), &times),
                        runs
                    );
                } else {
                    assert_eq!(compare(&(col("x") + interval.clone()), &times), runs);
                    assert_eq!(compare(&(col("x") - interval), &times), runs);
                }
            }
        }
    }

    #[test]
    fn the_kernel_of_date_bin_runs_and_agrees_with_the_original() {
        use datafusion::functions::datetime::date_bin;

        for (width, runs) in [(3_600_000_000_000, true), (8_193, true), (1 << 55, true), (7, false)]
        {
            let edges =
                (-9..9_i64).flat_map(|n| [-1, 0, 1].map(|step| (n << 58) / width * width + step));
            let nanos: Int64Array = edges.map(Some).chain([None]).collect();
            let times =
                cast(&nanos, &DataType::Timestamp(TimeUnit::Nanosecond, None)).expect("times");
            for origin in [0, 946_857_600_000_000_001] {
                let width = logical::lit(ScalarValue::new_interval_mdn(0, 0, width));
                let origin = logical::lit(ScalarValue::TimestampNanosecond(Some(origin), None));
                assert_eq!(compare(&date_bin().call(vec![width, col("x"), origin]), &times), runs);
            }
        }
    }

    #[test]
    fn the_kernel_of_case_runs_and_agrees_with_the_original() {
        let numbers: Int64Array =
            (0..200).map(|n| (n % 7 > 0).then_some(10_i64.pow(n % 17))).collect();
        for data_type in
            [DataType::Int64, DataType::Float64, DataType::Decimal128(20, 1), DataType::Utf8View]
        {
            let column = cast(&numbers, &data_type).expect("values");
            let value =
                |row| logical::lit(ScalarValue::try_from_array(&column, row).expect("a row"));
            let (null, short, long) = (value(0), value(1), value(16));
            for other in [None, Some(null.clone()), Some(long.clone()), Some(col("x"))] {
                for first in [&null, &long, &col("x")] {
                    let branches = [
                        (col("x").gt(value(15)), first),
                        (col("x").is_null(), &long),
                        (col("x").gt(value(3)), &short),
                    ];
                    let branches =
                        branches.map(|(when, then)| (Box::new(when), Box::new(then.clone())));
                    let case =
                        logical::Case::new(None, branches.into(), other.clone().map(Box::new));
                    assert!(compare(&logical::Expr::Case(case), &column));
                }
            }
        }
    }

    #[test]
    fn a_branch_of_case_fails_only_for_its_own_rows() {
        let narrowed = logical::cast(col("x"), DataType::Int32);
        let case = |bound: i64| {
            let mut case = logical::when(col("x").lt(logical::lit(bound)), narrowed.clone());
            case.otherwise(logical::lit(0)).expect("a CASE")
        };
        let small: ArrayRef = Arc::new(Int64Array::from_iter_values(0..200));
        assert!(compare(&case(50), &small));
        let large: ArrayRef = Arc::new(Int64Array::from(vec![0, 7, 1 << 40]));
        assert!(!compare(&case(50), &large));
        assert!(!compare(&case(i64::MAX), &large));
    }

    #[test]
    fn the_kernel_of_a_remainder_runs_and_agrees_with_the_original() {
        let decimal = |units, scale| logical::lit(ScalarValue::Decimal128(Some(units), 20, scale));
        let column = |largest: i128| -> ArrayRef {
            let values =
                (-99..99).map(|n| (n % 9 != 0).then_some(n * n * n)).chain([Some(largest)]);
            let values = Decimal128Array::from_iter(values).with_precision_and_scale(25, 1);
            Arc::new(values.expect("decimals"))
        };
        for (units, scale) in [(7, 0), (-7, 1), (125, 3)] {
            let remainder = col("x") % decimal(units, scale);
            assert!(compare(&remainder, &column(-1)));
            assert_eq!(compare(&remainder, &column(u64::MAX.into())), scale <= 1);
            assert!(!compare(&remainder, &column(1 << 64)));
        }
        assert!(!compare(&(col("x") % decimal(0, 0)), &column(1)));
        let unsigned: ArrayRef = Arc::new(UInt64Array::from(vec![Some(0), None, Some(u64::MAX)]));
        assert!(compare(&logical::cast(col("x"), DataType::Decimal128(20, 0)), &unsigned));
    }

    #[test]
    fn the_kernel_of_case_with_an_operand_runs_and_agrees_with_the_original() {
        let numbers: Int64Array = (0..200).map(|n| (n % 7 > 0).then_some(n % 20)).collect();
        for data_type in [DataType::Int64, DataType::Utf8View] {
            let column = cast(&numbers, &data_type).expect("values");
            let value = |row| {
                Box::new(logical::lit(ScalarValue::try_from_array(&column, row).expect("a row")))
            };
            // The rows 1 and 41 are equal, and 0, 7 and 21 are NULL.
            let branches = [0, 1, 21, 41, 2, 3, 4, 6, 7].map(|row| (value(row), value(row + 1)));
            let x = || Some(Box::new(col("x")));
            let case = logical::Case::new(x(), branches.into(), x());
            assert!(compare(&logical::Expr::Case(case), &column));
        }
    }

    #[test]
    fn the_kernel_of_a_constant_list_runs_and_agrees_with_the_original() {
        use datafusion::functions_nested::expr_fn::array_has;

        let numbers: Int64Array = (0..200).map(|n| (n % 7 > 0).then_some(n % 9)).collect();
        for data_type in [DataType::Int64, DataType::Utf8View] {
            let column = cast(&numbers, &data_type).expect("values");
            for (rows, runs) in
                [(&[][..], true), (&[1], true), (&[2, 11, 5], true), (&[1, 0], false)]
            {
                let item = |row: &usize| ScalarValue::try_from_array(&column, *row).expect("a row");
                let items = Vec::from_iter(rows.iter().map(item));
                let list = ScalarValue::List(ScalarValue::new_list_nullable(&items, &data_type));
                assert_eq!(compare(&array_has(logical::lit(list), col("x")), &column), runs);
            }
        }
    }

    #[test]
    fn the_kernel_of_labels_runs_and_agrees_with_the_original() {
        let numbers: ArrayRef =
            Arc::new(Int64Array::from_iter((0..200).map(|n| (n % 7 > 0).then_some(n))));
        for string in [ScalarValue::Utf8, ScalarValue::Utf8View] {
            let label = |text: Option<&str>| Box::new(logical::lit(string(text.map(String::from))));
            let below = |bound: i64| Box::new(col("x").lt(logical::lit(bound)));
            for other in [None, Some(label(None)), Some(label(Some("more than twelve bytes")))] {
                let branches = vec![
                    (below(9), label(Some(""))),
                    (below(50), label(None)),
                    (below(99), label(Some("b"))),
                ];
                assert!(compare(
                    &logical::Expr::Case(logical::Case::new(None, branches, other)),
                    &numbers
                ));
            }
        }
    }

    #[test]
    fn calendar_kernels_run_and_agree_with_the_original() {
        let mut context = SessionContext::new();
        swath_functions::register(&mut context);
        let function = |name: &str| Arc::clone(&context.state().scalar_functions()[name]);
        let micros: Int64Array =
            (-2_000..2_000_i64).map(|step| Some(step * 987_654_321_987)).chain([None]).collect();
        for zone in [None, Some("America/New_York")] {
            let time = |micros| ScalarValue::TimestampMicrosecond(micros, zone.map(Arc::from));
            let times = cast(&micros, &time(None).data_type()).expect("times");
            for (format, runs) in [("%A", true), ("%B", true), ("%b", false)] {
                let name = function("to_char").call(vec![col("x"), logical::lit(format)]);
                assert_eq!(compare(&name, &times), runs, "{format}");
            }
            // The first days of January and of March 2000, and the day after that.
            for (day, runs) in [(10_957, true), (11_017, true), (11_018, false)] {
                for months in [1, 3, 7, 120] {
                    let width = logical::lit(ScalarValue::new_interval_mdn(months, 0, 0));
                    let origin = logical::lit(time(Some(day * 86_400_000_000)));
                    let bin = function("date_bin").call(vec![width, col("x"), origin]);
                    assert_eq!(compare(&bin, &times), runs, "{months} months from {day}");
                }
            }
        }
    }

    #[test]
    fn subscript_kernels_run_and_agree_with_the_original() {
        use datafusion::arrow::array::{Int64Builder, ListArray, MapBuilder, StringBuilder};
        use datafusion::functions::core::get_field;
        use datafusion::functions_nested::expr_fn::{array_element, cardinality, map_values};

        let mut maps = MapBuilder::new(None, StringBuilder::new(), Int64Builder::new());
        for len in (0..200_i64).chain([0, 1, 0]) {
            for key in 0..len {
                maps.keys().append_value(key.to_string());
                maps.values().append_option((len % 5 != 1).then_some(len * key));
            }
            maps.append(true).expect("entries");
            maps.append(false).expect("no entries");
        }
        let maps = maps.finish();
        let lists: ArrayRef = Arc::new(ListArray::from(maps.clone()));
        let maps: ArrayRef = Arc::new(maps);
        assert!(compare(&cardinality(col("x")), &maps));
        assert!(compare(&cardinality(map_values(col("x"))), &maps));
        assert!(!compare(&cardinality(col("x")), &lists));
        for index in [0_i64, 1, 2, 64, 150, -1, -70, i32::MAX.into(), i32::MIN.into(), 1 << 40] {
            let element = array_element(col("x"), logical::lit(index));
            assert_eq!(compare(&element, &lists), index != 1 << 40);
            let value = get_field().call(vec![col("x"), logical::lit(index.to_string())]);
            assert!(compare(&value, &maps));
        }
    }

    #[test]
    fn string_kernels_run_and_agree_with_the_original() {
        use datafusion::arrow::array::StringViewArray;
        use datafusion::functions::string::lower;

        let numbers: Int64Array =
            (-99..99).map(|n| (n % 9 != 0).then_some(n * n * n / 2)).collect();
        let days = cast(&numbers, &DataType::Int32).expect("days");
        let to_text = logical::cast(col("x"), DataType::Utf8View);
        for data_type in [DataType::Boolean, DataType::Date32, DataType::Decimal128(20, 3)] {
            assert!(compare(&to_text, &cast(&days, &data_type).expect("values")));
        }
        let far: ArrayRef =
            Arc::new(datafusion::arrow::array::Date32Array::from(vec![0, 3_000_000]));
        assert!(!compare(&to_text, &far));

        let words =
            [Some("%É%"), Some("a_c"), None, Some("Straße and more text"), Some("\\%"), Some("")];
        let words: ArrayRef = Arc::new(StringViewArray::from_iter(words.repeat(40)));
        let constant = logical::lit(ScalarValue::Utf8View(Some("café".into())));
        let lowered = logical::cast(lower().call(vec![col("x")]), DataType::Utf8View);
        for strings in [lowered, constant] {
            for test in [logical::Expr::like, logical::Expr::ilike, logical::Expr::not_ilike] {
                assert!(compare(&test(strings.clone(), col("x")), &words));
                assert!(!compare(&test(strings.clone(), col("x")), &words.slice(0, 6)));
            }
        }
    }

    #[test]
    fn the_kernel_of_interval_products_runs_and_agrees_with_the_original() {
        use datafusion::arrow::array::Float64Array;

        let times = swath_functions::internal_function(INTERVAL_TIMES).expect("a function");
        for (months, days, nanos) in [(1, 0, 0), (0, -7, 0), (3, 2, 3_600_000_001_000)] {
            let interval = logical::lit(ScalarValue::new_interval_mdn(months, days, nanos));
            let product = times.call(vec![interval, col("x")]);
            for (last, runs) in
                [(-0.0, true), (2_000.0, true), (0.5, false), (3e9, false), (f64::NAN, false)]
            {
                let factors = Float64Array::from(vec![None, None, Some(-12.0), Some(last)]);
                assert_eq!(compare(&product, &(Arc::new(factors) as ArrayRef)), runs);
            }
        }
    }

    #[test]
    fn the_kernel_of_array_position_runs_and_agrees_with_the_original() {
        use datafusion::arrow::array::ListArray;
        use datafusion::arrow::datatypes::Int64Type;
        use datafusion::functions_nested::expr_fn::array_element;
        use datafusion::functions_nested::position::array_position_udf;

        let list = |len: i64| Some(Vec::from_iter((0..len).map(|n| (n != 3).then_some(n % 70))));
        let lists = (0..150).map(list).chain([None, list(0)]);
        let lists: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists));
        for index in [1_i64, 4, 66, 100, -1] {
            let item = array_element(col("x"), logical::lit(index));
            assert!(compare(&array_position_udf().call(vec![col("x"), item]), &lists));
        }
    }

    #[test]
    fn greatest_and_least_kernels_run_and_agree_with_the_original() {
        use datafusion::arrow::array::Float64Array;
        use datafusion::functions::core::{greatest, least};

        let values = [1.0, -7.0, 0.0, 3.0, f64::NAN, f64::INFINITY];
        let values: Float64Array = values.into_iter().map(Some).chain([None]).collect();
        for data_type in [DataType::Float64, DataType::Int64, DataType::Decimal128(9, 2)] {
            let column = cast(&values, &data_type).expect("numbers");
            let two = ScalarValue::from(2_i64).cast_to(&data_type).expect("a number");
            for other in [-col("x"), logical::lit(two)] {
                for function in [greatest(), least()] {
                    assert!(compare(&function.call(vec![col("x"), other.clone()]), &column));
                }
            }
        }
    }

    #[test]
    fn decimal_kernels_run_and_agree_with_the_original() {
        let with_value = |last: i128| -> ArrayRef {
            let values: Decimal128Array =
                (-2_100..2_100_i128).map(Some).chain([None, Some(last)]).collect();
            Arc::new(values.with_data_type(DataType::Decimal128(30, 3)))
        };
        let cast_to = |target| logical::cast(col("x"), target);
        for expr in [
            math::round().call(vec![col("x")]),
            swath_functions::math::round::round().call(vec![col("x"), logical::lit(2_i64)]),
            math::floor().call(vec![col("x")]),
            math::ceil().call(vec![col("x")]),
            cast_to(DataType::Decimal128(4, 1)),
            cast_to(DataType::Float64),
            logical::cast(cast_to(DataType::Decimal128(38, 0)), DataType::Int32),
            logical::cast(cast_to(DataType::Float64), DataType::Decimal128(5, 2)),
        ] {
            assert!(compare(&expr, &with_value(0)), "{expr}");
            assert!(!compare(&expr, &with_value(1 << 80)), "{expr}");
            for edge in [999_950, -999_999, i64::MAX, i64::MIN] {
                compare(&expr, &with_value(edge.into()));
            }
        }
    }
}
