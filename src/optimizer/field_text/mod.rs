//! Makes each cast of a field to a string read its text, which travels from the scan in a column
//! beside the value. Column pruning later removes those that no cast reads.
//!
//! ```text
//! SELECT price::VARCHAR FROM (FROM t ORDER BY price LIMIT 1)
//! SELECT text_price FROM (SELECT price, text_price FROM t ORDER BY price LIMIT 1)
//! ```
//!
//! Invariant: equal parts of a plan are rewritten alike, so the copies of a CTE stay equal.

mod expr;
mod groups;
mod matched_keys;
mod nested;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, DFSchemaRef, Result};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, RecursiveQuery, SubqueryAlias,
    TableScan, Union, Values, cast,
};
use swath_common::traverse::Traverse;
use swath_functions::annotation;
use swath_plan::builders::{columns_of, projected};
use swath_plan::field_text::{printed_operand, text_name, with_strings_of};
use swath_plan::inspect::{any_expr, any_node, schema_within};
use swath_plan::outer_refs::subquery_from;
use swath_plan::using_key::has_key;
use swath_plan::work_table::WorkTable;

use self::matched_keys::{MatchedKey, find_matched_keys};
use crate::tree::recurse;

/// What the rewrite must know about tables.
#[derive(Clone, Copy)]
pub struct TextScans {
    pub has_text: fn(&TableScan) -> bool,
    /// The scan with its text columns, if it has any to add.
    pub with_text: fn(&TableScan) -> Result<Option<LogicalPlan>>,
    /// Whether a column meets a VARCHAR column, in which the spellings of a value differ.
    pub is_identifier: fn(&TableScan, usize) -> bool,
    /// Whether the statement changes a table. All its groups then keep identifiers apart.
    pub has_target: bool,
    /// Whether the result of an aggregate such as `max` has text.
    pub passes_aggregates: bool,
}

/// Whether a plan has values with text, and casts some value to a string.
pub fn may_apply(plan: &LogicalPlan, scans: TextScans) -> Result<bool> {
    let has_text = |node: &LogicalPlan| match node {
        LogicalPlan::TableScan(scan) => Ok((scans.has_text)(scan)),
        _ => any_expr(node, |expr| Ok(annotation::parts(expr, annotation::TEXT).is_some())),
    };
    let prints = |node: &LogicalPlan| {
        any_expr(node, |expr| {
            let Some(value) = printed_operand(expr) else { return Ok(false) };
            Ok(!value.get_type(schema_within(node)?.as_ref()).is_ok_and(|it| it.is_string()))
        })
    };
    Ok(any_node(plan, has_text)? && any_node(plan, prints)?)
}

/// A plan with the same columns. `None` if no cast reads text.
pub fn rewrite(
    plan: &LogicalPlan,
    scans: TextScans,
    state: &SessionState,
) -> Result<Option<LogicalPlan>> {
    let has_identifier = |node: &LogicalPlan| {
        let LogicalPlan::TableScan(scan) = node else { return Ok(false) };
        Ok((0..scan.source.schema().fields().len()).any(|idx| (scans.is_identifier)(scan, idx)))
    };
    let may_match = !scans.has_target && any_node(plan, has_identifier)?;
    let mut rewriter = Rewriter {
        matched_keys: if may_match { find_matched_keys(plan, &[])? } else { Vec::new() },
        scans,
        state,
        outer: Vec::new(),
        recursions: Vec::new(),
        shared: HashMap::new(),
        reads_text: false,
    };
    let rewritten = rewriter.rewrite_result(plan)?;
    if rewriter.reads_text {
        crate::trace::record_rule("field_text");
    }
    Ok(rewriter.reads_text.then_some(rewritten))
}

struct Rewriter<'a> {
    matched_keys: Vec<MatchedKey>,
    scans: TextScans,
    state: &'a SessionState,
    /// The columns of the enclosing queries, the innermost last.
    outer: Vec<DFSchemaRef>,
    /// The name of each enclosing recursion, and its columns that have text.
    recursions: Vec<(String, TextTypes)>,
    /// The rewritten inputs of aliases, which the references to a CTE share.
    shared: HashMap<*const LogicalPlan, Arc<LogicalPlan>>,
    reads_text: bool,
}

/// The types of the text of some columns, by their positions.
type TextTypes = BTreeMap<usize, DataType>;

/// A value, and its text if it has any.
type Item = (Expr, Option<Expr>);

