//! Frequency aggregates: `mode` returns the most frequent value (the smallest one in a tie),
//! `histogram` returns every value with its count, and `entropy` the Shannon entropy of the counts.

use std::collections::BTreeMap;
use std::mem::size_of;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, MapArray, StructArray};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, UInt64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};
use swath_common::comparison_key::{key_rows, needs_equality_key};

use super::compensated_sum::Sum;
use super::grouped::has_equal_bytes;
use super::grouped::value_counts::{Summary, ValueCounts};

/// `mode(x)`.
pub(crate) fn mode() -> AggregateUDF {
    counted(Statistic::Mode)
}

/// `histogram(x)`: a map from values to counts, in the order of values.
pub(crate) fn histogram() -> AggregateUDF {
    counted(Statistic::Histogram)
}

/// `entropy(x)`.
pub(crate) fn entropy() -> AggregateUDF {
    counted(Statistic::Entropy)
}

/// The Shannon entropy in bits of values with these counts; 0 if there are none.
pub(super) fn entropy_of(counts: impl Iterator<Item = u64> + Clone) -> f64 {
    let total = counts.clone().sum::<u64>() as f64;
    // Compensated, so that the order of the counts does not matter.
    let mut bits = Sum::default();
    counts.for_each(|count| bits.add(count as f64 / total * (total / count as f64).log2()));
    bits.value()
}

fn counted(statistic: Statistic) -> AggregateUDF {
    let signature = Signature::any(1, Volatility::Immutable);
    AggregateUDF::new_from_impl(FrequencyAggregate { statistic, signature })
}

/// What is computed from the counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Statistic {
    Mode,
    Histogram,
    Entropy,
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct FrequencyAggregate {
    statistic: Statistic,
    signature: Signature,
}

/// The fields of a map from values to counts.
pub(super) fn entries(value: &DataType) -> Fields {
    let value = Field::new("key", value.clone(), false);
    Fields::from(vec![value, Field::new("value", DataType::Int64, true)])
}

impl AggregateUDFImpl for FrequencyAggregate {
    fn name(&self) -> &str {
        match self.statistic {
            Statistic::Mode => "mode",
            Statistic::Histogram => "histogram",
            Statistic::Entropy => "entropy",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        Ok(match self.statistic {
            Statistic::Mode => arg_types[0].clone(),
            Statistic::Entropy => DataType::Float64,
            Statistic::Histogram => {
                let entries = DataType::Struct(entries(&arg_types[0]));
                DataType::Map(Arc::new(Field::new("entries", entries, false)), false)
            }
        })
    }

    fn default_value(&self, data_type: &DataType) -> Result<ScalarValue> {
        match self.statistic {
            Statistic::Entropy => Ok(ScalarValue::from(0.0_f64)),
            Statistic::Mode | Statistic::Histogram => ScalarValue::try_from(data_type),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let list = |part, data_type| {
            let item = Field::new_list_field(data_type, true);
            Arc::new(Field::new_list(format_state_name(args.name, part), item, true))
        };
        let value = args.input_fields[0].data_type().clone();
        Ok(vec![list("values", value), list("counts", DataType::UInt64)])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let data_type = args.expr_fields[0].data_type().clone();
        Ok(Box::new(FrequencyAccumulator {
            statistic: self.statistic,
            data_type,
            count_max: count_max(&args),
            counts: BTreeMap::new(),
        }))
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        let value_type = args.expr_fields[0].data_type();
        ValueCounts::supports(value_type)
            || has_equal_bytes(value_type) && !needs_equality_key(value_type)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let count_max = count_max(&args);
        let summary = match self.statistic {
            Statistic::Mode => Summary::Mode { count_max },
            Statistic::Histogram => Summary::Histogram { count_max },
            Statistic::Entropy => Summary::Entropy { count_max },
        };
        Ok(Box::new(ValueCounts::new(summary, args.expr_fields[0].data_type())))
    }
}

/// With DISTINCT, each value counts once.
fn count_max(args: &AccumulatorArgs) -> u64 {
    if args.is_distinct { 1 } else { u64::MAX }
}

#[derive(Debug)]
struct FrequencyAccumulator {
    statistic: Statistic,
    data_type: DataType,
    count_max: u64,
    /// The first value and the count of each comparison key.
    counts: BTreeMap<Box<[u8]>, (ScalarValue, u64)>,
}

impl FrequencyAccumulator {
    fn add(&mut self, values: &ArrayRef, count: impl Fn(usize) -> u64) -> Result<()> {
        let (keys, nulls) = (key_rows(values)?, values.logical_nulls());
        for (row, key) in keys.iter().enumerate() {
            if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                continue;
            }
            if let Some((_, total)) = self.counts.get_mut(key.data()) {
                *total = (*total + count(row)).min(self.count_max);
                continue;
            }
            // A slice of a batch would keep all of it in memory.
            let mut value = ScalarValue::try_from_array(values, row)?;
            value.compact();
            self.counts.insert(key.data().into(), (value, count(row).min(self.count_max)));
        }
        Ok(())
    }
}

impl Accumulator for FrequencyAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(&values[0], |_| 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let (values, counts) = (states[0].as_list::<i32>(), states[1].as_list::<i32>());
        for row in 0..values.len() {
            let counts = counts.value(row);
            let counts = counts.as_primitive::<UInt64Type>();
            self.add(&values.value(row), |at| counts.value(at))?;
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let (values, counts): (Vec<_>, Vec<_>) =
            self.counts.values().map(|(value, count)| (value.clone(), (*count).into())).unzip();
        Ok(vec![
            ScalarValue::List(ScalarValue::new_list_nullable(&values, &self.data_type)),
            ScalarValue::List(ScalarValue::new_list_nullable(&counts, &DataType::UInt64)),
        ])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        match self.statistic {
            Statistic::Mode => self.most_frequent(),
            Statistic::Histogram => self.all(),
            Statistic::Entropy => {
                Ok(entropy_of(self.counts.values().map(|(_, count)| *count)).into())
            }
        }
    }

    fn size(&self) -> usize {
        let entries = self.counts.iter().map(|(key, (value, _))| key.len() + value.size());
        size_of::<Self>()
            + entries.sum::<usize>()
            + self.counts.len() * size_of::<(Box<[u8]>, u64)>()
    }
}

impl FrequencyAccumulator {
    fn most_frequent(&self) -> Result<ScalarValue> {
        // Of equal maxima this takes the last, which is the smallest value.
        match self.counts.values().rev().max_by_key(|(_, count)| *count) {
            Some((value, _)) => Ok(value.clone()),
            None => ScalarValue::try_from(&self.data_type),
        }
    }

    fn all(&self) -> Result<ScalarValue> {
        let sorted: Vec<_> = self.counts.values().collect();
        let counts: Int64Array =
            sorted.iter().map(|(_, count)| i64::try_from(*count).unwrap_or(i64::MAX)).collect();
        let fields = entries(&self.data_type);
        let field = Field::new("entries", DataType::Struct(fields.clone()), false);
        if sorted.is_empty() {
            return ScalarValue::try_from(DataType::Map(Arc::new(field), false));
        }
        let values = ScalarValue::iter_to_array(sorted.iter().map(|(value, _)| value.clone()))?;
        let pairs = StructArray::try_new(fields, vec![values, Arc::new(counts)], None)?;
        let offsets = OffsetBuffer::from_lengths([sorted.len()]);
        let map = MapArray::try_new(Arc::new(field), offsets, pairs, None, false)?;
        Ok(ScalarValue::Map(Arc::new(map)))
    }
}
