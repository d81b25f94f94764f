//! Frequency aggregates: `mode` returns the most frequent value (the smallest one in a tie),
//! `histogram` returns every value with its count, and `entropy` the Shannon entropy of the counts.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};

use super::compensated_sum::Sum;
use super::grouped::one_group;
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
        let states = [args.expr_fields[0].data_type().clone(), DataType::UInt64];
        let states = states.map(|item| DataType::new_list(item, true));
        one_group::wrap_for_windows(self.create_groups_accumulator(args)?, &states)
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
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
