//! Case-insensitive identifier resolution: columns match in any case, keep their spelling, and need
//! no quotes.
//!
//! DataFusion folds unquoted identifiers to lower case and then requires an exact match. Once the
//! columns of all tables are known, each unquoted identifier that differs from a column only in
//! case is replaced by the quoted name of that column. That includes aliases; `result_names.rs`
//! restores their spelling in the result.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    ExceptSelectItem, ExcludeSelectItem, Expr, Ident, Join, JoinConstraint, JoinOperator,
    ObjectName, ObjectNamePart, Query, Select, SelectItem, Statement as SqlStatement, TableAlias,
    TableFactor, VisitorMut, WildcardAdditionalOptions,
};

use crate::optimizer::any_node;
use crate::sql::ast::build;
use crate::sql::ast::visit::{has, visit_expressions, walk_mut};
use crate::sql::desugar::{exclude, factors};

/// Spellings by lower-case name.
pub(crate) type Spelling = HashMap<String, String>;

/// The last parts of all names that a statement mentions in its expressions, in lower case.
pub(crate) fn mentioned(statement: &Statement) -> HashSet<String> {
    sql_of(statement).map(mentioned_in).unwrap_or_default()
}

/// [`mentioned`], of plain SQL.
pub(crate) fn mentioned_in(statement: &SqlStatement) -> HashSet<String> {
    let mut names = HashSet::new();
    let _ = visit_expressions(statement, |expr| {
        let name = match expr {
            Expr::Identifier(ident) => Some(ident),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        names.extend(name.map(|name| name.value.to_lowercase()));
        ControlFlow::<()>::Continue(())
    });
    names
}

/// The tables that a query makes in its WITH, in lower case.
pub(crate) fn ctes_of(query: &Query) -> impl Iterator<Item = String> {
    let with = query.with.iter().flat_map(|with| &with.cte_tables);
    with.map(|cte| cte.alias.name.value.to_lowercase())
}

/// Whether a subquery of a plan names columns of the query around it.
///
/// # Errors
/// None of its own.
pub(crate) fn has_outer_references(plan: &LogicalPlan) -> datafusion::common::Result<bool> {
    any_node(plan, |node| Ok(node.contains_outer_reference()))
}

pub(crate) fn sql_of(statement: &Statement) -> Option<&SqlStatement> {
    match statement {
        Statement::Statement(statement) => Some(statement),
        Statement::Explain(explain) => sql_of(&explain.statement),
        _ => None,
    }
}

/// The SQL of a statement, also below EXPLAIN.
pub(crate) fn sql_of_mut(statement: &mut Statement) -> Option<&mut SqlStatement> {
    match statement {
        Statement::Statement(statement) => Some(statement),
        Statement::Explain(explain) => sql_of_mut(&mut explain.statement),
        _ => None,
    }
}

/// Gives names of tables without quotes the spelling of the session's table that they mean.
pub(crate) fn resolve_table_case(statement: &mut Statement, tables: &[String]) {
    struct Tables<'a> {
        tables: &'a [String],
        /// Tables of a WITH have no other name.
        ctes: HashSet<String>,
    }
    impl Tables<'_> {
        fn spell(&self, name: &mut ObjectName) {
            let [ObjectNamePart::Identifier(ident)] = &mut name.0[..] else { return };
            let lower = ident.value.to_lowercase();
            if ident.quote_style.is_some() || self.ctes.contains(&lower) {
                return;
            }
            let is_it = |table: &&String| table.to_lowercase() == lower;
            match self.tables.iter().filter(is_it).collect::<Vec<_>>()[..] {
                [only] if *only != lower => *ident = build::name(only.clone()),
                _ => {}
            }
        }
    }
    impl VisitorMut for Tables<'_> {
        type Break = ();

        fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
            self.ctes.extend(ctes_of(query));
            ControlFlow::Continue(())
        }

        fn post_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
            self.spell(name);
            ControlFlow::Continue(())
        }
    }
    if !tables.iter().any(|table| table.contains(char::is_uppercase)) {
        return;
    }
    let Some(statement) = sql_of_mut(statement) else { return };
    let mut spelling = Tables { tables, ctes: HashSet::new() };
    let _ = walk_mut(statement, &mut spelling);
    if let SqlStatement::Drop { names, .. } = statement {
        names.iter_mut().for_each(|name| spelling.spell(name));
    }
}

/// A name without quotes, its parts joined by points.
pub(crate) fn written_name(name: &ObjectName) -> String {
    let parts = name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str()));
    parts.collect::<Vec<_>>().join(".")
}

/// The name under which a view is stored. It includes the schema, unless that is the default one.
pub(crate) fn view_key(name: &ObjectName) -> String {
    let key = written_name(name).to_lowercase();
    let qualifier = ["", "", "public.", "datafusion.public."].get(name.0.len()).unwrap_or(&"");
    key.strip_prefix(qualifier).unwrap_or(&key).to_string()
}

