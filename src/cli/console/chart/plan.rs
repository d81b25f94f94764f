//! Chart planning: chooses the chart type, the axes, and the columns that split rows into series.

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use swath_common::error::{Error, ErrorCode, Result};

use super::axis::bounds;
use super::columns::{Groups, Role, numbers, role};
use super::{Kind, Request, SERIES_MAX};

/// Which columns are drawn, and how.
pub(super) struct Plan {
    pub(super) kind: Kind,
    pub(super) x: Option<usize>,
    /// Never empty.
    pub(super) ys: Vec<usize>,
    /// The columns whose values name the series, in a long-format result.
    pub(super) by: Vec<usize>,
    /// Whether the user chose the y columns, and so expects no others.
    pub(super) has_named_ys: bool,
}

impl Plan {
    /// Completes a request.
    ///
    /// # Errors
    /// When it names a column that does not exist, or the columns do not suit the chart.
    pub(super) fn infer(rows: &RecordBatch, request: &Request) -> Result<Self> {
        let roles: Vec<Role> =
            rows.schema_ref().fields().iter().map(|field| role(field.data_type())).collect();
        let mut plan = Plan::resolve(rows, &roles, request)?;
        if plan.x.is_none() && request.kind != Some(Kind::Histogram) {
            plan.x = plan.infer_x(rows, &roles, request.kind)?;
        }
        let x_role = plan.x.map(|x| roles[x]);
        let is_bar = request.kind.map_or(x_role == Some(Role::Label), |kind| kind == Kind::Bar);
        if plan.by.is_empty() {
            plan.by = plan.infer_series(rows, &roles, is_bar)?;
        }
        if plan.ys.is_empty() {
            plan.ys = plan.infer_ys(rows, &roles, is_bar);
        }
        // One column alone is a distribution.
        if x_role == Some(Role::Number) && plan.ys.is_empty() {
            plan.ys.extend(plan.x.take());
        }
        if plan.ys.is_empty() {
            return Err(Error::usage("cannot plot the result: it has no numeric column")
                .with_code(ErrorCode::DatatypeMismatch)
                .hint("example: SELECT region, count(*) FROM ... GROUP BY region"));
        }
        plan.kind = match request.kind {
            Some(kind) => kind,
            None => plan.infer_kind(rows, &roles)?,
        };
        let has_axis = plan.x.is_some_and(|x| roles[x] != Role::Label);
        if matches!(plan.kind, Kind::Line | Kind::Scatter) && !has_axis {
            return Err(Error::usage(format!(
                "a {} chart requires a numeric, date or timestamp column on the x axis",
                plan.kind.name()
            ))
            .with_code(ErrorCode::DatatypeMismatch)
            .hint("name the columns, for example: .chart line day amount"));
        }
        Ok(plan)
    }

    /// Looks up the columns that the request names.
    fn resolve(rows: &RecordBatch, roles: &[Role], request: &Request) -> Result<Self> {
        let names: Vec<&str> =
            rows.schema_ref().fields().iter().map(|field| field.name().as_str()).collect();
        let find = |word: &String| {
            names.iter().position(|name| name.eq_ignore_ascii_case(word)).ok_or_else(|| {
                Error::usage(format!("column `{word}` does not exist in the result"))
                    .with_code(ErrorCode::UndefinedColumn)
                    .hint(format!("available columns: {}", names.join(", ")))
            })
        };
        let is_keyword = |word: &String| word.eq_ignore_ascii_case("by") && find(word).is_err();
        let mut parts = request.words.splitn(2, is_keyword);
        let mut next_part =
            || parts.next().unwrap_or_default().iter().map(find).collect::<Result<Vec<_>>>();
        let (mut axes, by) = (next_part()?, next_part()?);
        let has_x = request.kind != Some(Kind::Histogram) && !axes.is_empty();
        let x = has_x.then(|| axes.remove(0));
        if let Some(wrong) = axes.iter().find(|idx| roles[**idx] != Role::Number) {
            let wrong = names[*wrong];
            return Err(Error::usage(format!(
                "cannot plot column `{wrong}` on the y axis: it is not numeric"
            ))
            .with_code(ErrorCode::DatatypeMismatch)
            .hint(format!("to use it as the category axis: .chart {wrong}"))
            .hint(format!("for one series per value: .chart by {wrong}")));
        }
        Ok(Plan { kind: Kind::Bar, x, has_named_ys: !axes.is_empty(), ys: axes, by })
    }

    /// The columns that have no use yet.
    pub(super) fn unused(&self, rows: &RecordBatch) -> Vec<usize> {
        let is_used =
            |idx: &usize| self.x == Some(*idx) || self.ys.contains(idx) || self.by.contains(idx);
        (0..rows.num_columns()).filter(|idx| !is_used(idx)).collect()
    }

    fn unused_as(&self, rows: &RecordBatch, roles: &[Role], wanted: Role) -> Vec<usize> {
        self.unused(rows).into_iter().filter(|idx| roles[*idx] == wanted).collect()
    }

