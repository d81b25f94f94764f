//! A few constant strings, of which a kernel picks one for each row. The result has dictionary codes,
//! so that grouping by it hashes no string.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, UInt32Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::DataType;
use swath_common::values::dictionary_codes::Codes;

pub(super) struct Labels {
    /// As string views.
    dictionary: ArrayRef,
    /// With the type of the result.
    values: ArrayRef,
}

impl Labels {
    /// `None` unless `result` is a string type.
    pub(super) fn new(views: ArrayRef, result: &DataType) -> Option<Self> {
        let values = result.is_string().then(|| cast(&views, result))?.ok()?;
        Some(Labels { dictionary: views, values })
    }

    /// The labels at these positions.
    pub(super) fn take(&self, positions: Vec<u32>) -> Option<ArrayRef> {
        let positions = UInt32Array::from(positions);
        let taken = take(&self.values, &positions, None).ok()?;
        let codes =
            Codes { dictionary: Arc::clone(&self.dictionary), rows: positions.into_parts().1 };
        Some(match taken.as_string_opt::<i32>() {
            Some(strings) => Arc::new(codes.attach_to_utf8(strings)),
            None => codes.attach(taken),
        })
    }
}
