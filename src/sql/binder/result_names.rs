//! The case of result columns: an alias keeps the spelling that the user wrote.
//!
//! Within a statement each unquoted name has one spelling (see `identifiers.rs`), so the alias in
//! `Region AS region` is spelled as the column. The spelling of the alias is therefore recorded as
//! a final `|> RENAME "Region" AS "region"`, which becomes a projection after desugaring.

use std::collections::{BTreeMap, HashSet};

use datafusion::sql::sqlparser::ast::{
    Cte, Expr, IdentWithAlias, JoinConstraint, JoinOperator, PipeOperator, Query, Select,
    SelectItem, SetExpr, Statement, TableAlias, TableFactor,
};

use super::identifiers::{Spelling, constraint_of, written_name};
use crate::common::error::Result;
use crate::sql::ast::build;
use crate::sql::desugar::name_of_table;

/// Aliases as they were written, by lower-case name.
type Aliases = BTreeMap<String, String>;

/// The query whose columns are those of a statement's result, or of the table that it creates.
fn result_query(statement: &mut Statement) -> Option<&mut Query> {
    match statement {
        Statement::Query(query) => Some(query),
        Statement::CreateTable(table) if table.columns.is_empty() => table.query.as_deref_mut(),
        Statement::Explain { statement, .. } => result_query(statement),
        _ => None,
    }
}

/// Records the aliases of result columns that `spelling` is about to change.
pub(super) fn record_aliases(statement: &mut Statement, spelling: &Spelling) {
    let Some(query) = result_query(statement) else { return };
    let changed = Resolver { spelling, ctes: Vec::new() }.query(query).into_iter();
    let changed = changed.filter_map(|(lower, written)| {
        let spelled = spelling.get(&lower).unwrap_or(&lower);
        (*spelled != written)
            .then(|| IdentWithAlias { ident: build::name(spelled), alias: build::name(written) })
    });
    let mappings: Vec<IdentWithAlias> = changed.collect();
    if !mappings.is_empty() {
        query.pipe_operators.push(PipeOperator::Rename { mappings });
    }
}

/// Removes the recorded aliases from a statement, and returns them.
pub(crate) fn take_aliases(statement: &mut Statement) -> Vec<IdentWithAlias> {
    let is_case_only = |rename: &IdentWithAlias| {
        rename.ident.value.to_lowercase() == rename.alias.value.to_lowercase()
    };
    let is_recorded = |last: &mut PipeOperator| match last {
        PipeOperator::Rename { mappings } => mappings.iter().all(is_case_only),
        _ => false,
    };
    match result_query(statement).and_then(|query| query.pipe_operators.pop_if(is_recorded)) {
        Some(PipeOperator::Rename { mappings }) => mappings,
        _ => Vec::new(),
    }
}

/// Gives the result columns of a desugared statement the recorded aliases.
pub(crate) fn apply_aliases(
    statement: &mut Statement,
    aliases: &[IdentWithAlias],
    columns_of: &dyn Fn(Query) -> Result<Vec<String>>,
) {
    let (Some(query), false) = (result_query(statement), aliases.is_empty()) else { return };
    // An invalid query is for the planner to report.
    let Ok(columns) = columns_of(query.clone()) else { return };
    // Columns that share a name cannot be selected by it.
    let mut seen = HashSet::new();
    if !columns.iter().all(|column| seen.insert(column.to_lowercase())) {
        return;
    }
    let item = |column: &String| {
        let value = Expr::Identifier(build::name(column));
        match aliases.iter().find(|rename| rename.ident.value == *column) {
            Some(rename) => build::item(value, rename.alias.clone()),
            None => SelectItem::UnnamedExpr(value),
        }
    };
    query.pipe_operators.push(PipeOperator::Select { exprs: columns.iter().map(item).collect() });
}

/// Finds the unquoted aliases that name the columns of queries.
struct Resolver<'a> {
    spelling: &'a Spelling,
    /// The visible common table expressions by lower-case name, innermost last.
    ctes: Vec<(String, Aliases)>,
}