    fn infer_x(
        &self,
        rows: &RecordBatch,
        roles: &[Role],
        kind: Option<Kind>,
    ) -> Result<Option<usize>> {
        let first = |wanted: Role| self.unused_as(rows, roles, wanted).first().copied();
        let (time, label) = (first(Role::Time), first(Role::Label));
        let has_two_numbers = self.unused_as(rows, roles, Role::Number).len() > 1;
        let number = first(Role::Number).filter(|_| has_two_numbers);
        Ok(match (kind, label) {
            (Some(Kind::Bar), _) => label.or(time).or(number),
            // In `week, region, value`, the label repeats and names the series.
            (None, Some(label)) if number != Some(0) || Groups::by(rows, &[label])?.is_unique() => {
                time.or(Some(label))
            }
            _ => time.or(number).or(label),
        })
    }

    /// Finds the columns that name series: categories that distinguish rows with the same x.
    fn infer_series(&self, rows: &RecordBatch, roles: &[Role], is_bar: bool) -> Result<Vec<usize>> {
        let Some(x) = self.x else { return Ok(Vec::new()) };
        let row_count = rows.num_rows();
        let mut keys = Groups::by(rows, &[x])?;
        if keys.is_unique() && (is_bar || self.has_named_ys) {
            return Ok(Vec::new());
        }
        // An integer can be a category, such as a year, if a measure follows it.
        let numbers = self.unused_as(rows, roles, Role::Number);
        let measure = self.ys.first().or(numbers.last()).copied().unwrap_or(0);
        let is_code = |idx: &usize| {
            *idx < measure && rows.column(*idx).data_type().is_integer() && is_grid(&keys)
        };
        let mut candidates = self.unused_as(rows, roles, Role::Label);
        candidates.extend(self.unused_as(rows, roles, Role::Time));
        candidates.extend(numbers.iter().copied().filter(is_code));
        let (mut by, mut fallback) = (Vec::new(), None);
        for idx in candidates {
            let groups = Groups::by(rows, &[idx])?;
            let (is_few, repeats) = (groups.count() <= SERIES_MAX, groups.count() * 2 <= row_count);
            if groups.count() == 1 || groups.is_unique() || !(is_few || repeats) {
                continue;
            }
            if is_few && repeats && roles[idx] == Role::Label {
                fallback = fallback.or(Some(idx));
            }
            let finer = keys.and(&groups);
            if finer.count() > keys.count() {
                by.push(idx);
                keys = finer;
            }
        }
        let is_key = keys.is_unique() && !by.is_empty();
        if is_bar {
            // Otherwise each bar gets a longer label instead of a color.
            let has_colors = is_key && Groups::by(rows, &by)?.count() <= SERIES_MAX;
            return Ok(if has_colors { by } else { Vec::new() });
        }
        let is_table = is_key && (fallback.is_none() || is_grid(&Groups::by(rows, &[x])?));
        Ok(if is_table { by } else { fallback.into_iter().collect() })
    }

    fn infer_ys(&self, rows: &RecordBatch, roles: &[Role], is_bar: bool) -> Vec<usize> {
        let mut numbers = self.unused_as(rows, roles, Role::Number);
        if !is_bar && self.by.is_empty() {
            numbers.truncate(SERIES_MAX);
            return numbers;
        }
        // Next to a label, integers are often part of the label: years, months.
        let fractional = numbers.iter().find(|idx| !rows.column(**idx).data_type().is_integer());
        fractional.or(numbers.first()).copied().into_iter().collect()
    }

    fn infer_kind(&self, rows: &RecordBatch, roles: &[Role]) -> Result<Kind> {
        let Some(x) = self.x else {
            return Ok(if rows.num_rows() == 1 { Kind::Bar } else { Kind::Histogram });
        };
        Ok(match roles[x] {
            Role::Label => Kind::Bar,
            Role::Time => Kind::Line,
            Role::Number => {
                let (xs, series) = (Groups::by(rows, &[x])?, Groups::by(rows, &self.by)?);
                let is_table =
                    (is_grid(&xs) || is_dense(rows.column(x), &xs)?) && xs.and(&series).is_unique();
                if is_table || is_rising(rows.column(x), &series)? {
                    Kind::Line
                } else {
                    Kind::Scatter
                }
            }
        })
    }
}

/// Whether values of x repeat as in a long-format table, and not only by chance.
fn is_grid(xs: &Groups) -> bool {
    xs.count() * 3 <= xs.of_row.len() * 2
}

/// Whether the values are integers that fill most of their range, as months and years do.
fn is_dense(column: &ArrayRef, xs: &Groups) -> Result<bool> {
    let (low, high) = bounds(numbers(column)?.iter().flatten().copied());
    Ok(column.data_type().is_integer() && high - low < 1.5 * xs.count() as f64)
}

/// Whether the values increase within each series.
fn is_rising(column: &ArrayRef, series: &Groups) -> Result<bool> {
    let mut last = vec![f64::NEG_INFINITY; series.count()];
    Ok(numbers(column)?.into_iter().zip(&series.of_row).all(|(value, group)| {
        value.is_some_and(|value| std::mem::replace(&mut last[*group], value) < value)
    }))
}
