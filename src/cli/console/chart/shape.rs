//! Chart data: turns the rows and a plan into bars or points, with a title, legend and caption.

use datafusion::arrow::array::RecordBatch;
use swath_common::error::{Error, Result};
use swath_common::units::{format_count, format_counted};

use super::axis::{round_step, show};
use super::columns::{Groups, Role, names, numbers, role, row_label};
use super::plan::Plan;
use super::{BarGroup, Chart, Kind, Points, SERIES_MAX, Shape};

/// More bars than this are not readable.
const BARS_MAX: usize = 40;
const BINS_MAX: usize = 24;

/// The values of one y column in one group of rows.
struct Series {
    /// The index in [`Plan::ys`].
    y: usize,
    group: usize,
    /// The rows that have a value, with that value.
    values: Vec<(usize, f64)>,
}

pub(super) fn build_chart(plan: &Plan, rows: &RecordBatch) -> Result<Chart> {
    let mut omitted = Vec::new();
    let mut unplotted = if plan.has_named_ys { Vec::new() } else { plan.unused(rows) };
    let (title, legend, shape) = if plan.kind == Kind::Histogram {
        unplotted.extend(plan.ys[1..].iter().chain(&plan.by).chain(&plan.x));
        let shape = histogram(&numbers(rows.column(plan.ys[0]))?, &mut omitted)?;
        (format!("rows by {}", names(rows, &plan.ys[..1])), Vec::new(), shape)
    } else {
        let groups = Groups::by(rows, &plan.by)?;
        let xs = match plan.x {
            Some(x) if plan.kind != Kind::Bar => Some(numbers(rows.column(x))?),
            _ => None,
        };
        let series = split_series(plan, rows, &groups, xs.as_deref(), &mut omitted)?;
        let shape = match xs {
            Some(xs) => points(plan, rows, &xs, &series, &mut omitted),
            None => {
                let labels = label_columns(plan, rows, &groups)?;
                unplotted.retain(|idx| !labels.contains(idx));
                bars(rows, &labels, &groups, &series, &mut omitted)?
            }
        };
        let legend = series.iter().map(|series| series_name(plan, rows, &groups, series));
        (title(plan, rows), legend.collect::<Result<_>>()?, shape)
    };
    if !unplotted.is_empty() {
        omitted.push(format!("not plotted: {}", names(rows, &unplotted)));
    }
    let caption = (!omitted.is_empty()).then(|| omitted.join("; "));
    Ok(Chart { title, caption, legend, shape })
}

fn title(plan: &Plan, rows: &RecordBatch) -> String {
    let keys = [plan.x.as_slice(), &plan.by[..]].into_iter().filter(|keys| !keys.is_empty());
    let keys: Vec<String> = keys.map(|keys| names(rows, keys)).collect();
    let ys = names(rows, &plan.ys);
    if keys.is_empty() { ys } else { format!("{ys} by {}", keys.join(" and ")) }
}

fn series_name(
    plan: &Plan,
    rows: &RecordBatch,
    groups: &Groups,
    series: &Series,
) -> Result<String> {
    let y = names(rows, &[plan.ys[series.y]]);
    let group = row_label(rows, &plan.by, groups.first_rows[series.group])?;
    Ok(match (plan.by.len(), plan.ys.len()) {
        (0, _) => y,
        (_, 1) => group,
        _ => format!("{group} {y}"),
    })
}

/// Makes a series of each group and y column, and keeps the largest if there are too many.
fn split_series(
    plan: &Plan,
    rows: &RecordBatch,
    groups: &Groups,
    xs: Option<&[Option<f64>]>,
    omitted: &mut Vec<String>,
) -> Result<Vec<Series>> {
    let (mut all, mut null_count) = (Vec::new(), 0);
    for (y, column) in plan.ys.iter().enumerate() {
        let first = all.len();
        all.extend((0..groups.count()).map(|group| Series { y, group, values: Vec::new() }));
        for (row, value) in numbers(rows.column(*column))?.into_iter().enumerate() {
            match value.filter(|_| xs.is_none_or(|xs| xs[row].is_some())) {
                Some(value) => all[first + groups.of_row[row]].values.push((row, value)),
                None => null_count += 1,
            }
        }
    }
    note_nulls(null_count, omitted);
    all.retain(|series| !series.values.is_empty());
    if all.is_empty() {
        return Err(all_null());
    }
    if all.len() > SERIES_MAX {
        let total = format_count(all.len() as u64);
        omitted.push(format!("only the {SERIES_MAX} largest of {total} series are shown"));
        let size =
            |series: &Series| series.values.iter().map(|(_, value)| value.abs()).sum::<f64>();
        // The bits of non-negative floats sort as their values do.
        all.sort_by_cached_key(|series| std::cmp::Reverse(size(series).to_bits()));
        all.truncate(SERIES_MAX);
    }
    all.sort_by_key(|series| (series.group, series.y));
    Ok(all)
}