/// Gives every name in the statement its spelling.
///
/// `columns` are the names of all columns of all tables; `hidden` those that `*` must not show, in
/// the tables named `hidden_in`.
pub(crate) fn spell<'a>(
    statement: &mut Statement,
    columns: impl Iterator<Item = &'a str>,
    hidden: &HashMap<String, Vec<String>>,
) {
    let Some(statement) = sql_of_mut(statement) else { return };
    let mut spelling = Spelling::new();
    let mut lower_case = HashSet::new();
    for column in columns {
        let lower = column.to_lowercase();
        if lower == column {
            lower_case.insert(lower);
        } else {
            spelling.entry(lower).or_insert_with(|| column.to_string());
        }
    }
    let mut aliases = AliasCollector::default();
    let _ = walk_mut(statement, &mut aliases);
    for alias in aliases.columns {
        let lower = alias.to_lowercase();
        if lower != alias && !lower_case.contains(&lower) {
            spelling.entry(lower).or_insert(alias);
        }
    }
    // A name that some table has in lower case as well is left to the user's quotes.
    spelling.retain(|lower, _| !lower_case.contains(lower));
    super::result_names::record_aliases(statement, &spelling);
    let mut resolver = CaseResolver { spelling, tables: aliases.tables, hidden };
    let _ = walk_mut(statement, &mut resolver);
}

/// Gives columns one spelling where tables of a session differ in it: a table that writes `Id` where another has
/// `id` is read under the names of the other. A name without quotes could mean only one of them; whoever writes
/// `"Id"` knows them apart.
pub(crate) fn unify(statement: &mut Statement, tables: &[(String, Vec<String>)]) {
    let Some(statement) = sql_of_mut(statement) else { return };
    let mut common: HashMap<String, &str> = HashMap::new();
    for column in tables.iter().flat_map(|(_, columns)| columns) {
        let lower = column.to_lowercase();
        let spelled = common.entry(lower).or_insert(column);
        if column.to_lowercase() == *column {
            *spelled = column;
        }
    }
    let is_common = |column: &String| common[&column.to_lowercase()] == column;
    let is_apart = |columns: &[String]| {
        columns.iter().map(|column| column.to_lowercase()).collect::<HashSet<_>>().len()
            == columns.len()
    };
    let differing =
        tables.iter().filter(|(_, columns)| !columns.iter().all(is_common) && is_apart(columns));
    let selected: HashMap<&str, Box<Query>> = differing
        .map(|(table, columns)| {
            let item = |column: &String| SelectItem::ExprWithAlias {
                expr: Expr::Identifier(build::name(column)),
                alias: build::name(common[&column.to_lowercase()]),
            };
            let relation = build::table(build::name(table).into(), None, None);
            (
                table.as_str(),
                Box::new(build::select_query(build::select(columns.iter().map(item), [relation]))),
            )
        })
        .collect();
    let old_names: HashSet<&String> =
        tables.iter().flat_map(|(_, columns)| columns).filter(|name| !is_common(name)).collect();
    let is_quoted = |name: &Ident| name.quote_style.is_some() && old_names.contains(&name.value);
    let names_old = has(&*statement, |expr| match expr {
        Expr::Identifier(name) => is_quoted(name),
        Expr::CompoundIdentifier(parts) => parts.iter().any(is_quoted),
        _ => false,
    });
    if !selected.is_empty() && !names_old {
        let _ = walk_mut(statement, &mut CaseUnifier { selected, ctes: HashSet::new() });
    }
}

/// Puts queries in the place of tables.
struct CaseUnifier<'a> {
    selected: HashMap<&'a str, Box<Query>>,
    ctes: HashSet<String>,
}

impl VisitorMut for CaseUnifier<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.ctes.extend(ctes_of(query));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        let TableFactor::Table { name, alias, args: None, sample, .. } = table else {
            return ControlFlow::Continue(());
        };
        let [ObjectNamePart::Identifier(ident)] = &name.0[..] else {
            return ControlFlow::Continue(());
        };
        let found =
            self.selected.iter().find(|(table, _)| table.eq_ignore_ascii_case(&ident.value));
        if let Some((_, query)) = found.filter(|_| !self.ctes.contains(&ident.value.to_lowercase()))
        {
            let own = build::alias(ident.clone());
            *table = TableFactor::Derived {
                lateral: false,
                subquery: query.clone(),
                alias: Some(alias.take().unwrap_or(own)),
                sample: sample.take(),
            };
        }
        ControlFlow::Continue(())
    }
}

/// Collects the aliases of a statement.
#[derive(Default)]
struct AliasCollector {
    columns: Vec<String>,
    tables: HashSet<String>,
}

impl VisitorMut for AliasCollector {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                self.columns.push(alias.value.clone());
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } = table
        {
            self.tables.insert(alias.name.value.to_lowercase());
        } else if let TableFactor::Table { name, .. } = table {
            self.tables.extend(
                name.0
                    .iter()
                    .filter_map(|part| part.as_ident().map(|ident| ident.value.to_lowercase())),
            );
        }
        ControlFlow::Continue(())
    }
}

struct CaseResolver<'a> {
    spelling: Spelling,
    tables: HashSet<String>,
    hidden: &'a HashMap<String, Vec<String>>,
}

