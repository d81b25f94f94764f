//! Cardinality estimation: row counts and selectivities from file footers, accurate enough to
//! choose between plans.
//!
//! The inputs are row counts and column min/max statistics. An integer or date column has at most
//! as many distinct values as lie between its minimum and maximum; a column with as many possible
//! values as rows may be a key. Predicates of unknown selectivity get the customary defaults
//! (Selinger et al., SIGMOD 1979). An estimate must never affect a result.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ColumnStatistics, ScalarValue, Statistics};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, FetchType, JoinType, LogicalPlan, Operator, Projection,
    SkipType, TableScan, Union,
};
use swath_common::values::canonical_nan;
use swath_plan::inspect::unaliased;

/// The selectivity of an equality with a value, if the column has no statistics.
const EQUALITY_SELECTIVITY: f64 = 0.1;
/// The selectivity of a range comparison.
const RANGE_SELECTIVITY: f64 = 1.0 / 3.0;
/// The selectivity of a pattern match.
const PATTERN_SELECTIVITY: f64 = 0.1;
/// The selectivity of any other condition.
const DEFAULT_SELECTIVITY: f64 = 0.3;
/// The selectivity of a condition on an aggregate.
const HAVING_SELECTIVITY: f64 = 0.1;

/// The statistics of a column.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Domain {
    /// An upper bound on the number of distinct values in the whole table.
    pub distinct_max: f64,
    /// The distinct values that are expected to pass the filters of the scan.
    pub distinct_filtered: f64,
    /// The minimum and maximum, on a scale that preserves order and distances.
    pub bounds: Option<(f64, f64)>,
}

/// The estimated output of a plan.
#[derive(Debug, Clone, Default)]
pub(crate) struct Estimate {
    /// The number of rows.
    pub row_count: f64,
    /// The number of rows before any filter, which `domains` refer to.
    pub unfiltered: f64,
    /// The columns that have statistics.
    pub domains: HashMap<Column, Domain>,
    /// The columns of a unique key.
    pub key: Option<Vec<Column>>,
}

impl Estimate {
    /// An upper bound on the distinct values of a column, before any filter.
    pub(crate) fn distinct_max(&self, column: &Column) -> f64 {
        let known = self.domains.get(column).map_or(self.unfiltered, |domain| domain.distinct_max);
        known.min(self.unfiltered).max(1.0)
    }

    /// The number of groups by these columns.
    pub(crate) fn group_count<'a>(&self, columns: impl IntoIterator<Item = &'a Column>) -> f64 {
        let distinct = |column| {
            let filtered = self.domains.get(column).map(|domain| domain.distinct_filtered);
            self.distinct_max(column).min(filtered.unwrap_or(f64::INFINITY))
        };
        columns.into_iter().map(distinct).product::<f64>().min(self.row_count).max(1.0)
    }

    /// Whether these columns may be a unique key.
    pub(crate) fn may_be_key(&self, columns: &[&Column]) -> bool {
        let known = self.key.as_ref();
        known.is_some_and(|key| key.iter().all(|column| columns.contains(&column)))
            || columns
                .iter()
                .map(|column| {
                    self.domains.get(column).map_or(f64::INFINITY, |domain| domain.distinct_max)
                })
                .product::<f64>()
                >= self.unfiltered
    }

    fn filtered(mut self, selectivity: f64) -> Self {
        self.row_count = (self.row_count * selectivity).max(1.0);
        self
    }
}

/// The estimate of a plan as the statistics of a table with its columns.
pub(crate) fn statistics(plan: &LogicalPlan) -> Option<Statistics> {
    let estimate = estimate(plan)?;
    let mut statistics = Statistics::new_unknown(plan.schema().as_arrow());
    statistics.num_rows = Precision::Inexact(estimate.row_count as usize);
    for (column, known) in plan.schema().columns().iter().zip(&mut statistics.column_statistics) {
        if let Some(domain) = estimate.domains.get(column) {
            known.distinct_count = Precision::Inexact(domain.distinct_max as usize);
        }
    }
    Some(statistics)
}

