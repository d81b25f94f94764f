//! MERGE. The source is evaluated once. A join finds the matched rows, and two more queries the
//! others, so a clause sees only the tables that it has rows of.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::logical_expr::{JoinType, LogicalPlan, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use swath_common::error::Error;
use swath_common::row_edits::ROW_ID;
use swath_common::units::{HIDDEN, unique_names};

use super::clauses::{ClauseItems, Layout, ResolvedClause};
use super::insert::{are_reordered, find_misplaced};
use super::{BoundChange, ChangeQuery, ChangedTable, Role, SPOOL, Side, spool_of};
use crate::ast::build;
use crate::binder::join::RightSide;
use crate::binder::plans::{add_columns, join_plans, last_column, plan_columns, project, qualify};
use crate::binder::relation::UNNAMED;
use crate::binder::scope::{Scope, Visibility};
use crate::binder::{Binder, Result};
use crate::statement::change::{Rows, Verb};
use crate::statement::merge::{
    Merge, MergeClause, MergeColumns, MergeCondition, assign, visible_name,
};
use crate::statement::table_names::other_schema;
use crate::types::logical::LogicalTypes;

pub(super) struct MergeSource {
    pub(super) side: Side,
    /// It stays in the queries of the clauses until they run, so that their uses of its columns
    /// can be traced to files.
    pub(super) plan: LogicalPlan,
    pub(super) types: LogicalTypes,
    pub(super) condition: ast::Expr,
}

/// The spooled IDs of the rows of the target that have a match.
pub fn matched_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new(format!("{HIDDEN}matched row"), DataType::UInt64, true)]))
}

impl Binder<'_> {
    pub(super) fn bind_merge(
        &mut self,
        merge: &Merge,
        table: ChangedTable<'_>,
        bound: &mut BoundChange,
    ) -> Result<()> {
        let rows = self.bind_query(&build::select_all(merge.source.clone()), None)?;
        let names = unique_names(rows.fields().iter().map(|field| field.name().clone()));
        let mut query = ChangeQuery::new(Role::Source, rows)?;
        let columns = plan_columns(&query.plan).into_iter().zip(&names);
        query.plan = project(query.plan, columns.map(|(it, name)| it.alias(name)).collect())?;
        let alias = visible_name(&merge.source).unwrap_or_else(|| Ident::new(UNNAMED));
        let schema = match &merge.source {
            ast::TableFactor::Table { name, alias: None, args: None, .. } => other_schema(name),
            ast::TableFactor::Derived { alias: Some(alias), .. } => alias.at.clone(),
            _ => None,
        };
        let side = Side { alias, schema };
        let condition = match &merge.condition {
            MergeCondition::On(condition) => ast::Expr::clone(condition),
            MergeCondition::Using(keys) => build::conjunction(keys.iter().map(|key| {
                let of = |alias| ast::Expr::CompoundIdentifier(vec![alias, key.clone()]);
                build::eq(of(table.side().alias), of(side.alias.clone()))
            })),
        };
        let clauses = merge.clauses.iter().map(|it| resolve_action(it, table, &side, &names));
        let clauses = clauses.collect::<Result<Vec<_>, Error>>()?;
        let (plan, types) = (query.plan.clone(), query.logical_types.clone());
        bound.queries.push(query);
        self.bind_merge_clauses(
            MergeSource { side, plan, types, condition },
            &clauses,
            table,
            bound,
        )
    }

    pub(super) fn bind_merge_clauses(
        &mut self,
        source: MergeSource,
        clauses: &[ResolvedClause],
        table: ChangedTable<'_>,
        bound: &mut BoundChange,
    ) -> Result<()> {
        bound.layout = Layout::new(clauses, table);
        let (side, target) = (table.side(), table.bind_rows()?);
        let spool = qualify(add_columns(source.plan, vec![lit(0_u64).alias(ROW_ID)])?, SPOOL)?;
        let mut given = source.side.bind(spool, &source.types, Some(&Scope::new(&target, None)))?;
        if bound.verb == Verb::Insert {
            let columns = &mut given.columns_mut()[..source.types.len()];
            columns.iter_mut().for_each(|column| column.visibility = Visibility::Qualified);
        }
        let right = RightSide { input: given.clone(), is_lateral: false };
        let on = ast::JoinConstraint::On(source.condition);
        let matched = self.join(target.clone(), right, JoinType::Inner, &on, None)?;
        let (mut others, ids) = (target, spool_of(matched_schema())?);
        let is_matched = last_column(&others.plan).eq(last_column(&ids));
        others.plan = join_plans(others.plan, ids, JoinType::LeftAnti, Some(is_matched))?;
        for (rows, role, input, sides) in [
            (Rows::Matched, Role::Matched, matched, vec![&side, &source.side]),
            (Rows::TargetOnly, Role::TargetOnly, others, vec![&side]),
            (Rows::SourceOnly, Role::SourceOnly, given, vec![&source.side]),
        ] {
            if rows == Rows::Matched || clauses.iter().any(|clause| clause.rows == rows) {
                let items = ClauseItems::new((clauses, rows), &bound.layout, table, &sides);
                bound.queries.push(items.bind(role, |it| self.bind_beside(&input, &it, None))?);
            }
        }
        Ok(())
    }
}

/// Gives an action the columns and the values that it does not list. `names` are those of `source`.
fn resolve_action(
    written: &MergeClause,
    changed: ChangedTable<'_>,
    source: &Side,
    names: &[String],
) -> Result<ResolvedClause, Error> {
    let (table, mut clause) = (changed.definition, written.clause.clone());
    let columns: Vec<&String> = match written.columns {
        MergeColumns::Listed => return changed.resolve_clause(&clause),
        MergeColumns::ByName => names.iter().collect(),
        MergeColumns::All if are_reordered(table, names) => names.iter().collect(),
        _ => table.assignable_columns().iter().map(|it| table.schema.field(*it).name()).collect(),
    };
    let values = match written.columns {
        MergeColumns::Unnamed => clause.assignments.drain(..).map(|it| it.value).collect(),
        _ => names.iter().map(|name| Some(source.column(name))).collect(),
    };
    clause.assignments = assign(columns.iter().copied().map(build::object_name).collect(), values)?;
    if written.columns == MergeColumns::All {
        check_positions(&columns, names)?;
    }
    changed.resolve_clause(&clause)
}

/// Rejects assigning a source column to a target column of another name.
fn check_positions(targets: &[&String], sources: &[String]) -> Result<(), Error> {
    let Some((target, source)) = find_misplaced(targets, sources).next() else {
        return Ok(());
    };
    Err(Error::sql(format!(
        "`*` would assign `{source}` to `{target}`: the names of the columns differ, so they are matched by position"
    ))
    .hint("list the columns, or give them the names of the target in a subquery")
    .hint("to match them by position anyway: UPDATE BY POSITION, INSERT BY POSITION"))
}
