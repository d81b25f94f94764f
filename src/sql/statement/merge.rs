//! MERGE: its syntax, its clauses with explicit columns and values, and the queries for their rows.

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, Query, SelectItem, TableFactor,
};
use swath_common::error::{Error, Result};

use super::change::{Assignment, Clause, find_misplaced, value_items};
use super::table_names::other_schema;
use crate::ast::build;

#[derive(Debug, Clone, PartialEq)]
pub struct Merge {
    pub source: TableFactor,
    pub condition: MergeCondition,
    pub clauses: Vec<MergeClause>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MergeCondition {
    On(Box<Expr>),
    Using(Vec<Ident>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct MergeClause {
    pub clause: Clause,
    pub columns: MergeColumns,
}

/// Which columns an action assigns, and where their values come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeColumns {
    /// The assignments of the clause say so.
    Listed,
    /// The assignments have values for all columns of the target, and no names.
    Unnamed,
    /// `*`, or no list: the values are those of the source.
    All,
    ByName,
    ByPosition,
}

/// The target or the source, as the statement sees it.
#[derive(Debug, Clone)]
pub struct Side {
    pub alias: Ident,
    /// Set for a table outside the default schema that has no explicit alias.
    pub schema: Option<Ident>,
    pub columns: Vec<String>,
    /// Those that cannot be assigned.
    pub generated: Vec<String>,
    /// Whether a name without the alias never refers to one of its columns.
    pub needs_qualifier: bool,
}

impl Side {
    /// The side for a table in a FROM clause, which the statement knows as `alias`.
    pub fn new(table: &TableFactor, alias: Ident, columns: Vec<String>) -> Self {
        let schema = match table {
            TableFactor::Table { name, alias: None, args: None, .. } => other_schema(name),
            _ => None,
        };
        Side { alias, schema, columns, generated: Vec::new(), needs_qualifier: false }
    }

    pub fn column(&self, name: Ident) -> Expr {
        Expr::CompoundIdentifier(vec![self.alias.clone(), name])
    }

    pub(super) fn assignable_columns(&self) -> impl Iterator<Item = &String> {
        self.columns.iter().filter(|name| !self.generated.contains(name))
    }
}

/// A MERGE statement with explicit columns and values.
#[derive(Debug)]
pub struct LoweredMerge {
    pub condition: Expr,
    pub clauses: Vec<Clause>,
}

/// The name by which a statement refers to a table in its FROM clause.
pub fn visible_name(table: &TableFactor) -> Option<Ident> {
    match table {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::NestedJoin { alias: Some(alias), .. }
        | TableFactor::Pivot { alias: Some(alias), .. }
        | TableFactor::Unpivot { alias: Some(alias), .. }
        | TableFactor::UNNEST { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

/// The same for the first table of a query.
pub fn first_visible_name(query: &Query) -> Option<Ident> {
    visible_name(&query.body.as_select()?.from.first()?.relation)
}

impl LoweredMerge {
    /// `is_star_by_name` applies to actions with neither BY NAME nor BY POSITION.
    pub fn new(merge: &Merge, target: &Side, source: &Side, is_star_by_name: bool) -> Result<Self> {
        let equality =
            |name: &Ident| build::eq(target.column(name.clone()), source.column(name.clone()));
        let condition = match &merge.condition {
            MergeCondition::On(condition) => Expr::clone(condition),
            MergeCondition::Using(names) => build::conjunction(names.iter().map(equality)),
        };
        let lower = |clause| lower_clause(clause, target, source, is_star_by_name);
        Ok(LoweredMerge {
            condition,
            clauses: merge.clauses.iter().map(lower).collect::<Result<_>>()?,
        })
    }

    /// The query for `values` in the matched rows.
    pub fn select_matched(
        &self,
        values: Vec<Expr>,
        target: TableFactor,
        source: TableFactor,
    ) -> Query {
        let operator = JoinOperator::Join(JoinConstraint::On(self.condition.clone()));
        select_joined(value_items(values), target, operator, source)
    }
}

pub(super) fn select_joined(
    items: Vec<SelectItem>,
    target: TableFactor,
    join_operator: JoinOperator,
    source: TableFactor,
) -> Query {
    let mut select = build::select(items, [target]);
    select.from[0].joins.push(Join { relation: source, global: false, join_operator });
    build::select_query(select)
}

/// The query for `values` in the rows of `target` whose `row_id` is not in the column `id` of the
/// table `matched`.
pub fn select_unmatched(
    values: Vec<Expr>,
    target: TableFactor,
    row_id: Expr,
    matched: ObjectName,
) -> Query {
    let matched = build::table(matched, None, None);
    let mut same = build::select(value_items(vec![build::number(1)]), [matched]);
    same.selection = Some(build::eq(build::identifier("id"), row_id));
    let mut select = build::select(value_items(values), [target]);
    let subquery = Box::new(build::select_query(same));
    select.selection = Some(Expr::Exists { subquery, negated: true });
    build::select_query(select)
}

fn lower_clause(
    written: &MergeClause,
    target: &Side,
    source: &Side,
    is_star_by_name: bool,
) -> Result<Clause> {
    let mut clause = written.clause.clone();
    let of_source =
        || source.columns.iter().map(|it| Some(source.column(build::name(it)))).collect();
    let (columns, values) = match written.columns {
        MergeColumns::Listed => return Ok(clause),
        MergeColumns::Unnamed => {
            let values = clause.assignments.drain(..).map(|it| it.value).collect();
            (target.assignable_columns().collect(), values)
        }
        MergeColumns::ByName => (Vec::from_iter(&source.columns), of_source()),
        MergeColumns::All if is_star_by_name => (Vec::from_iter(&source.columns), of_source()),
        MergeColumns::All | MergeColumns::ByPosition => {
            (target.assignable_columns().collect(), of_source())
        }
    };
    clause.assignments = assign(columns.iter().copied().map(build::object_name).collect(), values)?;
    if matches!(written.columns, MergeColumns::All) {
        check_positions(&columns, &source.columns)?;
    }
    Ok(clause)
}

/// Rejects assigning a source column to a target column of another name.
fn check_positions(targets: &[&String], sources: &[String]) -> Result<()> {
    let Some((target, source)) = find_misplaced(targets, sources).next() else {
        return Ok(());
    };
    Err(Error::sql(format!(
        "`*` would assign `{source}` to `{target}`: the names of the columns differ, so they are matched by position"
    ))
    .hint("list the columns, or give them the names of the target in a subquery")
    .hint("to match them by position anyway: UPDATE BY POSITION, INSERT BY POSITION"))
}

pub(crate) fn assign(
    columns: Vec<ObjectName>,
    values: Vec<Option<Expr>>,
) -> Result<Vec<Assignment>> {
    if columns.len() != values.len() {
        let (expected, found) = (columns.len(), values.len());
        return Err(Error::sql(format!("MERGE expects {expected} values, got {found}"))
            .hint("list the columns, as in INSERT (a, b) VALUES (x, y), or use INSERT BY NAME"));
    }
    Ok(columns
        .into_iter()
        .zip(values)
        .map(|(column, value)| Assignment { column, value })
        .collect())
}