/// Estimates the output of a plan; `None` if a table has no statistics or a node is unsupported.
pub(crate) fn estimate(plan: &LogicalPlan) -> Option<Estimate> {
    match plan {
        LogicalPlan::TableScan(scan) => estimate_scan(scan),
        LogicalPlan::Filter(filter) => {
            // Filters that were pushed into a scan also stay above it, and must not count twice.
            let known = match filter.input.as_ref() {
                LogicalPlan::TableScan(scan) => scan.filters.as_slice(),
                _ => &[],
            };
            let input = estimate(&filter.input)?;
            let having = is_aggregate_output(&filter.input);
            let mut conditions = split_conjunction(&filter.predicate);
            conditions.retain(|condition| !known.contains(condition));
            let selectivity = match having {
                true => HAVING_SELECTIVITY.powi(conditions.len() as i32),
                false => conjunction_selectivity(conditions, &input),
            };
            Some(input.filtered(selectivity))
        }
        LogicalPlan::Projection(projection) => {
            Some(estimate_projection(projection, estimate(&projection.input)?))
        }
        LogicalPlan::SubqueryAlias(alias) => {
            let input = estimate(&alias.input)?;
            let name =
                |column: &Column| Column::new(Some(alias.alias.clone()), column.name.clone());
            Some(Estimate {
                domains: input
                    .domains
                    .iter()
                    .map(|(column, domain)| (name(column), *domain))
                    .collect(),
                key: input.key.as_ref().map(|key| key.iter().map(name).collect()),
                ..input
            })
        }
        LogicalPlan::Aggregate(aggregate) => estimate_aggregate(aggregate),
        LogicalPlan::Distinct(Distinct::All(input))
        | LogicalPlan::Sort(datafusion::logical_expr::Sort { input, .. }) => estimate(input),
        LogicalPlan::Window(window) => estimate(&window.input),
        LogicalPlan::Limit(limit) => {
            let mut input = estimate(&limit.input)?;
            if let (Ok(FetchType::Literal(Some(fetch))), Ok(SkipType::Literal(_))) =
                (limit.get_fetch_type(), limit.get_skip_type())
            {
                input.row_count = input.row_count.min(fetch as f64);
            }
            Some(input)
        }
        LogicalPlan::Join(join) => {
            let (left, right) = (estimate(&join.left)?, estimate(&join.right)?);
            let pairs: Vec<(&Column, &Column)> = join
                .on
                .iter()
                .filter_map(|(left, right)| Some((left.try_as_col()?, right.try_as_col()?)))
                .collect();
            let row_count = match join.join_type {
                JoinType::LeftSemi => left.row_count * match_fraction(&left, &right, &pairs),
                JoinType::LeftMark => left.row_count,
                JoinType::LeftAnti => left.row_count / 2.0,
                JoinType::RightSemi => {
                    let pairs: Vec<_> = pairs.iter().map(|(left, right)| (*right, *left)).collect();
                    right.row_count * match_fraction(&right, &left, &pairs)
                }
                JoinType::RightMark => right.row_count,
                JoinType::RightAnti => right.row_count / 2.0,
                // With computed keys, each row of the larger side is assumed to have one match.
                _ if pairs.is_empty() && !join.on.is_empty() => left.row_count.max(right.row_count),
                _ => join_row_count(&left, &right, &pairs),
            };
            let at_least = match join.join_type {
                JoinType::Left => left.row_count,
                JoinType::Right => right.row_count,
                JoinType::Full => left.row_count.max(right.row_count),
                _ => 1.0,
            };
            let unfiltered = left.unfiltered.max(right.unfiltered);
            let mut domains = left.domains;
            domains.extend(right.domains);
            Some(Estimate { row_count: row_count.max(at_least), unfiltered, domains, key: None })
        }
        LogicalPlan::EmptyRelation(_) => {
            Some(Estimate { row_count: 1.0, unfiltered: 1.0, ..Estimate::default() })
        }
        LogicalPlan::Values(values) => {
            let row_count = values.values.len() as f64;
            Some(Estimate { row_count, unfiltered: row_count, ..Estimate::default() })
        }
        LogicalPlan::Union(union) => estimate_union(union),
        _ => None,
    }
}