impl Rewriter<'_> {
    /// Rewrites a plan without adding columns.
    fn rewrite_result(&mut self, plan: &LogicalPlan) -> Result<LogicalPlan> {
        let rewritten = self.rewrite_plan(plan)?;
        match rewritten.schema().fields().len() == plan.schema().fields().len() {
            true => Ok(rewritten),
            false => projected(rewritten, columns_of(plan.schema())),
        }
    }

    /// The columns keep their names, but text columns may come between them.
    fn rewrite_plan(&mut self, plan: &LogicalPlan) -> Result<LogicalPlan> {
        recurse(|| match plan {
            LogicalPlan::TableScan(scan) => {
                Ok(self.rewrite_scan(scan)?.unwrap_or_else(|| plan.clone()))
            }
            LogicalPlan::SubqueryAlias(alias) => self.rewrite_alias(alias),
            LogicalPlan::Subquery(lateral) => {
                Ok(LogicalPlan::Subquery(subquery_from(self.rewrite_plan(&lateral.subquery)?)))
            }
            LogicalPlan::Union(union) => self.rewrite_union(union),
            LogicalPlan::RecursiveQuery(query) => self.rewrite_recursion(query, plan),
            _ => self.rewrite_node(plan),
        })
    }

    fn rewrite_inputs(&mut self, plan: &LogicalPlan) -> Result<LogicalPlan> {
        use LogicalPlan::{Analyze, Copy, Ddl, Dml, Explain, Extension};
        let depth = self.outer.len();
        let node = plan.clone().map_children(|input| {
            let input = match plan {
                Analyze(_) | Copy(_) | Ddl(_) | Dml(_) | Explain(_) | Extension(_) => {
                    self.rewrite_result(&input)?
                }
                _ => self.rewrite_plan(&input)?,
            };
            // The right side of a lateral join refers to the left one.
            self.outer.push(Arc::clone(input.schema()));
            Ok(Transformed::yes(input))
        })?;
        self.outer.truncate(depth);
        Ok(node.data)
    }

    fn rewrite_node(&mut self, plan: &LogicalPlan) -> Result<LogicalPlan> {
        let node = self.rewrite_inputs(plan)?;
        let (schema, names) = (schema_within(&node)?, plan.schema());
        match node.map_expressions(|expr| self.rewrite_expr(expr, &schema))?.data {
            LogicalPlan::Projection(projection) => {
                let exprs = name_items(self.add_text(projection.expr, &schema), names);
                projected(Arc::unwrap_or_clone(projection.input), exprs)
            }
            LogicalPlan::Aggregate(aggregate) => self.rewrite_aggregate(aggregate, plan),
            LogicalPlan::Window(window) => self.rewrite_window(window, plan),
            LogicalPlan::Distinct(Distinct::All(input)) => self.remove_duplicates(input, plan),
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                self.rewrite_distinct_on(distinct, plan)
            }
            LogicalPlan::Values(values) => self.rewrite_values(values),
            LogicalPlan::Unnest(mut unnest) => {
                for list in unnest.exec_columns.clone() {
                    let text = text_column(&list);
                    if schema.has_column(&text) && !unnest.exec_columns.contains(&text) {
                        unnest.exec_columns.push(text);
                    }
                }
                LogicalPlan::Unnest(unnest).recompute_schema()
            }
            other => other.recompute_schema(),
        }
    }

    fn rewrite_scan(&self, scan: &TableScan) -> Result<Option<LogicalPlan>> {
        let Ok(table) = source_as_provider(&scan.source) else { return Ok(None) };
        let recursion = self.recursions.iter().rfind(|(name, _)| name == scan.table_name.table());
        let (Some(work), Some((_, positions))) = (table.downcast_ref::<WorkTable>(), recursion)
        else {
            return (self.scans.with_text)(scan);
        };
        let schema = table.schema();
        let mut fields = schema.fields().to_vec();
        fields
            .extend(positions.iter().map(|(idx, it)| Arc::new(text_field(schema.field(*idx), it))));
        let schema = Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()));
        let source = provider_as_source(Arc::new(work.with_schema(schema)));
        LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?.build().map(Some)
    }

    fn rewrite_alias(&mut self, alias: &SubqueryAlias) -> Result<LogicalPlan> {
        let key = Arc::as_ptr(&alias.input);
        if !self.shared.contains_key(&key) {
            let input = self.rewrite_plan(&alias.input)?;
            self.shared.insert(key, Arc::new(input));
        }
        let input = Arc::clone(&self.shared[&key]);
        SubqueryAlias::try_new(input, alias.alias.clone()).map(LogicalPlan::SubqueryAlias)
    }

    fn rewrite_values(&self, mut rows: Values) -> Result<LogicalPlan> {
        let (names, empty) = (Arc::clone(&rows.schema), DFSchema::empty());
        for (idx, field) in names.fields().iter().enumerate() {
            let found = Vec::from_iter(rows.values.iter().map(|it| self.text_of(&it[idx], &empty)));
            let types = found.iter().flatten().map(|text| text.get_type(&empty));
            let types = types.collect::<Result<Vec<_>>>()?;
            let text = text_field(field, &common_text_type(field.data_type(), &types));
            if types.is_empty() || names.has_column_with_unqualified_name(text.name()) {
                continue;
            }
            for (row, own) in rows.values.iter_mut().zip(found) {
                let own = own.unwrap_or_else(|| row[idx].clone());
                row.push(convert(own, text.data_type(), &empty));
            }
            rows.schema =
                Arc::new(rows.schema.join(&DFSchema::try_from(Schema::new(vec![text]))?)?);
        }
        Ok(LogicalPlan::Values(rows))
    }

    fn rewrite_union(&mut self, union: &Union) -> Result<LogicalPlan> {
        let (mut sides, mut positions) = (Vec::new(), TextTypes::new());
        for input in &union.inputs {
            let side = self.rewrite_plan(input)?;
            for (idx, text) in added_text(&side, input.schema()) {
                positions
                    .entry(idx)
                    .and_modify(|it| *it = with_strings_of(it, &text))
                    .or_insert(text);
            }
            sides.push((side, input.schema()));
        }
        let aligned = sides.into_iter().map(|(side, names)| align(side, names, &positions));
        Union::try_new_with_loose_types(aligned.collect::<Result<_>>()?).map(LogicalPlan::Union)
    }

    fn rewrite_recursion(
        &mut self,
        query: &RecursiveQuery,
        plan: &LogicalPlan,
    ) -> Result<LogicalPlan> {
        let (first, names) = (self.rewrite_plan(&query.static_term)?, query.static_term.schema());
        // USING KEY may take the columns of a row from different iterations.
        let positions =
            if has_key(names.inner()) { TextTypes::new() } else { added_text(&first, names) };
        self.recursions.push((query.name.clone(), positions.clone()));
        let step = self.rewrite_plan(&query.recursive_term)?;
        self.recursions.pop();
        let rows = LogicalPlan::RecursiveQuery(RecursiveQuery::try_new(
            query.name.clone(),
            align(first, names, &positions)?,
            align(step, query.recursive_term.schema(), &positions)?,
            query.is_distinct,
        )?);
        match query.is_distinct && !positions.is_empty() {
            true => self.remove_duplicates(Arc::new(rows), plan),
            false => Ok(rows),
        }
    }

    fn add_text(&self, values: Vec<Expr>, schema: &DFSchema) -> Vec<Item> {
        let text = Vec::from_iter(values.iter().map(|value| self.text_of(value, schema)));
        values.into_iter().zip(text).collect()
    }
}

