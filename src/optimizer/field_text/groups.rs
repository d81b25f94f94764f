//! The text of groups, aggregates and window calls.
//!
//! Rows are grouped by value, and a group has the first of its spellings in alphabetical order.
//! An identifier is also grouped by its text where the groups are matched with strings, or decide
//! how a table changes.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Aggregate, Distinct, DistinctOn, Expr, LogicalPlan, Window};
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;
use swath_plan::builders::{column, columns_of, projected};
use swath_plan::field_text::{ValueSource, find_sources};
use swath_plan::inspect::unaliased;

use super::expr::if_not_null;
use super::matched_keys::MatchedKey;
use super::{Rewriter, name_items};

impl Rewriter<'_> {
    /// The text of a key of the node `original`, if that must keep its spellings apart.
    fn text_key(&self, key: &Expr, schema: &DFSchema, original: &LogicalPlan) -> Option<Expr> {
        let is_identifier = |source: &ValueSource<'_>| match source {
            ValueSource::Column(scan, column) => {
                let is_matched = |it: &MatchedKey| {
                    it.column == *column && it.table == scan.table_name && it.node == *original
                };
                (self.scans.is_identifier)(scan, *column)
                    && (self.scans.has_target || self.matched_keys.iter().any(is_matched))
            }
            _ => false,
        };
        self.text_of(key, schema)
            .filter(|_| find_sources(key, &original.inputs(), &[]).iter().any(is_identifier))
    }

    pub(super) fn rewrite_aggregate(
        &self,
        aggregate: Aggregate,
        original: &LogicalPlan,
    ) -> Result<LogicalPlan> {
        let Aggregate { input, mut group_expr, mut aggr_expr, .. } = aggregate;
        let (schema, names) = (Arc::clone(input.schema()), original.schema());
        let keys = Vec::from_iter(grouping_set_to_exprlist(&group_expr)?.into_iter().cloned());
        let has_sets = matches!(group_expr[..], [Expr::GroupingSet(_)]);
        let (calls, mut text, mut added_count) = (aggr_expr.clone(), Vec::new(), 0);
        for key in &keys {
            let identifier = self.text_key(key, &schema, original).filter(|_| !has_sets);
            text.push(match (identifier, self.text_of(key, &schema)) {
                (Some(own), _) => {
                    let name = format!("{HIDDEN}text_key{}", group_expr.len());
                    group_expr.push(own.alias(&name));
                    added_count += 1;
                    Some(column(&name))
                }
                (None, Some(own)) => {
                    let first = self.state.udaf("min")?.call(vec![own]);
                    let (table, name) = key.qualified_name();
                    let key = Expr::Column(Column::new(table, name));
                    Some(if_not_null(key, extract_calls(first, &mut aggr_expr)?))
                }
                (None, None) => None,
            });
        }
        // Grouping sets add a column after the keys.
        text.resize(names.fields().len() - calls.len(), None);
        for call in &calls {
            let own = self.text_of(call, &schema).filter(|_| self.scans.passes_aggregates);
            text.push(own.map(|own| extract_calls(own, &mut aggr_expr)).transpose()?);
        }
        let rows = LogicalPlan::Aggregate(Aggregate::try_new(input, group_expr, aggr_expr)?);
        let mut values = columns_of(rows.schema());
        if values == columns_of(names) {
            return Ok(rows);
        }
        values.drain(keys.len()..keys.len() + added_count);
        projected(rows, name_items(values.into_iter().zip(text).collect(), names))
    }

    /// DISTINCT over the columns of `original`.
    pub(super) fn remove_duplicates(
        &self,
        rows: Arc<LogicalPlan>,
        original: &LogicalPlan,
    ) -> Result<LogicalPlan> {
        let keys = columns_of(original.schema());
        match keys.len() == rows.schema().fields().len() {
            true => Ok(LogicalPlan::Distinct(Distinct::All(rows))),
            false => self.rewrite_aggregate(Aggregate::try_new(rows, keys, Vec::new())?, original),
        }
    }

    pub(super) fn rewrite_distinct_on(
        &self,
        mut distinct: DistinctOn,
        original: &LogicalPlan,
    ) -> Result<LogicalPlan> {
        let schema = Arc::clone(distinct.input.schema());
        for key in distinct.on_expr.clone() {
            let Some(text) = self.text_key(&key, &schema, original) else { continue };
            // The order starts with the keys.
            if let Some(order) = &mut distinct.sort_expr {
                order.insert(distinct.on_expr.len(), text.clone().sort(true, false));
            }
            distinct.on_expr.push(text);
        }
        let items = self.add_text(distinct.select_expr, &schema);
        distinct.select_expr = name_items(items, original.schema());
        LogicalPlan::Distinct(Distinct::On(distinct)).recompute_schema()
    }

    pub(super) fn rewrite_window(
        &self,
        window: Window,
        original: &LogicalPlan,
    ) -> Result<LogicalPlan> {
        let Window { input, mut window_expr, .. } = window;
        let (schema, names) = (Arc::clone(input.schema()), original.schema());
        for expr in &mut window_expr {
            let call = match expr {
                Expr::Alias(alias) => alias.expr.as_mut(),
                other => other,
            };
            let Expr::WindowFunction(call) = call else { continue };
            for key in call.params.partition_by.clone() {
                call.params.partition_by.extend(self.text_key(&key, &schema, original));
            }
        }
        let mut text = Vec::new();
        for call in window_expr.clone() {
            let own = self.text_of(&call, &schema);
            text.push(own.map(|own| extract_calls(own, &mut window_expr)).transpose()?);
        }
        let rows = LogicalPlan::Window(Window::try_new(window_expr, input)?);
        let mut inherited = columns_of(names);
        let old_calls = inherited.split_off(names.fields().len() - text.len());
        let calls = columns_of(rows.schema()).split_off(schema.fields().len());
        if calls == old_calls {
            return Ok(rows);
        }
        let mut items = self.add_text(inherited, &schema);
        items.extend(calls.into_iter().zip(text));
        projected(rows, name_items(items, names))
    }
}

/// Moves the aggregates and window calls of an expression to those of a plan node.
fn extract_calls(expr: Expr, calls: &mut Vec<Expr>) -> Result<Expr> {
    let replaced = expr.transform_down(|part| {
        if !matches!(part, Expr::AggregateFunction(_) | Expr::WindowFunction(_)) {
            return Ok(Transformed::no(part));
        }
        // DataFusion would move a repeated window call into a projection, where it cannot run.
        if matches!(part, Expr::WindowFunction(_))
            && let Some(known) = calls.iter().find(|it| *unaliased(it) == part)
        {
            let (table, name) = known.qualified_name();
            return Ok(Transformed::yes(Expr::Column(Column::new(table, name))));
        }
        let name = format!("{HIDDEN}text{}", calls.len());
        calls.push(part.alias(&name));
        Ok(Transformed::new(column(&name), true, TreeNodeRecursion::Jump))
    });
    Ok(replaced?.data)
}
