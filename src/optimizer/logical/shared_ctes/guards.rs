//! Guards in a shared plan: an expression that can fail sees only the rows that it would see in the
//! copy of some reader, whose filters would run first.
//!
//! ```text
//! readers   n WHERE kind = 'n', and d WHERE unit = 'day'
//! before    SELECT v::INT AS n, v::DATE AS d FROM t
//! after     SELECT if(kind = 'n', v::INT, NULL) AS n, if(unit = 'day', v::DATE, NULL) AS d
//!           FROM t WHERE kind = 'n' OR unit = 'day'
//! ```
//!
//! A value becomes NULL only in rows that each reader of it rejects, and still rejects afterwards.
//! Values that decide which rows exist, such as keys, never do.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, disjunction};
use datafusion::logical_expr::{Case, Distinct, Expr, LogicalPlan, TableScan, lit};
use swath_common::traverse::{Traverse, contains_subquery};
use swath_plan::builders::columns_of;
use swath_plan::expr_properties::{may_need_guard, node_count};
use swath_plan::inspect::{schema_within, unaliased};
use swath_plan::outer_refs::{lateral_of, used_columns};

use super::SharedCte;
use crate::tree::recurse;

/// A filter can double in size at each projection that it passes.
const CONDITION_NODES_MAX: usize = 10_000;

/// What one reader needs of a node.
struct Demand<'a> {
    columns: HashSet<usize>,
    /// Those that can fail come last.
    conditions: Vec<Condition<'a>>,
}

/// A filter of a reader that has reached a node.
struct Condition<'a> {
    /// Over the columns of the shared table.
    written: &'a Expr,
    /// Over the columns of the node.
    local: Expr,
    can_fail: bool,
    /// The columns that it reads of the node above.
    sources: Vec<usize>,
}

/// Whether an expression of one node may rely on a filter above it.
pub(super) fn needs_guard(node: &LogicalPlan) -> Result<bool> {
    let schema = schema_within(node)?;
    Ok(node.expressions().iter().any(|expr| may_need_guard(expr, &schema)))
}

/// The analyzed plan of a CTE with guarded values, and the filters that guard its other expressions.
pub(super) fn add_guards(
    cte: &SharedCte,
    scans: &[&TableScan],
) -> Result<(LogicalPlan, Vec<Expr>)> {
    let table = DFSchema::try_from_qualified_schema(cte.name.clone(), &cte.table.schema())?;
    let rows = cte.analyzed.schema();
    let definitions = Vec::from_iter(columns_of(rows).into_iter().map(Some));
    let mut demands = Vec::new();
    for scan in scans {
        let columns = scan.projection.as_ref().unwrap_or(&cte.columns).iter().copied().collect();
        let conditions = scan.filters.iter().map(|written| Condition {
            written,
            local: written.clone(),
            can_fail: false,
            sources: Vec::new(),
        });
        let demand = Demand { columns, conditions: conditions.collect() };
        demands.push(demand.translate(&table, &definitions, rows)?);
    }
    let mut filters = Vec::new();
    let plan = push_down(cte.analyzed.clone(), &demands, false, &mut filters)?.data;
    // The filters of lower nodes guard the columns in those of higher ones.
    filters.reverse();
    Ok((plan, filters))
}