/// The number of rows of an inner equijoin on these columns.
///
/// It is the size of the cross product divided by the number of distinct keys. If one side has a
/// unique key, which is guessed, the other side is reduced by the selectivity of that side.
pub(crate) fn join_row_count(
    left: &Estimate,
    right: &Estimate,
    pairs: &[(&Column, &Column)],
) -> f64 {
    let all = left.row_count * right.row_count;
    if pairs.is_empty() {
        return all;
    }
    let (left_keys, right_keys): (Vec<&Column>, Vec<&Column>) = pairs.iter().copied().unzip();
    all / combinations(left, &left_keys, right, &right_keys)
}

/// The number of distinct join keys that two sides have in common, before any filter.
fn combinations(
    left: &Estimate,
    left_keys: &[&Column],
    right: &Estimate,
    right_keys: &[&Column],
) -> f64 {
    let count = |side: &Estimate, columns: &[&Column]| {
        columns
            .iter()
            .map(|column| side.distinct_max(column))
            .product::<f64>()
            .min(side.unfiltered)
            .max(1.0)
    };
    let (lefts, rights) = (count(left, left_keys), count(right, right_keys));
    let knows = |side: &Estimate, columns: &[&Column]| {
        columns.iter().any(|column| side.domains.contains_key(*column))
    };
    let is_unknown = !knows(left, left_keys) && !knows(right, right_keys);
    match (left.may_be_key(left_keys), right.may_be_key(right_keys)) {
        // A filter on a dimension, such as a calendar, usually selects rows that are referred to.
        (true, false) => rights.max(left.row_count).min(lefts),
        (false, true) => lefts.max(right.row_count).min(rights),
        // Of two sparse keys, or two without statistics, the smaller is the referenced one.
        (true, true) if left_keys.len() > 1 || is_unknown => lefts.min(rights),
        _ => lefts.max(rights),
    }
}

/// The fraction of the rows of `side` that have a match.
pub(crate) fn match_fraction(
    side: &Estimate,
    other: &Estimate,
    pairs: &[(&Column, &Column)],
) -> f64 {
    if pairs.is_empty() {
        return 1.0;
    }
    let (side_keys, other_keys): (Vec<&Column>, Vec<&Column>) = pairs.iter().copied().unzip();
    let other_distinct = other_keys
        .iter()
        .map(|column| other.distinct_max(column))
        .product::<f64>()
        .min(other.row_count);
    (other_distinct / combinations(side, &side_keys, other, &other_keys)).min(1.0)
}

fn is_aggregate_output(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Aggregate(_) => true,
        LogicalPlan::Projection(projection) => is_aggregate_output(&projection.input),
        LogicalPlan::SubqueryAlias(alias) => is_aggregate_output(&alias.input),
        _ => false,
    }
}

fn estimate_scan(scan: &TableScan) -> Option<Estimate> {
    let provider = source_as_provider(&scan.source).ok()?;
    let statistics = provider.statistics()?;
    let row_count = *statistics.num_rows.get_value()? as f64;
    let schema = provider.schema();
    let read = scan.projection.clone().unwrap_or_else(|| (0..schema.fields().len()).collect());
    let domains = read
        .into_iter()
        .filter_map(|idx| schema.fields().get(idx).zip(statistics.column_statistics.get(idx)))
        .filter_map(|(field, column)| {
            let name = Column::new(Some(scan.table_name.clone()), field.name().clone());
            Some((name, domain(field.data_type(), column, row_count)?))
        })
        .collect();
    let all = Estimate { row_count, unfiltered: row_count, domains, key: None };
    let selectivity = conjunction_selectivity(&scan.filters, &all);
    let mut filtered = all.clone().filtered(selectivity);
    for (column, domain) in filtered.domains.iter_mut().filter(|_| !scan.filters.is_empty()) {
        let column_filters =
            scan.filters.iter().filter(|filter| only_column(filter) == Some(column));
        let allowed =
            (domain.distinct_max * conjunction_selectivity(column_filters, &all)).max(1.0);
        // The expected number of distinct values among rows that are drawn at random.
        let drawn = -allowed * (-filtered.row_count / allowed).exp_m1();
        let is_key = domain.distinct_max >= row_count;
        domain.distinct_filtered = if is_key { filtered.row_count } else { drawn.max(1.0) };
    }
    Some(filtered)
}