fn text_column(value: &Column) -> Column {
    Column::new(value.relation.clone(), text_name(&value.name))
}

fn text_field(value: &Field, data_type: &DataType) -> Field {
    Field::new(text_name(value.name()), data_type.clone(), true)
}

/// The type for the text of a value of the type `own`, beside text of these types.
fn common_text_type(own: &DataType, others: &[DataType]) -> DataType {
    others.iter().fold(own.clone(), |common, text| with_strings_of(&common, text))
}

/// Gives text a type. The values that have none get their standard format.
fn convert(text: Expr, data_type: &DataType, schema: &DFSchema) -> Expr {
    match text.get_type(schema).is_ok_and(|given| given == *data_type) {
        true => text,
        false => cast(text, data_type.clone()),
    }
}

/// The columns of `names` that have gained text in a rewritten plan.
fn added_text(plan: &LogicalPlan, names: &DFSchema) -> TextTypes {
    let columns = names.columns().into_iter().map(|value| text_column(&value)).enumerate();
    let added = columns.filter(|(_, text)| !names.has_column(text)).filter_map(|(idx, text)| {
        let text = plan.schema().field(plan.schema().maybe_index_of_column(&text)?).data_type();
        Some((idx, with_strings_of(text, text)))
    });
    added.collect()
}

/// The columns of `names`, and then the text of those at `positions`.
fn align(plan: LogicalPlan, names: &DFSchema, positions: &TextTypes) -> Result<Arc<LogicalPlan>> {
    if positions.is_empty() && plan.schema().fields().len() == names.fields().len() {
        return Ok(Arc::new(plan));
    }
    let added = added_text(&plan, names);
    let item = |(idx, value): (usize, Column)| {
        let text = positions.get(&idx).map(|wanted| {
            // The step of a recursion may have text in more fields than its first term.
            let fits = added.get(&idx).is_some_and(|own| with_strings_of(wanted, own) == *wanted);
            let source = if fits { text_column(&value) } else { value.clone() };
            convert(Expr::Column(source), wanted, plan.schema())
        });
        (Expr::Column(value), text)
    };
    let items = names.columns().into_iter().enumerate().map(item).collect();
    projected(plan, name_items(items, names)).map(Arc::new)
}

/// A select list with the values under the names of a schema, and then their text.
fn name_items(items: Vec<Item>, names: &DFSchema) -> Vec<Expr> {
    let named = |expr: Expr, name: Column| {
        let (relation, own_name) = expr.qualified_name();
        match relation == name.relation && own_name == name.name {
            true => expr,
            false => expr.unalias().alias_qualified(name.relation, name.name),
        }
    };
    let (mut exprs, mut added) = (Vec::new(), Vec::new());
    for ((value, text), name) in items.into_iter().zip(names.columns()) {
        let column = text_column(&name);
        // A part of the plan may have been rewritten before.
        let text = text.filter(|_| !names.has_column(&column));
        added.extend(text.map(|text| named(text, column)));
        exprs.push(named(value, name));
    }
    exprs.extend(added);
    exprs
}
