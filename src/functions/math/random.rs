//! Random numbers: `seeded_random(seed, n)` is the n-th number of the sequence for a seed, and
//! `random()` starts a sequence with a new seed for each batch.
//!
//! DataFusion's `random()` uses a cryptographic generator, which is several times slower.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::array_udf;

/// `random()`: a DOUBLE from 0 to below 1.
pub(crate) fn random() -> ScalarUDF {
    let signature = Signature::nullary(Volatility::Volatile);
    ScalarUDF::new_from_impl(Random { signature, aliases: ["rand".to_string()] })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Random {
    signature: Signature,
    aliases: [String; 1],
}

impl ScalarUDFImpl for Random {
    fn name(&self) -> &'static str {
        "random"
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        // Each `RandomState` has keys of its own, which derive from the system's entropy.
        let seed = RandomState::new().hash_one(0) as i64;
        let values: Vec<f64> = (0..args.number_rows as i64).map(|row| draw(seed, row)).collect();
        Ok(ColumnarValue::Array(Arc::new(Float64Array::from(values))))
    }
}

/// `seeded_random`: two BIGINT to a DOUBLE from 0 to below 1.
pub(crate) fn seeded_random() -> ScalarUDF {
    array_udf(
        "seeded_random",
        vec![DataType::Int64, DataType::Int64],
        DataType::Float64,
        |columns| {
            let [seeds, numbers] = [0, 1].map(|idx| columns[idx].as_primitive::<Int64Type>());
            let drawn: Float64Array = binary(seeds, numbers, draw)?;
            Ok(Arc::new(drawn) as ArrayRef)
        },
    )
}

/// SplitMix64 (Steele, Lea and Flood, "Fast Splittable Pseudorandom Number Generators", 2014). Its
/// states are multiples of one number, so each can be computed without the earlier ones.
pub fn draw(seed: i64, number: i64) -> f64 {
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = |state: u64| {
        let state = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let state = (state ^ (state >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        state ^ (state >> 31)
    };
    // Consecutive seeds must start unrelated sequences.
    let begin = mixed((seed as u64).wrapping_add(STEP));
    let drawn = mixed(begin.wrapping_add((number as u64).wrapping_mul(STEP)));
    (drawn >> 11) as f64 / (1_u64 << f64::MANTISSA_DIGITS) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_are_spread_evenly() {
        for seed in [0, 1, -7] {
            let draws: Vec<f64> = (0..10_000).map(|number| draw(seed, number)).collect();
            let below = |limit| draws.iter().filter(|draw| **draw < limit).count();
            assert!(draws.iter().all(|draw| (0.0..1.0).contains(draw)));
            assert!((900..1100).contains(&below(0.1)), "{}", below(0.1));
            assert!((4800..5200).contains(&below(0.5)), "{}", below(0.5));
        }
        assert_ne!(draw(1, 0), draw(0, 1));
    }
}