/// The average size of a row of a plan.
pub(crate) fn row_bytes(plan: &LogicalPlan) -> f64 {
    const VIEW_BYTES: f64 = 16.0;
    let mut source = plan;
    while let [input] = source.inputs()[..] {
        source = input;
    }
    let table = match source {
        LogicalPlan::TableScan(scan) => source_as_provider(&scan.source).ok(),
        _ => None,
    };
    let known = table.and_then(|table| Some((table.schema(), table.statistics()?)));
    let stored_bytes = |name: &str| {
        let (schema, known) = known.as_ref()?;
        let total = known.column_statistics.get(schema.index_of(name).ok()?)?.byte_size;
        Some(total.get_value()?.checked_div(*known.num_rows.get_value()?)? as f64)
    };
    let widths =
        plan.schema().fields().iter().map(|field| match field.data_type().primitive_width() {
            Some(width) => width as f64,
            None => VIEW_BYTES + stored_bytes(field.name()).unwrap_or(0.0),
        });
    widths.sum()
}

/// The column of a condition that refers to exactly one.
fn only_column(condition: &Expr) -> Option<&Column> {
    let columns = condition.column_refs();
    columns.iter().next().copied().filter(|_| columns.len() == 1)
}

fn domain(data_type: &DataType, column: &ColumnStatistics, row_count: f64) -> Option<Domain> {
    let bound = |value: &Precision<ScalarValue>| scaled(value.get_value()?);
    let bounds = bound(&column.min_value).zip(bound(&column.max_value));
    let distinct = match (column.distinct_count, bounds) {
        (Precision::Exact(count) | Precision::Inexact(count), _) => Some(count as f64),
        (_, Some((low, high))) if is_discrete(data_type) => Some(high - low + 1.0),
        _ => None,
    };
    match (distinct, bounds) {
        (None, None) => None,
        _ => {
            let distinct_max = distinct.unwrap_or(row_count);
            Some(Domain { distinct_max, distinct_filtered: distinct_max, bounds })
        }
    }
}

/// Whether values between two bounds can be counted.
fn is_discrete(data_type: &DataType) -> bool {
    data_type.is_integer() || matches!(data_type, DataType::Date32 | DataType::Boolean)
}

/// A value on a scale that keeps order and distances.
fn scaled(value: &ScalarValue) -> Option<f64> {
    Some(match value {
        ScalarValue::Boolean(value) => f64::from(u8::from((*value)?)),
        ScalarValue::Decimal128(value, _, scale) => {
            (*value)? as f64 / 10f64.powi(i32::from(*scale))
        }
        ScalarValue::Date32(value) | ScalarValue::Int32(value) => f64::from((*value)?),
        ScalarValue::Int64(value)
        | ScalarValue::TimestampSecond(value, _)
        | ScalarValue::TimestampMillisecond(value, _)
        | ScalarValue::TimestampMicrosecond(value, _)
        | ScalarValue::TimestampNanosecond(value, _) => (*value)? as f64,
        value if value.data_type().is_integer() || value.data_type().is_floating() => {
            match value.cast_to(&DataType::Float64).ok()? {
                ScalarValue::Float64(value) => value?,
                _ => return None,
            }
        }
        _ => return None,
    })
}

fn estimate_projection(projection: &Projection, input: Estimate) -> Estimate {
    let pairs = || {
        projection
            .schema
            .columns()
            .into_iter()
            .zip(&projection.expr)
            .filter_map(|(name, expr)| Some((name, unaliased(expr).try_as_col()?)))
    };
    let domains =
        pairs().filter_map(|(name, column)| Some((name, *input.domains.get(column)?))).collect();
    let key = input.key.as_ref().and_then(|key| {
        key.iter()
            .map(|column| pairs().find(|(_, source)| *source == column).map(|(name, _)| name))
            .collect()
    });
    Estimate { domains, key, ..input }
}

