//! Text bar charts: `bar` draws a value with Unicode block characters.

use std::sync::Arc;

use datafusion::arrow::array::{Array, StringViewArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_float64_array;
use datafusion::logical_expr::ScalarUDF;

use super::TEXT;
use crate::array_udf;

/// `bar(x, low, high, width)`: a bar whose length shows the position of x between low and high.
pub(super) fn bar() -> ScalarUDF {
    /// Partial blocks, in eighths of a character.
    const PARTS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    /// Wider bars would be unreadable.
    const WIDTH_MAX: f64 = 1_000.0;
    let bar_of = |value: f64, low: f64, high: f64, width: f64| {
        let width = if width.is_nan() { 0.0 } else { width.clamp(0.0, WIDTH_MAX) };
        // Rounding must not shorten a full bar.
        let filled =
            if value == high && high != low { width } else { width * (value - low) / (high - low) };
        let eighths = (filled.clamp(0.0, width) * 8.0) as usize;
        let (whole, part) = (eighths / 8, PARTS[eighths % 8]);
        let len = whole + usize::from(!part.is_empty());
        format!("{}{part}{}", "█".repeat(whole), " ".repeat((width as usize).saturating_sub(len)))
    };
    array_udf("bar", vec![DataType::Float64; 4], TEXT, move |arrays| {
        let numbers = arrays.iter().map(|array| as_float64_array(array));
        let numbers: Vec<_> = numbers.collect::<Result<_>>()?;
        let bars = (0..numbers[0].len()).map(|row| {
            let [value, low, high, width] =
                [0, 1, 2, 3].map(|at| numbers[at].is_valid(row).then(|| numbers[at].value(row)));
            Some(bar_of(value?, low?, high?, width?))
        });
        Ok(Arc::new(bars.collect::<StringViewArray>()))
    })
}
