//! EXPLAIN. A statement that writes is explained by the query that finds its rows.

use datafusion::common::format::ExplainStatementOptions;
use datafusion::sql::sqlparser::ast::{
    Expr, JoinConstraint, JoinOperator, ObjectName, Query, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, TableFactor, WildcardAdditionalOptions,
};
use swath_common::error::{Error, Result};

use super::Statement;
use super::change::{Assignment, Change, ChangeKind, Clause, Rows, Verb, is_default};
use super::delegated::{Delegated, DelegatedKind};
use super::merge::{Merge, MergeColumns, MergeCondition, select_joined, visible_name};
use crate::ast::build;
use crate::binder::identifiers::written_name;

#[derive(Debug, Clone, PartialEq)]
pub struct Explain {
    pub statement: Statement,
    pub view: ExplainView,
    pub options: ExplainStatementOptions,
}

/// How EXPLAIN shows a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ExplainView {
    /// As a tree of operators, or with ANALYZE as stages.
    #[default]
    Tree,
    /// `EXPLAIN STAGES`: split at its exchanges.
    Stages,
    /// `EXPLAIN (FORMAT json)`: the stages as JSON.
    Json,
}

impl Explain {
    /// Whether it asks for one of DataFusion's formats.
    pub fn is_drawn_by_datafusion(&self) -> bool {
        self.options.verbose || self.options.format.is_some()
    }
}

impl Statement {
    /// The part of the statement that only reads, and a description of the write if there is one.
    ///
    /// # Errors
    /// When there is no such part.
    pub fn reading_part(&self) -> Result<(Statement, Option<String>)> {
        let (query, write) = match self {
            Statement::Query(_) | Statement::Describe(_) => return Ok((self.clone(), None)),
            Statement::Delegated(it) if it.kind == DelegatedKind::Show => {
                return Ok((self.clone(), None));
            }
            Statement::Show(name) => return Ok((Delegated::show(name.clone()), None)),
            Statement::ShowCreate(name) => return Ok((Delegated::show_create(name.clone()), None)),
            Statement::ShowTables => {
                let tables = ["information_schema", "tables"].map(build::name).to_vec();
                return Ok((build::select_table(tables.into()).into(), None));
            }
            Statement::CopyTo(copy) => {
                (Some(copy.query.clone()), format!("Write: {}", copy.target))
            }
            Statement::CopyInto(copy) => {
                (Some(copy.query.clone()), format!("Write: {}", written_name(&copy.table)))
            }
            Statement::CreateTable(table) => match table.as_copy()? {
                Some(copy) => (Some(copy.query), format!("Write: {}", copy.target)),
                None => (table.query.clone(), format!("Create table: {}", table.name)),
            },
            Statement::Change(change) => {
                let verb = if change.verb() == Verb::Insert { "Insert" } else { "Modify table" };
                (select_changed_rows(change).map(Box::new), format!("{verb}: {}", change.table))
            }
            _ => (None, String::new()),
        };
        let query =
            query.ok_or_else(|| Error::sql("cannot explain a statement that contains no query"))?;
        Ok((Statement::Query(query), Some(write)))
    }
}

fn select_changed_rows(change: &Change) -> Option<Query> {
    match &change.kind {
        ChangeKind::Insert(insert) => {
            let mut query = Query::clone(insert.source.as_ref()?);
            if let SetExpr::Values(values) = query.body.as_mut() {
                let cells = values.rows.iter_mut().flat_map(|row| &mut row.content);
                cells.filter(|cell| is_default(cell)).for_each(|cell| *cell = build::null());
            }
            Some(query)
        }
        ChangeKind::Filtered(filtered) => {
            Some(change.select_affected(change.target(), select_list([&filtered.clause])))
        }
        ChangeKind::Merge(merge) => Some(select_merged_rows(change.target(), merge)),
    }
}

/// One join that has the rows of all clauses. Only those for matched rows see both of its sides, so
/// the values of the others are not computed.
fn select_merged_rows(target: TableFactor, merge: &Merge) -> Query {
    let clauses = || merge.clauses.iter().map(|written| &written.clause);
    let has_clause = |rows: Rows| clauses().any(|clause| clause.rows == rows);
    let constraint = match &merge.condition {
        MergeCondition::On(condition) => JoinConstraint::On(Expr::clone(condition)),
        MergeCondition::Using(names) => {
            JoinConstraint::Using(names.iter().cloned().map(ObjectName::from).collect())
        }
    };
    let operator = match (has_clause(Rows::TargetOnly), has_clause(Rows::SourceOnly)) {
        (false, false) => JoinOperator::Join(constraint),
        (true, false) => JoinOperator::Left(constraint),
        (false, true) => JoinOperator::Right(constraint),
        (true, true) => JoinOperator::FullOuter(constraint),
    };
    let mut items = select_list(clauses().filter(|clause| clause.rows == Rows::Matched));
    let copies_source = merge.clauses.iter().any(|it| it.columns != MergeColumns::Listed);
    if let Some(source) = visible_name(&merge.source).filter(|it| it.quote_style != Some('\''))
        && (copies_source || has_clause(Rows::SourceOnly))
    {
        let kind = SelectItemQualifiedWildcardKind::ObjectName(source.into());
        items.push(SelectItem::QualifiedWildcard(kind, WildcardAdditionalOptions::default()));
    }
    select_joined(items, target, operator, merge.source.clone())
}

/// The conditions and the new values of some clauses, and one more item for clauses without any.
fn select_list<'a>(clauses: impl IntoIterator<Item = &'a Clause>) -> Vec<SelectItem> {
    let mut items = Vec::new();
    let mut push =
        |value: &Expr, name: &str| items.push(build::item(value.clone(), build::name(name)));
    for clause in clauses {
        clause.condition.iter().for_each(|condition| push(condition, "is chosen"));
        for Assignment { column, value } in &clause.assignments {
            value.iter().for_each(|value| push(value, &format!("new {}", written_name(column))));
        }
    }
    push(&build::boolean(true), "is changed");
    items
}