fn estimate_union(union: &Union) -> Option<Estimate> {
    let inputs: Vec<Estimate> =
        union.inputs.iter().map(|input| estimate(input)).collect::<Option<_>>()?;
    let domain = |idx: usize| {
        let (mut count, mut low, mut high) = (0.0, f64::INFINITY, f64::NEG_INFINITY);
        for (plan, input) in union.inputs.iter().zip(&inputs) {
            let domain = input.domains.get(&Column::from(plan.schema().qualified_field(idx)))?;
            let bounds = domain.bounds?;
            (count, low, high) =
                (count + domain.distinct_max, low.min(bounds.0), high.max(bounds.1));
        }
        let distinct_max = f64::min(count, high - low + 1.0);
        Some(Domain { distinct_max, distinct_filtered: distinct_max, bounds: Some((low, high)) })
    };
    let counted =
        union.schema.iter().enumerate().filter(|(_, (_, field))| is_discrete(field.data_type()));
    let domains =
        counted.filter_map(|(idx, column)| Some((Column::from(column), domain(idx)?))).collect();
    let row_count = inputs.iter().map(|input| input.row_count).sum();
    Some(Estimate { row_count, unfiltered: row_count, domains, key: None })
}

fn estimate_aggregate(aggregate: &Aggregate) -> Option<Estimate> {
    let input = estimate(&aggregate.input)?;
    let names = aggregate.schema.columns();
    let keys: Vec<(Column, Option<&Column>)> = names
        .into_iter()
        .zip(&aggregate.group_expr)
        .map(|(name, expr)| (name, expr.try_as_col()))
        .collect();
    let columns: Option<Vec<&Column>> = keys.iter().map(|(_, column)| *column).collect();
    let groups = match columns {
        Some(columns) => input.group_count(columns),
        None => input.unfiltered.min(input.row_count).max(1.0),
    };
    let domains = keys
        .iter()
        .filter_map(|(name, column)| Some((name.clone(), *input.domains.get((*column)?)?)))
        .collect();
    let key = Some(keys.into_iter().map(|(name, _)| name).collect());
    Some(Estimate { row_count: groups, unfiltered: groups, domains, key })
}

/// The selectivity of a conjunction. Conditions count as independent, except for the two bounds of
/// a range, and for conditions on one column, of which only the most selective counts.
fn conjunction_selectivity<'a>(
    conditions: impl IntoIterator<Item = &'a Expr>,
    input: &Estimate,
) -> f64 {
    let (mut product, mut ranges) = (1.0, Vec::<(&Column, [f64; 2])>::new());
    let mut least = Vec::<(&Column, f64)>::new();
    // A filter on a constant column is pushed to every scan below it, and keeps all rows or none.
    for condition in conditions.into_iter().filter(|it| it.any_column_refs() || it.is_volatile()) {
        let bound = match condition {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_range_comparison(*op) => {
                column_of(left)
                    .filter(|column| {
                        input.domains.get(*column).is_some_and(|it| it.bounds.is_some())
                    })
                    .filter(|_| literal_of(right).is_some())
                    .map(|column| {
                        (column, usize::from(matches!(op, Operator::Lt | Operator::LtEq)))
                    })
            }
            _ => None,
        };
        let Some((column, side)) = bound else {
            match only_column(condition) {
                Some(column) => keep_least(&mut least, column, selectivity(condition, input)),
                None => product *= selectivity(condition, input),
            }
            continue;
        };
        let at = ranges.iter().position(|(known, _)| *known == column).unwrap_or(ranges.len());
        ranges.resize(ranges.len().max(at + 1), (column, [1.0; 2]));
        ranges[at].1[side] = selectivity(condition, input).min(ranges[at].1[side]);
    }
    for (column, [above, below]) in ranges {
        keep_least(&mut least, column, (above + below - 1.0).max(1.0 / input.distinct_max(column)));
    }
    product * least.iter().map(|(_, selectivity)| selectivity).product::<f64>()
}

fn keep_least<'a>(
    selectivities: &mut Vec<(&'a Column, f64)>,
    column: &'a Column,
    selectivity: f64,
) {
    match selectivities.iter_mut().find(|(known, _)| *known == column) {
        Some((_, least)) => *least = selectivity.min(*least),
        None => selectivities.push((column, selectivity)),
    }
}