impl CaseResolver<'_> {
    fn ident(&self, ident: &mut Ident) {
        if ident.quote_style.is_some() {
            return;
        }
        if let Some(spelled) = self.spelling.get(&ident.value.to_lowercase()) {
            ident.value.clone_from(spelled);
            ident.quote_style = Some('"');
        }
    }

    fn name(&self, name: &mut ObjectName) {
        if let Some(ObjectNamePart::Identifier(ident)) = name.0.last_mut() {
            self.ident(ident);
        }
    }

    fn table_alias(&self, alias: &mut TableAlias) {
        alias.columns.iter_mut().for_each(|column| self.ident(&mut column.name));
    }

    fn wildcard(&self, options: &mut WildcardAdditionalOptions) {
        match &mut options.opt_exclude {
            Some(ExcludeSelectItem::Single(name)) => self.name(name),
            Some(ExcludeSelectItem::Multiple(names)) => {
                names.iter_mut().for_each(|name| self.name(name));
            }
            None => {}
        }
        if let Some(ExceptSelectItem { first_element, additional_elements }) =
            &mut options.opt_except
        {
            self.ident(first_element);
            additional_elements.iter_mut().for_each(|ident| self.ident(ident));
        }
        if let Some(replace) = &mut options.opt_replace {
            for item in &mut replace.items {
                self.ident(&mut item.column_name);
                // The planner compares it with columns as it stands.
                if item.column_name.quote_style.is_none() {
                    item.column_name.value = item.column_name.value.to_lowercase();
                }
            }
        }
    }

    /// Columns that exist only because they are mentioned stay out of `*`.
    fn hide(&self, select: &mut Select) {
        let hidden: Vec<ObjectName> = factors(&select.from)
            .filter_map(|table| match table {
                TableFactor::Table { name, .. } => {
                    name.0.first().and_then(ObjectNamePart::as_ident)
                }
                _ => None,
            })
            .filter_map(|ident| self.hidden.get(&ident.value))
            .flatten()
            .collect::<HashSet<_>>()
            .into_iter()
            .map(|column| ObjectName::from(vec![build::name(column)]))
            .collect();
        if hidden.is_empty() {
            return;
        }
        for item in &mut select.projection {
            if let SelectItem::Wildcard(options) = item {
                exclude(options, &hidden);
            }
        }
    }
}

impl VisitorMut for CaseResolver<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let Some(with) = &mut query.with {
            with.cte_tables.iter_mut().for_each(|cte| self.table_alias(&mut cte.alias));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        self.hide(select);
        for item in &mut select.projection {
            match item {
                SelectItem::ExprWithAlias { alias, .. } => self.ident(alias),
                SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                    self.wildcard(options);
                }
                _ => {}
            }
        }
        for join in select.from.iter_mut().flat_map(|from| &mut from.joins) {
            if let Some(JoinConstraint::Using(columns)) = constraint_of(join) {
                columns.iter_mut().for_each(|column| self.name(column));
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } = table
        {
            self.table_alias(alias);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Identifier(ident) => self.ident(ident),
            Expr::CompoundIdentifier(parts) => {
                let is_table = parts
                    .first()
                    .is_some_and(|first| self.tables.contains(&first.value.to_lowercase()));
                parts.iter_mut().skip(usize::from(is_table)).for_each(|part| self.ident(part));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// What a join joins by, if it may say so.
pub(crate) fn constraint_of(join: &mut Join) -> Option<&mut JoinConstraint> {
    match &mut join.join_operator {
        JoinOperator::Join(constraint)
        | JoinOperator::Inner(constraint)
        | JoinOperator::Left(constraint)
        | JoinOperator::LeftOuter(constraint)
        | JoinOperator::Right(constraint)
        | JoinOperator::RightOuter(constraint)
        | JoinOperator::FullOuter(constraint)
        | JoinOperator::Semi(constraint)
        | JoinOperator::LeftSemi(constraint)
        | JoinOperator::RightSemi(constraint)
        | JoinOperator::Anti(constraint)
        | JoinOperator::LeftAnti(constraint)
        | JoinOperator::RightAnti(constraint) => Some(constraint),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sql: &str, columns: &[&str], expected: &str) {
        let mut statement = crate::sql::parser::parse(sql).expect("parses").remove(0).statement;
        spell(&mut statement, columns.iter().copied(), &HashMap::new());
        assert_eq!(statement.to_string(), expected);
    }

    #[test]
    fn columns_keep_their_spelling() {
        check(
            "SELECT amount, t.amount, \"amount\" FROM t WHERE AMOUNT > 1",
            &["Amount"],
            "SELECT \"Amount\", t.\"Amount\", \"amount\" FROM t WHERE \"Amount\" > 1",
        );
        check(
            "SELECT sum(x) AS Total FROM t ORDER BY total",
            &["x"],
            "SELECT sum(x) AS \"Total\" FROM t ORDER BY \"Total\"",
        );
        check(
            "SELECT sum(total) AS Total FROM t",
            &["total"],
            "SELECT sum(total) AS Total FROM t |> RENAME \"total\" AS \"Total\"",
        );
        check("SELECT region.a FROM region", &["Region"], "SELECT region.a FROM region");
    }
}
