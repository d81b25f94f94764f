//! State rows against the `GroupsAccumulator` of each function.

use std::sync::Arc;

use datafusion::arrow::array::{BooleanArray, Decimal128Array, Float64Array, Int64Array};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::functions_aggregate::count::Count;
use datafusion::logical_expr::{AggregateUDF, EmitTo};
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::Column;
use swath_common::hash_index::{HASH_START, mix};

use super::*;
use crate::aggregate::compensated_sum::avg;
use crate::aggregate::min_max::{max, min};
use crate::aggregate::sum::sum;

const DECIMAL: DataType = DataType::Decimal128(38, 10);

fn call(function: AggregateUDF, data_type: &DataType) -> AggregateExprBuilder {
    AggregateExprBuilder::new(Arc::new(function), vec![Arc::new(Column::new("x", 0))])
        .schema(Arc::new(Schema::new(vec![Field::new("x", data_type.clone(), true)])))
        .alias("call")
}

fn random(seed: u64, row: usize) -> u64 {
    mix(mix(HASH_START, seed), row as u64)
}

/// Odd seeds give NULLs. Those from 3 give decimals beyond 64 bits, and special floats.
fn column(data_type: &DataType, seed: u64, len: usize) -> ArrayRef {
    let numbers = (0..len).map(|row| random(seed, row) as i64 >> 24);
    let numbers = numbers.map(|it| (seed.is_multiple_of(2) || it % 5 != 0).then_some(it));
    let special = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 0.0, -0.0];
    let float = |it: i64| match special.get(it as usize % 500) {
        Some(special) if seed >= 3 => *special,
        _ => it as f64 / 7.0,
    };
    let decimal = |it: i64| i128::from(it) << if seed >= 3 { 25 } else { 0 };
    match data_type {
        DataType::Int64 => Arc::new(numbers.collect::<Int64Array>()),
        DataType::Float64 => Arc::new(numbers.map(|it| it.map(float)).collect::<Float64Array>()),
        _ => Arc::new(numbers.map(|it| it.map(decimal)).collect::<Decimal128Array>()),
    }
}

#[test]
fn results_and_states_match_those_of_accumulators() -> Result<()> {
    let (mut calls, mut types) = (Vec::new(), Vec::new());
    for (data_type, functions) in [
        (DataType::Int64, vec![AggregateUDF::from(Count::new()), sum(), min(), max()]),
        (DataType::Float64, vec![sum(), min(), max(), avg()]),
        (DECIMAL, vec![sum(), avg()]),
    ] {
        for function in functions {
            calls.push(call(function, &data_type).build()?);
            types.push(data_type.clone());
        }
    }
    let all = StateRows::for_calls(calls.iter().enumerate());
    assert_eq!(Vec::from_iter(all.iter().map(|rows| rows.calls().len())), [7, 3]);
    // Each batch adds this many groups: few, some, and more than fit in the cache.
    for (empty, step) in all.iter().flat_map(|rows| [(rows, 5), (rows, 300), (rows, 4_000)]) {
        let create = |idx: &usize| calls[*idx].create_groups_accumulator();
        let mut models = empty.calls().iter().map(create).collect::<Result<Vec<_>>>()?;
        let (mut rows, mut count, len) = (empty.clone(), 0, step + 1_100);
        for seed in 0..6 {
            count += step;
            let known = (step..len).map(|row| random(seed + 10, row) as usize % count);
            let groups = Vec::from_iter((count - step..count).chain(known));
            let selected = (seed == 3).then(|| BooleanBuffer::collect_bool(len, |row| row % 3 > 0));
            let (filter, mut inputs) = (selected.clone().map(BooleanArray::from), Vec::new());
            for (idx, model) in empty.calls().iter().zip(&mut models) {
                let columns = vec![column(&types[*idx], seed, len)];
                model.update_batch(&columns, &groups, filter.as_ref(), count)?;
                inputs.push(StateInput { columns, selected: selected.clone() });
            }
            rows.add(&inputs, false, &groups, count)?;
        }
        let states = rows.clone().finish(true)?;
        for ((idx, found), model) in rows.finish(false)?.into_iter().zip(&mut models) {
            assert_eq!(found, [model.evaluate(EmitTo::All)?], "call {idx}, step {step}");
        }
        let (pairs, mut inputs) = (Vec::from_iter((0..count).map(|row| row / 2)), Vec::new());
        let (mut merged, mut expected) = (empty.clone(), Vec::new());
        for (idx, columns) in states {
            let mut model = create(&idx)?;
            model.merge_batch(&columns, &pairs, count / 2)?;
            expected.push((idx, vec![model.evaluate(EmitTo::All)?]));
            inputs.push(StateInput { columns, selected: None });
        }
        merged.add(&inputs, true, &pairs, count / 2)?;
        assert_eq!(merged.finish(false)?, expected, "step {step}");
    }
    Ok(())
}

#[test]
fn a_sum_fails_only_if_its_total_is_out_of_range() {
    let total = |column: ArrayRef| -> Result<ArrayRef> {
        let call = call(sum(), column.data_type()).build()?;
        let mut rows = StateRows::for_calls([(0, &call)].into_iter()).remove(0);
        let groups = vec![0; column.len()];
        rows.add(&[StateInput { columns: vec![column], selected: None }], false, &groups, 1)?;
        Ok(rows.finish(false)?.remove(0).1.remove(0))
    };
    let integers = |values: &[i64]| Arc::new(Int64Array::from(values.to_vec())) as ArrayRef;
    let found = total(integers(&[i64::MAX, i64::MAX, i64::MIN, i64::MIN])).expect("in range");
    assert_eq!(&found, &integers(&[-2]));
    assert!(total(integers(&[i64::MAX, 1])).is_err());
    assert!(total(integers(&[i64::MIN, -1])).is_err());
    assert!(total(Arc::new(Decimal128Array::from(vec![i128::MAX / 2; 4]))).is_err());
}

#[test]
fn other_calls_get_no_rows() {
    let wrapping_sum = AggregateUDF::from(datafusion::functions_aggregate::sum::Sum::new());
    let calls = [
        call(sum(), &DataType::Int64).distinct(),
        call(sum(), &DataType::UInt64),
        call(min(), &DataType::Int32),
        call(wrapping_sum, &DataType::Int64),
    ];
    let calls = calls.map(|call| call.build().expect("a call"));
    assert!(StateRows::for_calls(calls.iter().enumerate()).is_empty());
}