/// The fraction of the rows that are expected to satisfy a condition.
pub(crate) fn selectivity(condition: &Expr, input: &Estimate) -> f64 {
    match condition {
        Expr::BinaryExpr(BinaryExpr { op: Operator::And, .. }) => {
            conjunction_selectivity(split_conjunction(condition), input)
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let (left, right) = (selectivity(left, input), selectivity(right, input));
            left + right - left * right
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            match (column_of(left), literal_of(right), column_of(right), literal_of(left)) {
                (Some(column), Some(value), _, _) => {
                    comparison_selectivity(column, *op, value, input)
                }
                (_, _, Some(column), Some(value)) => {
                    comparison_selectivity(column, op.swap().unwrap_or(*op), value, input)
                }
                _ if *op == Operator::Eq => EQUALITY_SELECTIVITY,
                _ if is_range_comparison(*op) => RANGE_SELECTIVITY,
                _ => DEFAULT_SELECTIVITY,
            }
        }
        Expr::Not(inner) => 1.0 - selectivity(inner, input),
        Expr::InList(list) => {
            let each = match column_of(&list.expr).and_then(|column| input.domains.get(column)) {
                Some(domain) => 1.0 / domain.distinct_max.max(1.0),
                None => EQUALITY_SELECTIVITY,
            };
            let selectivity = (each * list.list.len() as f64).min(1.0);
            if list.negated { 1.0 - selectivity } else { selectivity }
        }
        Expr::Between(between) => {
            let (low, high) = (literal_of(&between.low), literal_of(&between.high));
            let selectivity = match (column_of(&between.expr), low, high) {
                (Some(column), Some(low), Some(high)) => {
                    let above = comparison_selectivity(column, Operator::GtEq, low, input);
                    let below = comparison_selectivity(column, Operator::LtEq, high, input);
                    (above + below - 1.0).max(0.001)
                }
                _ => RANGE_SELECTIVITY * RANGE_SELECTIVITY,
            };
            if between.negated { 1.0 - selectivity } else { selectivity }
        }
        Expr::Like(like) if like.negated => 1.0 - PATTERN_SELECTIVITY,
        Expr::Like(_) => PATTERN_SELECTIVITY,
        Expr::IsNull(_) => EQUALITY_SELECTIVITY,
        Expr::IsNotNull(_) => 1.0,
        _ => DEFAULT_SELECTIVITY,
    }
}

fn column_of(expr: &Expr) -> Option<&Column> {
    match expr {
        Expr::Column(column) => Some(column),
        Expr::Cast(cast) => column_of(&cast.expr),
        Expr::ScalarFunction(call) if call.name() == canonical_nan::NAME => {
            column_of(call.args.first()?)
        }
        _ => None,
    }
}

fn literal_of(expr: &Expr) -> Option<&ScalarValue> {
    match expr {
        Expr::Literal(value, _) => Some(value),
        Expr::Cast(cast) => literal_of(&cast.expr),
        _ => None,
    }
}

fn is_range_comparison(op: Operator) -> bool {
    matches!(op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq)
}

fn comparison_selectivity(
    column: &Column,
    op: Operator,
    value: &ScalarValue,
    input: &Estimate,
) -> f64 {
    let domain = input.domains.get(column);
    match op {
        Operator::Eq => {
            domain.map_or(EQUALITY_SELECTIVITY, |domain| 1.0 / domain.distinct_max.max(1.0))
        }
        Operator::NotEq => {
            1.0 - domain.map_or(EQUALITY_SELECTIVITY, |domain| 1.0 / domain.distinct_max.max(1.0))
        }
        op if is_range_comparison(op) => {
            let bounds = domain.and_then(|domain| domain.bounds).zip(scaled(value));
            let Some(((low, high), value)) = bounds.filter(|((low, high), _)| high > low) else {
                return RANGE_SELECTIVITY;
            };
            let below = ((value - low) / (high - low)).clamp(0.0, 1.0);
            let selectivity =
                if matches!(op, Operator::Lt | Operator::LtEq) { below } else { 1.0 - below };
            selectivity.max(0.001)
        }
        Operator::LikeMatch | Operator::ILikeMatch | Operator::RegexMatch => PATTERN_SELECTIVITY,
        _ => DEFAULT_SELECTIVITY,
    }
}