/// `needs_filter` is set below an expression that can fail.
fn push_down(
    node: LogicalPlan,
    demands: &[Demand<'_>],
    needs_filter: bool,
    filters: &mut Vec<Expr>,
) -> Result<Transformed<LogicalPlan>> {
    if needs_filter {
        // A filter that cannot fail runs before all others, so that part is also added alone.
        for may_fail in [true, false] {
            let filter = any_of(demands.iter().map(|demand| {
                let conditions = demand.conditions.iter().filter(|it| may_fail || !it.can_fail);
                all_of(conditions.map(|it| (it.written, it.can_fail)))
            }));
            let filter = filter.filter(|it| !filters.contains(it));
            filters.extend(filter);
        }
    }
    if demands.iter().all(|demand| demand.conditions.is_empty()) {
        return Ok(Transformed::no(node));
    }
    let mut below = Vec::new();
    for input in node.inputs() {
        match demands_on_input(&node, input.schema(), demands)? {
            Some(demands) => below.push(demands),
            None => return Ok(Transformed::no(node)),
        }
    }
    let needs_filter = needs_filter || needs_guard(&node)?;
    let guarded = match &below[..] {
        [on_input] => guard_values(node, demands, on_input)?,
        _ => Transformed::no(node),
    };
    let mut below = below.into_iter();
    let node = guarded.data.map_children(|input| {
        let demands = below.next().unwrap_or_default();
        recurse(|| push_down(input, &demands, needs_filter, filters))
    })?;
    match guarded.transformed || node.transformed {
        true => update_nullability(node.data).map(Transformed::yes),
        false => Ok(node),
    }
}

/// `None` if no filter passes the node.
fn demands_on_input<'a>(
    node: &LogicalPlan,
    input: &DFSchema,
    demands: &[Demand<'a>],
) -> Result<Option<Vec<Demand<'a>>>> {
    let all = |exprs: Vec<Expr>| Vec::from_iter(exprs.into_iter().map(Some));
    let passed = |changed: &[Column]| {
        let is_passed = |it: &Column| input.has_column(it) && !changed.contains(it);
        let columns = node.schema().columns().into_iter();
        Vec::from_iter(columns.map(|it| Some(it).filter(is_passed).map(Expr::Column)))
    };
    let is_set = |key: &Expr| matches!(key, Expr::GroupingSet(_));
    // Every reader needs the keys.
    let (definitions, keys) = match node {
        LogicalPlan::Projection(_) => (all(node.expressions()), Vec::new()),
        LogicalPlan::Aggregate(groups) if !groups.group_expr.iter().any(is_set) => {
            (all(node.expressions()), groups.group_expr.clone())
        }
        LogicalPlan::Window(_) => {
            (all([columns_of(input), node.expressions()].concat()), Vec::new())
        }
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            (all(columns_of(input)), Vec::new())
        }
        LogicalPlan::Distinct(Distinct::All(_)) => (all(columns_of(input)), columns_of(input)),
        LogicalPlan::Filter(_) => (all(columns_of(input)), node.expressions()),
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
            (all(columns_of(input)), node.expressions())
        }
        LogicalPlan::Join(join) if lateral_of(&join.right).is_none() => {
            (passed(&[]), node.expressions())
        }
        LogicalPlan::Unnest(unnest) => (passed(&unnest.exec_columns), node.expressions()),
        _ => return Ok(None),
    };
    let mut translated = Vec::new();
    for demand in demands {
        let mut below = demand.translate(node.schema(), &definitions, input)?;
        for key in &keys {
            below.columns.extend(positions(key, input)?);
        }
        translated.push(below);
    }
    Ok(Some(translated))
}

impl Demand<'_> {
    /// The demand on an input, over which `definitions` compute the columns of `output`.
    fn translate(
        &self,
        output: &DFSchema,
        definitions: &[Option<Expr>],
        input: &DFSchema,
    ) -> Result<Self> {
        let definition = |idx: &usize| definitions[*idx].as_ref().map(|it| unaliased(it).clone());
        let (mut columns, mut partitions) = (HashSet::new(), Vec::new());
        for value in self.columns.iter().filter_map(definition) {
            columns.extend(positions(&value, input)?);
            if let Expr::WindowFunction(call) = value {
                partitions.push(call.params.partition_by);
            }
        }
        let may_pass = |value: &Expr| {
            !matches!(value, Expr::AggregateFunction(_) | Expr::WindowFunction(_))
                && !value.is_volatile()
                && !contains_subquery(value)
                && partitions.iter().all(|keys| keys.contains(value))
        };
        let mut conditions = Vec::new();
        for Condition { written, local, .. } in &self.conditions {
            let (mut sources, mut passes) = (Vec::new(), true);
            let local = local.clone().transform_up(|part| {
                let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
                let idx = output.index_of_column(column)?;
                sources.push(idx);
                let value = definition(&idx).filter(may_pass);
                passes &= value.is_some();
                Ok(Transformed::yes(value.unwrap_or(part)))
            });
            let local = local?.data;
            if passes && node_count(&local) <= CONDITION_NODES_MAX {
                columns.extend(positions(&local, input)?);
                let can_fail = may_need_guard(&local, input);
                conditions.push(Condition { written, local, can_fail, sources });
            }
        }
        conditions.sort_by_key(|it| it.can_fail);
        Ok(Demand { columns, conditions })
    }
}