/// The columns that label the bars: x, and if that is ambiguous, all that come before the value.
fn label_columns(plan: &Plan, rows: &RecordBatch, groups: &Groups) -> Result<Vec<usize>> {
    let mut columns: Vec<usize> = plan.x.into_iter().collect();
    if !Groups::by(rows, &columns)?.and(groups).is_unique() {
        columns.extend(plan.unused(rows).into_iter().filter(|idx| *idx < plan.ys[0]));
    }
    Ok(columns)
}

fn bars(
    rows: &RecordBatch,
    label_columns: &[usize],
    groups: &Groups,
    series: &[Series],
    omitted: &mut Vec<String>,
) -> Result<Shape> {
    let labels = Groups::by(rows, label_columns)?;
    // Rows with the same label form a group of bars, which is placed at the first of them.
    let place = |row: usize| match groups.count() {
        1 => row,
        _ => labels.first_rows[labels.of_row[row]],
    };
    let mut all = Vec::new();
    for (idx, series) in series.iter().enumerate() {
        all.extend(series.values.iter().map(|(row, value)| (place(*row), idx, *value)));
    }
    all.sort_by_key(|(row, ..)| *row);
    if let [label] = label_columns[..]
        && role(rows.column(label).data_type()) != Role::Label
        && !is_ranking(&all)
    {
        // Numbers and dates form an axis, whatever the order in which their groups arrived.
        let xs = numbers(rows.column(label))?;
        let x = |row: usize| xs[row].unwrap_or(f64::INFINITY);
        if !all.is_sorted_by(|a, b| x(a.0) >= x(b.0)) {
            all.sort_by(|a, b| x(a.0).total_cmp(&x(b.0)));
        }
    }
    let (mut shown, mut shown_count) = (Vec::new(), 0);
    for group in all.chunk_by(|a, b| a.0 == b.0) {
        if shown_count > 0 && shown_count + group.len() > BARS_MAX {
            break;
        }
        let bars: Vec<_> = group.iter().take(BARS_MAX).map(|bar| (bar.1, bar.2)).collect();
        shown_count += bars.len();
        shown.push(BarGroup { label: row_label(rows, label_columns, group[0].0)?, bars });
    }
    if shown_count < all.len() {
        let count = format_counted((all.len() - shown_count) as u64, "bar");
        omitted.push(format!("{count} not shown"));
    }
    Ok(Shape::Bars(shown))
}

/// Whether the bars are ordered by their values, as after `ORDER BY total DESC`.
fn is_ranking(bars: &[(usize, usize, f64)]) -> bool {
    let values = || bars.iter().map(|(_, _, value)| *value);
    // Equal values are in order by chance.
    values().is_sorted() != values().rev().is_sorted()
}

fn points(
    plan: &Plan,
    rows: &RecordBatch,
    xs: &[Option<f64>],
    series: &[Series],
    omitted: &mut Vec<String>,
) -> Shape {
    let x = plan.x.unwrap_or_default();
    let (x_name, is_joined) = (names(rows, &[x]), plan.kind == Kind::Line);
    let to_points = |series: &Series| -> Vec<(f64, f64)> {
        series.values.iter().filter_map(|(row, y)| Some((xs[*row]?, *y))).collect()
    };
    let mut series: Vec<_> = series.iter().map(to_points).collect();
    if is_joined {
        series.iter_mut().for_each(|points| points.sort_by(|a, b| a.0.total_cmp(&b.0)));
        if series.iter().any(|points| points.windows(2).any(|pair| pair[0].0 == pair[1].0)) {
            omitted.push(format!("a line has several values per {x_name}; use GROUP BY"));
        }
    }
    let is_time = role(rows.column(x).data_type()) == Role::Time;
    Shape::Points(Points { x_name, is_time, is_joined, series })
}

/// Ranges of equal width, with round ends, and how many values lie in each.
fn histogram(values: &[Option<f64>], omitted: &mut Vec<String>) -> Result<Shape> {
    let found: Vec<f64> = values.iter().flatten().copied().collect();
    note_nulls(values.len() - found.len(), omitted);
    let low = found.iter().copied().fold(f64::INFINITY, f64::min);
    let high = found.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    if found.is_empty() {
        return Err(all_null());
    }
    // Sturges' rule, with ends that people can read.
    let wanted = (found.len() as f64).log2().ceil() + 1.0;
    let step = round_step((high - low) / wanted.clamp(1.0, BINS_MAX as f64));
    let first = (low / step).floor();
    let bin_count = ((high / step).floor() - first) as usize + 1;
    let mut counts = vec![0_u64; bin_count];
    for value in &found {
        let bin = ((value / step).floor() - first) as usize;
        counts[bin.min(bin_count - 1)] += 1;
    }
    let bars = counts.iter().enumerate().map(|(bin, count)| {
        let from = (first + bin as f64) * step;
        BarGroup { label: format!("{} ..", show(from)), bars: vec![(0, *count as f64)] }
    });
    Ok(Shape::Bars(bars.collect()))
}

fn note_nulls(count: usize, omitted: &mut Vec<String>) {
    if count > 0 {
        let points = format_counted(count as u64, "point");
        omitted.push(format!("skipped {points} with NULL or non-finite values"));
    }
}

fn all_null() -> Error {
    Error::usage("cannot plot the result: all values are NULL")
}
