//! Each kernel against the expression that it replaces.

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
    let batch =
        RecordBatch::try_from_iter([("x", column.slice(1, column.len() - 1))]).expect("a batch");
    let schema = DFSchema::try_from(batch.schema()).expect("a schema");
    let plain = SessionContext::new().create_physical_expr(expr.clone(), &schema).expect("valid");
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
    for times in [dates, in_zone(None), in_zone(Some("UTC")), in_zone(Some("America/New_York"))] {
        let is_date = *times.data_type() == DataType::Date32;
        let is_zoned = matches!(times.data_type(), DataType::Timestamp(_, Some(_)));
        for part in "year quarter month week day doy dow isodow hour minute second".split(' ') {
            assert!(compare(&date_part().call(vec![logical::lit(part), col("x")]), &times));
        }
        for part in ["millisecond", "microsecond"] {
            let call = date_part().call(vec![logical::lit(part), col("x")]);
            assert_eq!(compare(&call, &times), !is_date);
        }
        for part in ["year", "quarter", "month", "week", "day", "hour"] {
            let has_run = compare(&date_trunc().call(vec![logical::lit(part), col("x")]), &times);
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

    for (width, runs) in [(3_600_000_000_000, true), (8_193, true), (1 << 55, true), (7, false)] {
        let edges =
            (-9..9_i64).flat_map(|n| [-1, 0, 1].map(|step| (n << 58) / width * width + step));
        let nanos: Int64Array = edges.map(Some).chain([None]).collect();
        let times = cast(&nanos, &DataType::Timestamp(TimeUnit::Nanosecond, None)).expect("times");
        for origin in [0, 946_857_600_000_000_001] {
            let width = logical::lit(ScalarValue::new_interval_mdn(0, 0, width));
            let origin = logical::lit(ScalarValue::TimestampNanosecond(Some(origin), None));
            assert_eq!(compare(&date_bin().call(vec![width, col("x"), origin]), &times), runs);
        }
    }
}

#[test]
fn the_kernel_of_case_runs_and_agrees_with_the_original() {
    let numbers: Int64Array = (0..200).map(|n| (n % 7 > 0).then_some(10_i64.pow(n % 17))).collect();
    for data_type in
        [DataType::Int64, DataType::Float64, DataType::Decimal128(20, 1), DataType::Utf8View]
    {
        let column = cast(&numbers, &data_type).expect("values");
        let value = |row| logical::lit(ScalarValue::try_from_array(&column, row).expect("a row"));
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
                let case = logical::Case::new(None, branches.into(), other.clone().map(Box::new));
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
        let values = (-99..99).map(|n| (n % 9 != 0).then_some(n * n * n)).chain([Some(largest)]);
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
    let doubles = cast(&column(1), &DataType::Float64).expect("doubles");
    assert!(compare(&(col("x") % logical::lit(-0.7)), &doubles));
    let unsigned: ArrayRef = Arc::new(UInt64Array::from(vec![Some(0), None, Some(u64::MAX)]));
    assert!(compare(&logical::cast(col("x"), DataType::Decimal128(20, 0)), &unsigned));
}

#[test]
fn the_kernel_of_case_with_an_operand_runs_and_agrees_with_the_original() {
    let numbers: Int64Array = (0..200).map(|n| (n % 7 > 0).then_some(n % 20)).collect();
    for data_type in [DataType::Int64, DataType::Utf8View] {
        let column = cast(&numbers, &data_type).expect("values");
        let value =
            |row| Box::new(logical::lit(ScalarValue::try_from_array(&column, row).expect("a row")));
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
        for (rows, runs) in [(&[][..], true), (&[1], true), (&[2, 11, 5], true), (&[1, 0], false)] {
            let item = |row: &usize| ScalarValue::try_from_array(&column, *row).expect("a row");
            let items = Vec::from_iter(rows.iter().map(item));
            let list = ScalarValue::List(ScalarValue::new_list_nullable(&items, &data_type));
            assert_eq!(compare(&array_has(logical::lit(list), col("x")), &column), runs);
        }
    }
}

#[test]
fn the_kernel_of_distances_runs_and_agrees_with_the_original() {
    use datafusion::arrow::array::ListArray;
    use datafusion::arrow::datatypes::Float64Type;
    use datafusion::functions_nested::distance::array_distance_udf;
    use datafusion::functions_nested::expr_fn::array_reverse;

    let array_distance = |left, right| array_distance_udf().call(vec![left, right]);
    let vector =
        |row: i32| (row % 7 > 0).then(|| [1, 3, 9].map(|it| Some(f64::from(row % it) / 7.0)));
    let vectors = ListArray::from_iter_primitive::<Float64Type, _, _>((0..50).map(vector));
    let vectors: ArrayRef = Arc::new(vectors);
    assert!(compare(&array_distance(col("x"), array_reverse(col("x"))), &vectors));
    for (items, runs) in [(vec![Some(0.1); 3], true), (vec![None; 3], false), (vec![], false)] {
        let list = ListArray::from_iter_primitive::<Float64Type, _, _>([Some(items)]);
        let constant = logical::lit(ScalarValue::List(Arc::new(list)));
        assert_eq!(compare(&array_distance(constant.clone(), col("x")), &vectors), runs);
        assert_eq!(compare(&array_distance(col("x"), constant), &vectors), runs);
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

    let numbers: Int64Array = (-99..99).map(|n| (n % 9 != 0).then_some(n * n * n / 2)).collect();
    let days = cast(&numbers, &DataType::Int32).expect("days");
    let to_text = logical::cast(col("x"), DataType::Utf8View);
    for data_type in [DataType::Boolean, DataType::Date32, DataType::Decimal128(20, 3)] {
        assert!(compare(&to_text, &cast(&days, &data_type).expect("values")));
    }
    let far: ArrayRef = Arc::new(datafusion::arrow::array::Date32Array::from(vec![0, 3_000_000]));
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
