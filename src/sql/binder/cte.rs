//! Common table expressions. Each is bound once, and every reference gets a copy of its plan.
//!
//! If they must or may be computed once, the copies carry a marker ([`cte_marker`]).

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{DFSchema, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use swath_common::error::Error;
use swath_plan::cte_marker::{self, Marker, Sharing};
use swath_plan::recursive_types::{find_literal_columns, find_shifted_dates, widen_decimal};
use swath_plan::repeatable::{is_repeatable, make_repeatable, varies_by_mention};
use swath_plan::work_table::{Iterations, WorkTable};

use super::identifiers::{is_same_name, normalize, written_name};
use super::plans::{limit_rows, plan_columns};
use super::relation::Relation;
use super::scope::Outer;
use super::set_operation::{cast_and_rename, check_same_width, field_names, project_as};
use super::using_key::{self, KeyItem};
use super::{Binder, Result, error_at};
use crate::ast::inspect::is_by_name;
use crate::ast::visit::{break_if, visit_relations};
use crate::types::assignment::assignment_cast;

/// In the step of a recursion `t`, `recurring.t` is its result so far.
const RECURRING: &str = "recurring";

/// A visible common table expression.
pub(super) struct Cte {
    name: String,
    rows: Relation,
    /// Set while the step of its recursion is bound.
    recurring: Option<Relation>,
    reference_count: usize,
}

impl Binder<'_> {
    pub(super) fn bind_with(&mut self, query: &ast::Query, outer: Outer<'_>) -> Result<()> {
        let Some(with) = &query.with else { return Ok(()) };
        let (first, mentions) = (self.ctes.len(), count_mentions(query));
        for cte in &with.cte_tables {
            let name = normalize(&cte.alias.name);
            if self.ctes[first..].iter().any(|known| known.name == name) {
                let error =
                    Error::sql(format!("WITH query name `{name}` is specified more than once"));
                return Err(error_at(error, &cte.alias.name));
            }
            let (alias, key) = using_key::split_clause(&cte.alias)?;
            let mut rows = match cte.query.body.as_ref() {
                ast::SetExpr::SetOperation {
                    left,
                    op: ast::SetOperator::Union,
                    set_quantifier,
                    right,
                } if with.recursive && mentions_table(right, &name) => {
                    self.bind_around_body(&cte.query, outer, &mut |binder, modifiers| {
                        let rows = binder.bind_recursion(
                            &alias,
                            &key,
                            left,
                            *set_quantifier,
                            right,
                            outer,
                        )?;
                        binder.apply_modifiers(rows, modifiers, outer)
                    })?
                }
                _ => {
                    using_key::check_absent(&key)?;
                    self.bind_query(&cte.query, outer)?.with_column_list(&alias, self.state)?
                }
            };
            let is_repeated = mentions.get(&name.to_lowercase()).is_some_and(|count| *count > 1);
            let sharing = match cte.materialized {
                Some(ast::CteAsMaterialized::Materialized) => Some(Sharing::Requested),
                None if is_repeated => Some(Sharing::Optional),
                _ if is_repeated => (!is_repeatable(&rows.plan)).then_some(Sharing::Optional),
                // COLUMNS and PIVOT can bind one mention several times.
                _ => varies_by_mention(&rows.plan).then_some(Sharing::Optional),
            };
            let sharing = match sharing {
                Some(_) if cte_marker::is_dependent(&rows.plan)? => {
                    (is_repeated && !is_repeatable(&rows.plan)).then_some(Sharing::Dependent)
                }
                other => other,
            };
            if let Some(sharing) = sharing {
                rows.plan = Marker { id: self.next_id(), sharing }.mark(rows.plan)?;
            }
            self.ctes.push(Cte { name, rows, recurring: None, reference_count: 0 });
        }
        Ok(())
    }

    /// The rows of the innermost CTE with this name, if there is one.
    pub(super) fn reference_cte(&mut self, name: &Ident) -> Result<Option<Relation>> {
        let exact = normalize(name);
        let is_table = matches!(self.environment.tables.get(&TableReference::bare(exact.as_str())), Some(Ok(table)) if table.name.table() == exact);
        let position = self.ctes.iter().rposition(|cte| cte.name == exact);
        let position = position.or_else(|| {
            self.ctes.iter().rposition(|cte| !is_table && is_same_name(&cte.name, &exact))
        });
        let is_in_step = self.ctes.iter().any(|cte| cte.recurring.is_some());
        let Some(cte) = position.map(|position| &mut self.ctes[position]) else { return Ok(None) };
        cte.reference_count += 1;
        let mut rows = cte.rows.clone();
        // Each iteration reads it again.
        if is_in_step && !cte_marker::is_dependent(&rows.plan)? {
            rows.plan = make_repeatable(rows.plan, &mut self.last_id)?;
        }
        Ok(Some(rows))
    }

    /// The rows of `recurring.name` in the step of a recursion.
    pub(super) fn reference_recurring(&mut self, schema: &Ident, name: &Ident) -> Option<Relation> {
        if !is_same_name(&schema.value, RECURRING) {
            return None;
        }
        let mut visible = self.ctes.iter_mut().rev();
        let cte =
            visible.find(|cte| cte.recurring.is_some() && is_same_name(&cte.name, &name.value))?;
        cte.reference_count += 1;
        cte.recurring.clone()
    }

    /// `anchor UNION [ALL] step`, where the step reads the rows of the previous iteration.
    fn bind_recursion(
        &mut self,
        alias: &ast::TableAlias,
        key: &[KeyItem],
        anchor: &ast::SetExpr,
        quantifier: ast::SetQuantifier,
        step: &ast::SetExpr,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let name = normalize(&alias.name);
        // Scans find their recursion by name, and the step may read a shadowed one through a CTE.
        let is_shadowing = self.ctes.iter().any(|known| known.name == name);
        let table = if is_shadowing { format!("{name}#{}", self.next_id()) } else { name.clone() };
        let anchor = self.bind_body(anchor, &[], outer)?;
        let shifted_dates = find_shifted_dates(&anchor.plan);
        let anchor = anchor.with_column_list(alias, self.state)?;
        let (columns, mut anchor) = (anchor.columns.clone(), term_rows(anchor, key)?);
        let are_literals = find_literal_columns(&anchor);
        let relation = |plan| Relation { columns: columns.clone(), ..Relation::new(plan) };
        self.anchors.push((table.clone(), anchor.clone()));
        // Without a key, a table in a schema of that name takes precedence.
        let stored =
            self.environment.tables.get(&TableReference::partial(RECURRING, name.as_str()));
        let has_recurring = !key.is_empty() || !matches!(stored, Some(Ok(_)));
        // Each round but the last widens a column, and each column has a widest type.
        loop {
            let scan = |which| scan_work_table(&table, anchor.schema(), which).map(relation);
            self.ctes.push(Cte {
                name: name.clone(),
                rows: scan(Iterations::Previous)?,
                recurring: has_recurring.then(|| scan(Iterations::All)).transpose()?,
                reference_count: 0,
            });
            let step = self.bind_body(step, &[], outer)?;
            if self.ctes.pop().is_some_and(|anchor_part| anchor_part.reference_count == 0) {
                using_key::check_absent(key)?;
                return self.bind_set_operation(
                    relation(anchor),
                    ast::SetOperator::Union,
                    quantifier,
                    step,
                    outer,
                );
            }
            check_same_width(ast::SetOperator::Union, columns.len(), step.columns.len())?;
            let types = anchor.schema().fields().iter().zip(step.fields()).enumerate();
            let wider: Vec<_> = types
                .map(|(position, (anchor_part, next))| {
                    match (anchor_part.data_type(), next.data_type()) {
                        (DataType::Null, next) if !next.is_null() => Some(next.clone()),
                        (DataType::Date32, next @ DataType::Timestamp(..))
                            if shifted_dates.contains(&position) =>
                        {
                            Some(next.clone())
                        }
                        (first, next) if are_literals[position] => widen_decimal(first, next),
                        _ => None,
                    }
                })
                .collect();
            if wider.iter().any(Option::is_some) {
                let names = field_names(&anchor);
                anchor = cast_and_rename(anchor, &wider, &names)?;
                continue;
            }
            if is_by_name(quantifier) {
                return Err(Error::unsupported("UNION BY NAME in a recursive CTE").into());
            }
            let is_distinct = quantifier != ast::SetQuantifier::All;
            let names = field_names(&anchor);
            if !key.is_empty() {
                let marked = using_key::operator_names(key, &relation(anchor.clone()))?;
                anchor = cast_and_rename(anchor, &[], &marked)?;
            }
            // The rows of the step are stored in the columns of the anchor.
            let step = term_rows(step, key)?;
            let columns = plan_columns(&step).into_iter().zip(anchor.schema().fields().iter());
            let values = columns.map(|(value, column)| {
                Ok(assignment_cast(value, column, step.schema(), self.state.config())?)
            });
            let (values, step_names) = (values.collect::<Result<_>>()?, field_names(&step));
            let plan = LogicalPlanBuilder::from(anchor)
                .to_recursive_query(table, project_as(step, values, &step_names)?, is_distinct)?
                .build()?;
            let plan = if key.is_empty() { plan } else { cast_and_rename(plan, &[], &names)? };
            return Ok(relation(plan));
        }
    }
}