/// Guards the values of a node that only some readers need.
fn guard_values(
    node: LogicalPlan,
    demands: &[Demand<'_>],
    on_input: &[Demand<'_>],
) -> Result<Transformed<LogicalPlan>> {
    let input = schema_within(&node)?;
    // The columns of the first expression, and of the first that is no key.
    let (mut next, first_value) = match &node {
        LogicalPlan::Projection(_) => (0, 0),
        LogicalPlan::Aggregate(groups) => (0, groups.group_expr.len()),
        LogicalPlan::Window(_) => (input.fields().len(), input.fields().len()),
        _ => return Ok(Transformed::no(node)),
    };
    let all_values = Vec::from_iter(first_value..node.schema().fields().len());
    let guard = |value: Expr, results: &[usize]| {
        let has_result = |it: &Demand<'_>| results.iter().any(|idx| it.columns.contains(idx));
        if demands.iter().all(has_result)
            || !value.any_column_refs()
            || !may_need_guard(&value, &input)
        {
            return Transformed::no(value);
        }
        // A part of an unused value could become a common subexpression before it is pruned.
        if !demands.iter().any(has_result) {
            return Transformed::yes(only_if(lit(false), value));
        }
        let readers = demands.iter().zip(on_input).filter(|(demand, _)| has_result(demand));
        // The first condition that rejects a row must keep its operands.
        let is_earlier = |it: &&Condition<'_>| !it.sources.iter().any(|idx| results.contains(idx));
        let condition = any_of(readers.map(|(_, demand)| {
            all_of(
                demand.conditions.iter().take_while(is_earlier).map(|it| (&it.local, it.can_fail)),
            )
        }));
        match condition {
            Some(condition) => Transformed::yes(only_if(condition, value)),
            None => Transformed::no(value),
        }
    };
    let names = NamePreserver::new(&node);
    node.map_expressions(|expr| {
        let (idx, name) = (next, names.save(&expr));
        next += 1;
        if idx < first_value {
            return Ok(Transformed::no(expr));
        }
        let guarded = expr.transform_down(|part| {
            let guarded = match &part {
                Expr::Alias(_) => return Ok(Transformed::no(part)),
                Expr::AggregateFunction(_) => part.map_children(|it| Ok(guard(it, &[idx])))?,
                // The calls of a node must keep equal keys.
                Expr::WindowFunction(call) => {
                    let mut keys = call.params.partition_by.clone();
                    keys.extend(call.params.order_by.iter().map(|key| key.expr.clone()));
                    part.map_children(|it| {
                        Ok(if keys.contains(&it) {
                            guard(it, &all_values)
                        } else {
                            guard(it, &[idx])
                        })
                    })?
                }
                _ => guard(part, &[idx]),
            };
            Ok(Transformed::new(guarded.data, guarded.transformed, TreeNodeRecursion::Jump))
        })?;
        Ok(guarded.update_data(|expr| name.restore(expr)))
    })
}

/// DataFusion keeps the schema of a union.
fn update_nullability(node: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::Union(mut union) = node else { return node.recompute_schema() };
    let fields = union.schema.iter().enumerate().map(|(idx, (table, field))| {
        let is_nullable = union.inputs.iter().any(|it| it.schema().field(idx).is_nullable());
        (table.cloned(), Arc::new(field.as_ref().clone().with_nullable(is_nullable)))
    });
    let schema = DFSchema::new_with_metadata(fields.collect(), union.schema.metadata().clone())?;
    union.schema = Arc::new(schema);
    Ok(LogicalPlan::Union(union))
}

fn positions(expr: &Expr, schema: &DFSchema) -> Result<Vec<usize>> {
    Ok(used_columns(expr)?.iter().filter_map(|it| schema.maybe_index_of_column(it)).collect())
}

/// A conjunction in which each condition that can fail sees only the rows that the earlier ones keep.
fn all_of<'a>(conditions: impl Iterator<Item = (&'a Expr, bool)>) -> Option<Expr> {
    conditions.fold(None, |earlier, (condition, can_fail)| match earlier {
        Some(earlier) if can_fail => Some(only_if(earlier, condition.clone())),
        earlier => conjunction(earlier.into_iter().chain([condition.clone()])),
    })
}

/// The disjunction of the conditions of some readers, if each has one.
pub(super) fn any_of(alternatives: impl Iterator<Item = Option<Expr>>) -> Option<Expr> {
    let alternatives = alternatives.collect::<Option<Vec<_>>>()?;
    // A repeated alternative would count twice in the estimate of the rows.
    let mut seen = HashSet::new();
    disjunction(alternatives.iter().filter(|it| seen.insert(*it)).cloned())
}

/// Without an operand, a boolean CASE would be simplified to an AND, which guards nothing.
fn only_if(condition: Expr, value: Expr) -> Expr {
    let branch = (Box::new(lit(true)), Box::new(value));
    Expr::Case(Case::new(Some(Box::new(condition)), vec![branch], None))
}
