//! `setseed`, and the `random` that follows it. They belong to a session, so a plan that calls them
//! runs locally.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{AsArray, Float64Array};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode};
use swath_functions::draw_random;

use super::session_catalog::SessionCatalog;

pub(crate) const SETSEED: &str = "setseed";

/// The seed, and how many numbers have been drawn since it was set.
#[derive(Debug)]
pub(super) struct RandomSequence(Mutex<(i64, i64)>);

impl SessionCatalog {
    /// Makes `setseed` available, and lets `random` draw from the sequence that it starts.
    pub(crate) fn bind_setseed(&self) {
        self.random_sequence.get_or_init(|| {
            let sequence = Arc::new(RandomSequence(Mutex::new((rand::random(), 0))));
            let number = Signature::exact(vec![DataType::Float64], Volatility::Volatile);
            let nullary = Signature::nullary(Volatility::Volatile);
            for (name, signature) in
                [(SETSEED, number), ("random", nullary.clone()), ("rand", nullary)]
            {
                let function = SeededRandom { name, signature, sequence: Arc::clone(&sequence) };
                self.context().register_udf(ScalarUDF::new_from_impl(function));
            }
            sequence
        });
    }
}

#[derive(Debug)]
pub(crate) struct SeededRandom {
    name: &'static str,
    signature: Signature,
    sequence: Arc<RandomSequence>,
}

impl PartialEq for SeededRandom {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && Arc::ptr_eq(&self.sequence, &other.sequence)
    }
}

impl Eq for SeededRandom {}

impl Hash for SeededRandom {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for SeededRandom {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (seed, drawn_count) = &mut *self.sequence.0.lock();
        let Some(seeds) = args.args.first() else {
            let numbers = *drawn_count..*drawn_count + args.number_rows as i64;
            *drawn_count = numbers.end;
            let values = Float64Array::from_iter_values(numbers.map(|it| draw_random(*seed, it)));
            return Ok(ColumnarValue::Array(Arc::new(values)));
        };
        for value in
            seeds.to_array(args.number_rows)?.as_primitive::<Float64Type>().iter().flatten()
        {
            if !(-1.0..=1.0).contains(&value) {
                return Err(Error::data(format!("the seed must be from -1 to 1, got {value}"))
                    .with_code(ErrorCode::InvalidParameterValue)
                    .hint("for example: SELECT setseed(0.42)")
                    .into());
            }
            (*seed, *drawn_count) = (value.to_bits().cast_signed(), 0);
        }
        Ok(ColumnarValue::Scalar(ScalarValue::Float64(None)))
    }
}
