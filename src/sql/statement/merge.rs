//! MERGE lowering: the join condition and the clauses, with explicit columns and values.

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Merge, MergeAction, MergeClause,
    MergeClauseKind, MergeInsertKind, ObjectName, TableFactor,
};

use super::dml::{Action, Assignments, Clause, Rows, lower_assignments, unless_default};
use crate::common::error::{Error, Result};
use crate::sql::ast::build;
use crate::sql::binder::identifiers::written_name;
use crate::sql::parser::markers::BY_NAME;
use crate::sql::parser::markers::merge::{
    ALL_COLUMNS, BY_POSITION, DEFAULT_VALUES, DO_NOTHING, USING_COLUMNS,
};

/// The target or the source, as the statement sees it.
#[derive(Debug)]
pub(crate) struct Side {
    pub alias: Ident,
    /// Set for a table outside the default schema that has no explicit alias.
    pub schema: Option<Ident>,
    pub columns: Vec<String>,
    /// Whether a name without the alias never refers to one of its columns.
    pub needs_qualifier: bool,
}

impl Side {
    pub(crate) fn column(&self, name: Ident) -> Expr {
        Expr::CompoundIdentifier(vec![self.alias.clone(), name])
    }

    fn column_names(&self) -> Vec<ObjectName> {
        self.columns.iter().map(build::object_name).collect()
    }
}

/// A MERGE statement with explicit columns and values.
#[derive(Debug)]
pub(crate) struct LoweredMerge {
    pub condition: Expr,
    pub clauses: Vec<Clause>,
}

/// The name of the target table.
pub(crate) fn target_name(merge: &Merge) -> Option<&ObjectName> {
    match &merge.table {
        TableFactor::Table { name, alias, args: None, version: None, sample: None, .. }
            if alias.as_ref().is_none_or(|alias| alias.columns.is_empty()) =>
        {
            Some(name)
        }
        _ => None,
    }
}

/// The name by which a statement refers to a table in its FROM clause.
pub(crate) fn visible_name(table: &TableFactor) -> Option<Ident> {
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

impl LoweredMerge {
    /// `is_star_by_name` applies to actions with neither BY NAME nor BY POSITION.
    pub(crate) fn new(
        merge: &Merge,
        target: &Side,
        source: &Side,
        is_star_by_name: bool,
    ) -> Result<Self> {
        if merge.clauses.is_empty() {
            return Err(Error::sql("MERGE requires a WHEN clause")
                .hint("add WHEN MATCHED THEN UPDATE WHEN NOT MATCHED THEN INSERT"));
        }
        let clauses = merge
            .clauses
            .iter()
            .map(|clause| lower_clause(clause, target, source, is_star_by_name));
        Ok(LoweredMerge {
            condition: lower_condition(&merge.on, target, source)?,
            clauses: clauses.collect::<Result<_>>()?,
        })
    }
}

fn lower_condition(condition: &Expr, target: &Side, source: &Side) -> Result<Expr> {
    let list = match condition {
        Expr::Function(call) if call.name.to_string() == USING_COLUMNS => &call.args,
        other => return Ok(other.clone()),
    };
    let invalid = || Error::sql("USING requires a list of columns").hint("example: USING (id)");
    let equality = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name))) => {
            Ok(build::eq(target.column(name.clone()), source.column(name.clone())))
        }
        _ => Err(invalid()),
    };
    match list {
        FunctionArguments::List(list) if !list.args.is_empty() => {
            Ok(build::conjunction(list.args.iter().map(equality).collect::<Result<Vec<_>>>()?))
        }
        _ => Err(invalid()),
    }
}

fn lower_clause(
    clause: &MergeClause,
    target: &Side,
    source: &Side,
    is_star_by_name: bool,
) -> Result<Clause> {
    let rows = match clause.clause_kind {
        MergeClauseKind::Matched => Rows::Matched,
        MergeClauseKind::NotMatched | MergeClauseKind::NotMatchedByTarget => Rows::SourceOnly,
        MergeClauseKind::NotMatchedBySource => Rows::TargetOnly,
    };
    let (mut action, mut assignments) = written_action(&clause.action, target)?;
    match assignments.first().map(|(column, _)| written_name(column)).as_deref() {
        Some(DO_NOTHING) => (action, assignments) = (Action::Nothing, Vec::new()),
        Some(DEFAULT_VALUES) => assignments.clear(),
        Some(ALL_COLUMNS | BY_NAME | BY_POSITION) if rows == Rows::TargetOnly => {
            return Err(Error::sql("WHEN NOT MATCHED BY SOURCE has no source row to copy")
                .hint("list the new values: UPDATE SET column = value"));
        }
        Some(marker @ (ALL_COLUMNS | BY_NAME | BY_POSITION)) => {
            let is_by_name = marker == BY_NAME || marker == ALL_COLUMNS && is_star_by_name;
            let columns = if is_by_name { source.column_names() } else { target.column_names() };
            let values = source.columns.iter().map(|name| source.column(build::name(name)));
            assignments = assign(columns, &values.collect::<Vec<_>>())?;
        }
        _ => {}
    }
    Ok(Clause { rows, condition: clause.predicate.clone(), action, assignments })
}

fn assign(columns: Vec<ObjectName>, values: &[Expr]) -> Result<Assignments> {
    if columns.len() != values.len() {
        let (expected, found) = (columns.len(), values.len());
        return Err(Error::sql(format!("MERGE expects {expected} values, got {found}"))
            .hint("list the columns, as in INSERT (a, b) VALUES (x, y), or use INSERT BY NAME"));
    }
    Ok(columns.into_iter().zip(values.iter().map(unless_default)).collect())
}

fn written_action(action: &MergeAction, target: &Side) -> Result<(Action, Assignments)> {
    let unsupported = || {
        Error::unsupported("this form of a MERGE action").hint(
            "use WHEN ... [AND condition] THEN UPDATE SET a = x, DELETE or INSERT (a) VALUES (x)",
        )
    };
    match action {
        MergeAction::Delete { .. } => Ok((Action::Delete, Vec::new())),
        MergeAction::Update(update)
            if update.update_predicate.is_none() && update.delete_predicate.is_none() =>
        {
            Ok((Action::Update, lower_assignments(&update.assignments)?))
        }
        MergeAction::Insert(insert) if insert.insert_predicate.is_none() => {
            let MergeInsertKind::Values(values) = &insert.kind else { return Err(unsupported()) };
            let [row] = &values.rows[..] else { return Err(unsupported()) };
            let columns = match insert.columns.is_empty() {
                true => target.column_names(),
                false => insert.columns.clone(),
            };
            Ok((Action::Insert, assign(columns, &row.content)?))
        }
        _ => Err(unsupported()),
    }
}
