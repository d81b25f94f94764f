//! Charts: infers the axes and chart type from the columns of a result, and renders it in the
//! terminal or as an image.
//!
//! ```text
//! rows -> plan (chart type, axes, series) -> shape -> terminal | SVG, PNG, HTML
//! ```
//!
//! Invariant: the caption accounts for everything that is not plotted (NULLs, excess bars and
//! series, columns).

mod axis;
mod columns;
mod font;
mod image;
mod plan;
mod shape;
mod terminal;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
pub(crate) use image::ImageFormat;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::format_count;
use swath_output::OutputFile;

use self::plan::Plan;

/// The number of colors in a palette, which color-blind readers can tell apart.
const SERIES_MAX: usize = 8;
/// More points than this must be aggregated first.
/// Limit (Command line): Rows of a chart
const POINTS_MAX: usize = 2_000_000;

/// How rows are drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// One bar for each row, as long as its value.
    Bar,
    /// Points joined in the order of x.
    Line,
    /// Points.
    Scatter,
    /// How often the values of one column lie in ranges of equal width.
    Histogram,
}

impl Kind {
    const ALL: [(&'static str, Kind); 4] = [
        ("bar", Kind::Bar),
        ("line", Kind::Line),
        ("scatter", Kind::Scatter),
        ("histogram", Kind::Histogram),
    ];

    fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, kind)| *kind == self).map_or("", |(name, _)| name)
    }
}

/// What to draw; the rest is inferred.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Request {
    kind: Option<Kind>,
    /// `[x] [y...] [by series...]`. Whether `by` is a column depends on the result.
    words: Vec<String>,
}

impl Request {
    /// Parses `[bar|line|scatter|histogram] [x] [y...] [by series...]`. Names can be quoted.
    pub(crate) fn parse(text: &str) -> Self {
        let mut is_quoted = false;
        let is_separator = |c: char| {
            is_quoted ^= c == '"';
            !is_quoted && (c.is_whitespace() || c == ',')
        };
        let mut words = text.split(is_separator).filter(|word| !word.is_empty()).peekable();
        let kind = words
            .peek()
            .and_then(|word| Kind::ALL.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)))
            .map(|(_, kind)| *kind);
        let names = words.skip(usize::from(kind.is_some()));
        Request { kind, words: names.map(|word| word.trim_matches('"').to_string()).collect() }
    }
}

/// A chart, ready to be drawn.
#[derive(Debug)]
pub(crate) struct Chart {
    title: String,
    /// What is not plotted.
    caption: Option<String>,
    /// The name of each series.
    legend: Vec<String>,
    shape: Shape,
}

#[derive(Debug)]
enum Shape {
    Bars(Vec<BarGroup>),
    Points(Points),
}

/// The bars with one label.
#[derive(Debug)]
struct BarGroup {
    label: String,
    /// The index of the series and the value of each bar; never empty.
    bars: Vec<(usize, f64)>,
}

#[derive(Debug)]
struct Points {
    x_name: String,
    is_time: bool,
    is_joined: bool,
    series: Vec<Vec<(f64, f64)>>,
}

impl Points {
    fn all(&self) -> impl Iterator<Item = &(f64, f64)> + Clone {
        self.series.iter().flatten()
    }
}

impl Chart {
    /// The chart of a result.
    ///
    /// # Errors
    /// When the result has nothing to draw, or a requested column does not exist.
    pub(crate) fn from_result(
        schema: &SchemaRef,
        batches: &[RecordBatch],
        request: &Request,
    ) -> Result<Self> {
        let row_count: usize = batches.iter().map(RecordBatch::num_rows).sum();
        if row_count == 0 {
            return Err(Error::usage("cannot plot a result with no rows")
                .hint("run a query that returns rows first"));
        }
        if row_count > POINTS_MAX {
            return Err(Error::usage(format!(
                "cannot plot {} rows: the limit is {}",
                format_count(row_count as u64),
                format_count(POINTS_MAX as u64)
            ))
            .with_code(ErrorCode::LimitExceeded)
            .hint("aggregate them first: SELECT time_bucket(...), avg(...) ... GROUP BY ALL"));
        }
        let rows = concat_batches(schema, batches)
            .map_err(|error| Error::usage(format!("cannot plot the result: {error}")))?;
        shape::build_chart(&Plan::infer(&rows, request)?, &rows)
    }