impl Resolver<'_> {
    fn query(&mut self, query: &mut Query) -> Aliases {
        let visible = self.ctes.len();
        for Cte { alias, query, .. } in query.with.iter_mut().flat_map(|with| &mut with.cte_tables)
        {
            let aliases = self.column_list(Some(&*alias)).unwrap_or_else(|| self.query(query));
            self.ctes.push((alias.name.value.to_lowercase(), aliases));
        }
        let mut body = query.body.as_mut();
        while let SetExpr::SetOperation { left, .. } = body {
            body = left.as_mut();
        }
        let aliases = match body {
            SetExpr::Select(select) => self.select(select),
            SetExpr::Query(query) => self.query(query),
            _ => Aliases::new(),
        };
        self.ctes.truncate(visible);
        aliases
    }

    fn select(&mut self, select: &mut Select) -> Aliases {
        let tables = self.tables(select);
        let of_tables = |qualifier: Option<String>| {
            let is_meant = move |name: &str| {
                qualifier.as_ref().is_none_or(|wanted| wanted.eq_ignore_ascii_case(name))
            };
            tables.iter().filter(move |(name, _)| is_meant(name)).flat_map(|(_, own)| own.clone())
        };
        let mut aliases = Aliases::new();
        if select.projection.is_empty() {
            aliases.extend(of_tables(None));
        }
        for item in &select.projection {
            let (qualifier, column) = match item {
                SelectItem::ExprWithAlias { alias, .. } if alias.quote_style.is_none() => {
                    aliases.insert(alias.value.to_lowercase(), alias.value.clone());
                    continue;
                }
                SelectItem::Wildcard(_) => (None, None),
                SelectItem::QualifiedWildcard(table, _) => {
                    (Some(table.to_string().trim_end_matches(".*").replace('"', "")), None)
                }
                SelectItem::UnnamedExpr(Expr::Identifier(column)) => (None, Some(column)),
                SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) if parts.len() == 2 => {
                    (Some(parts[0].value.clone()), Some(&parts[1]))
                }
                _ => continue,
            };
            let column = column.map(|column| column.value.to_lowercase());
            let is_selected = |lower: &String| column.as_ref().is_none_or(|own| own == lower);
            aliases.extend(of_tables(qualifier).filter(|(lower, _)| is_selected(lower)));
        }
        aliases
    }

    /// The name and the aliases of each table whose columns a SELECT can return.
    fn tables(&mut self, select: &mut Select) -> Vec<(String, Aliases)> {
        use JoinOperator::{Anti, LeftAnti, LeftSemi, Semi};
        let mut tables = Vec::new();
        for from in &mut select.from {
            tables.push(self.table(&mut from.relation));
            for join in &mut from.joins {
                if matches!(join.join_operator, Semi(_) | LeftSemi(_) | Anti(_) | LeftAnti(_)) {
                    continue;
                }
                let (name, mut aliases) = self.table(&mut join.relation);
                // A merged column has the name of the left table's.
                match constraint_of(join) {
                    Some(JoinConstraint::Using(keys)) => keys.iter().for_each(|key| {
                        aliases.remove(&written_name(key).to_lowercase());
                    }),
                    Some(JoinConstraint::Natural) => aliases.clear(),
                    _ => {}
                }
                tables.push((name, aliases));
            }
        }
        tables
    }

    fn table(&mut self, table: &mut TableFactor) -> (String, Aliases) {
        let own = name_of_table(table).map(|name| name.value).unwrap_or_default();
        let aliases = match table {
            TableFactor::Derived { subquery, alias, .. } => {
                self.column_list(alias.as_ref()).unwrap_or_else(|| self.query(subquery))
            }
            TableFactor::Table { name, alias, .. } => {
                let name = written_name(name).to_lowercase();
                let cte = self.ctes.iter().rfind(|(known, _)| *known == name);
                let inherited = || cte.map(|(_, aliases)| aliases.clone()).unwrap_or_default();
                self.column_list(alias.as_ref()).unwrap_or_else(inherited)
            }
            _ => Aliases::new(),
        };
        (own, aliases)
    }

    /// The names of a column list, `AS t (a, b)`, that another column's spelling replaces.
    fn column_list(&self, alias: Option<&TableAlias>) -> Option<Aliases> {
        let columns = &alias.filter(|alias| !alias.columns.is_empty())?.columns;
        let unquoted = columns.iter().filter(|column| column.name.quote_style.is_none());
        let names = unquoted.map(|own| (own.name.value.to_lowercase(), own.name.value.clone()));
        Some(names.filter(|(lower, _)| self.spelling.contains_key(lower)).collect())
    }
}