/// The rows of an anchor or a step. The last row for a key wins, so their order is visible then.
fn term_rows(term: Relation, key: &[KeyItem]) -> Result<LogicalPlan> {
    if key.is_empty() || term.order.is_empty() {
        return term.into_rows();
    }
    // The optimizer would remove a sort without a limit.
    Ok(limit_rows(term.into_result()?, None, Some(lit(i64::MAX))))
}

/// How often each lower-case name is used as a table in a query.
fn count_mentions(query: &ast::Query) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    let _ = visit_relations(query, |table| {
        *counts.entry(written_name(table).to_lowercase()).or_default() += 1;
        ControlFlow::<()>::Continue(())
    });
    counts
}

fn mentions_table(body: &ast::SetExpr, name: &str) -> bool {
    let recurring = format!("{RECURRING}.{name}");
    let is_self_reference =
        |written: &str| is_same_name(written, name) || is_same_name(written, &recurring);
    visit_relations(body, |table| break_if(is_self_reference(&written_name(table)))).is_break()
}

/// The rows of earlier iterations, in which any column may be NULL.
fn scan_work_table(name: &str, schema: &DFSchema, iterations: Iterations) -> Result<LogicalPlan> {
    let fields: Vec<Field> =
        schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true)).collect();
    let table = WorkTable::new(
        name,
        Arc::new(Schema::new(fields).with_metadata(schema.metadata().clone())),
        iterations,
    );
    // Scans are compared by name.
    let name = match iterations {
        Iterations::Previous => TableReference::bare(name),
        Iterations::All => TableReference::partial(RECURRING, name),
    };
    Ok(LogicalPlanBuilder::scan(name, provider_as_source(Arc::new(table)), None)?.build()?)
}