    /// Writes an image to a file atomically. Returns a note if the image cannot show all text.
    ///
    /// # Errors
    /// When it cannot be drawn or written.
    pub(crate) fn write(&self, format: ImageFormat, file: OutputFile) -> Result<Option<String>> {
        file.publish_bytes(&image::draw(self, format)?)?;
        Ok(if format == ImageFormat::Png {
            font::missing_glyphs_note(self.strings())
        } else {
            None
        })
    }

    /// Lines of text for a terminal.
    pub(crate) fn text(&self, width: usize, height: usize, color: bool) -> String {
        terminal::draw(self, width, height, color)
    }

    /// The strings in the chart that come from the result.
    fn strings(&self) -> impl Iterator<Item = &String> {
        let groups = match &self.shape {
            Shape::Bars(groups) => &groups[..],
            Shape::Points(_) => &[],
        };
        let labels = groups.iter().map(|group| &group.label);
        std::iter::once(&self.title).chain(&self.legend).chain(labels).chain(&self.caption)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{ArrayRef, Date32Array, Int64Array, StringArray};

    use super::axis::{round_step, show};
    use super::*;

    fn chart(columns: Vec<(&str, ArrayRef)>, request: &str) -> Result<String> {
        let batch = RecordBatch::try_from_iter(columns).expect("columns of one length");
        let chart = Chart::from_result(&batch.schema(), &[batch], &Request::parse(request))?;
        Ok(chart.text(60, 12, false))
    }

    fn integers(values: impl IntoIterator<Item = i64>) -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(values))
    }

    fn strings(values: &[&str]) -> ArrayRef {
        Arc::new(StringArray::from_iter_values(values))
    }

    #[test]
    fn a_label_and_a_number_are_bars() {
        let numbers = Arc::new(Int64Array::from(vec![Some(2), Some(-1), None]));
        let text = chart(vec![("x", strings(&["a", "bc", "d"])), ("y", numbers)], "");
        insta::assert_snapshot!(text.expect("drawn"));
    }

    #[test]
    fn a_time_and_numbers_are_lines() {
        const START_OF_2024: i32 = 19_723;
        let days: ArrayRef =
            Arc::new(Date32Array::from_iter_values((0..10).map(|v| START_OF_2024 + v)));
        let (square, rest) = (integers((0..10).map(|v| v * v)), integers((0..10).map(|v| 40 - v)));
        let text = chart(vec![("day", days), ("square", square), ("rest", rest)], "");
        insta::assert_snapshot!(text.expect("drawn"));
    }

    #[test]
    fn one_column_is_a_distribution() {
        let text = chart(vec![("v", integers((1..=100).map(|v| v % 7)))], "");
        insta::assert_snapshot!(text.expect("drawn"));
    }

    #[test]
    fn results_that_cannot_be_drawn_are_errors() {
        for (column, request, expected) in [
            (strings(&["x"]), "", "no numeric column"),
            (integers([1]), "bar b", "available columns: a"),
            (integers([]), "", "no rows"),
        ] {
            let error = chart(vec![("a", column)], request).expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn numbers_and_steps_are_round() {
        assert_eq!(
            [0.0, 1234567.0, -0.5, 12.345678, 1e-9].map(show),
            ["0", "1,234,567", "-0.5", "12.3457", "1.000e-9"]
        );
        assert_eq!([0.3, 1.0, 11.0, 0.0].map(round_step), [0.5, 1.0, 20.0, 1.0]);
    }
}
