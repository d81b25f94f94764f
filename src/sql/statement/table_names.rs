//! The places in a statement where tables and views are named.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, ObjectNamePart, Query, TableFactor, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::keywords::ALL_KEYWORDS;
use swath_common::error::{Error, ErrorCode};

use super::Statement;
use super::maintain::MaintainedTable;
use crate::ast::build;
use crate::ast::visit::{visit_expressions_mut, walk_mut};
use crate::binder::identifiers::{ctes_of, name_parts};

pub const DEFAULT_SCHEMA: &str = "public";
/// DuckDB's name for the default schema.
pub const MAIN_SCHEMA: &str = "main";

/// Whether a name is that of the database, in swath, DataFusion or DuckDB.
pub fn is_database_name(name: &Ident) -> bool {
    ["swath", "datafusion", "memory"].iter().any(|known| name.value.eq_ignore_ascii_case(known))
}

pub fn undefined_schema(name: &[Ident]) -> Error {
    Error::sql(format!("schema `{}` does not exist", ObjectName::from(name.to_vec())))
        .with_code(ErrorCode::UndefinedObject)
        .hint("FROM duckdb_schemas() lists the schemas, and CREATE SCHEMA adds one")
}

/// The path or URL that a name is, if it is in single quotes.
pub fn as_location(name: &ObjectName) -> Option<&str> {
    let [ObjectNamePart::Identifier(only)] = &name.0[..] else { return None };
    (only.quote_style == Some('\'')).then_some(&only.value)
}

/// A location as the name of a table.
pub fn location_name(location: impl Into<String>) -> ObjectName {
    Ident::with_quote('\'', location).into()
}

impl Statement {
    /// The name of the table or view that it creates.
    pub fn created_name_mut(&mut self) -> Option<&mut ObjectName> {
        match self.innermost_mut() {
            Statement::CreateExternalTable(table) => Some(&mut table.name),
            Statement::CreateTable(table) if matches!(table.as_copy(), Ok(None)) => {
                Some(&mut table.name)
            }
            Statement::CreateView(view) => Some(&mut view.name),
            _ => None,
        }
    }

    /// [`change_references`] for a statement. The names in a macro are resolved where it is called.
    pub fn change_references(&mut self, change: &mut dyn FnMut(&mut ObjectName, bool)) {
        if self.is_template() {
            return;
        }
        let names = match self.innermost_mut() {
            Statement::AlterTable(alter) => vec![&mut alter.table],
            Statement::Change(change) => vec![&mut change.table],
            Statement::Comment(comment) => vec![&mut comment.table],
            Statement::CopyInto(copy) => vec![&mut copy.table],
            Statement::CreateIndex(index) => vec![&mut index.table],
            Statement::Delegated(delegated) => Vec::from_iter(delegated.table_mut()),
            Statement::Drop(drop) if drop.kind.is_relation() => drop.names.iter_mut().collect(),
            Statement::Rename(rename) => vec![&mut rename.old],
            Statement::Maintenance(maintenance) => match &mut maintenance.table {
                MaintainedTable::Name(name) => vec![name],
                MaintainedTable::Location(_) => Vec::new(),
            },
            Statement::RefreshView(name) | Statement::ShowCreate(name) => vec![name],
            _ => Vec::new(),
        };
        names.into_iter().for_each(|name| change(name, false));
        change_references(self, change);
    }
}

/// Calls `change` with each name that refers to an existing table, a view or a location, and with
/// whether a CTE in scope has the same unqualified name. References to CTEs are skipped.
pub fn change_references(tree: &mut impl VisitMut, change: &mut dyn FnMut(&mut ObjectName, bool)) {
    visit_tables(tree, &mut |table, has_cte| {
        if let TableFactor::Table { name, args: None, .. } = table
            && (!has_cte || name.0.len() > 1)
        {
            change(name, has_cte);
        }
    });
}

/// Adds the default schema to some unqualified names, so that nothing else can capture them.
pub fn qualify_references(query: &mut Query, is_wanted: &dyn Fn(&Ident) -> bool) {
    change_references(query, &mut |name, _| {
        if as_location(name).is_none() && matches!(&name_parts(name)[..], [it] if is_wanted(it)) {
            name.0.insert(0, ObjectNamePart::Identifier(Ident::new(DEFAULT_SCHEMA)));
        }
    });
}

/// Calls `visit` with each table in a FROM clause, from the inside out, and with whether a CTE in
/// scope has its unqualified name.
pub(crate) fn visit_tables(
    tree: &mut impl VisitMut,
    visit: &mut dyn FnMut(&mut TableFactor, bool),
) {
    let _ = walk_mut(tree, &mut Tables { visit, scopes: CteScopes::default() });
}

/// The schema of a resolved name, unless it is the default one.
pub fn other_schema(name: &ObjectName) -> Option<Ident> {
    let schema = name.0.iter().nth_back(1)?.as_ident()?;
    (!schema.value.eq_ignore_ascii_case(DEFAULT_SCHEMA)).then(|| schema.clone())
}

/// Whether a name has the form `main.name`.
pub fn is_in_main(name: &ObjectName) -> bool {
    matches!(&name.0[..], [ObjectNamePart::Identifier(schema), _]
        if schema.value.eq_ignore_ascii_case(MAIN_SCHEMA))
}

/// The name of a function or a macro, which belong to no schema.
pub fn without_main(mut name: ObjectName) -> ObjectName {
    name.0.drain(..usize::from(is_in_main(&name)));
    name
}

/// Removes `main.` from table functions.
pub(crate) fn unqualify_functions(tree: &mut impl VisitMut) {
    visit_tables(tree, &mut |table, _| {
        if let TableFactor::Table { name, args: Some(_), .. } = table {
            *name = without_main(name.clone());
        }
    });
}

/// The name and the arguments of a table in a FROM clause.
pub struct NamedTable<'a> {
    pub name: &'a ObjectName,
    /// Set for a table function.
    pub argument_count: Option<usize>,
    /// Whether the name is that of a CTE in scope.
    pub is_cte: bool,
}

/// What takes the place of a table.
pub enum Replacement {
    Table(ObjectName),
    Query(Box<Query>),
}

/// Replaces the tables for which `find` has a replacement. One without an alias gets the last part
/// of its name as that.
pub fn replace_tables(
    tree: &mut impl VisitMut,
    find: &mut dyn FnMut(NamedTable<'_>) -> Option<Replacement>,
) {
    visit_tables(tree, &mut |table, has_cte| {
        let TableFactor::Table { name, alias, args, sample, .. } = table else { return };
        let is_cte = has_cte && name.0.len() == 1;
        let argument_count = args.as_ref().map(|args| args.args.len());
        let Some(replacement) = find(NamedTable { name, argument_count, is_cte }) else { return };
        *alias = alias.take().or_else(|| name_parts(name).pop().map(build::alias));
        match replacement {
            Replacement::Table(new) => (*name, *args) = (new, None),
            Replacement::Query(subquery) => {
                let (alias, sample) = (alias.take(), sample.take());
                *table = TableFactor::Derived { lateral: false, subquery, alias, sample };
            }
        }
    });
}

/// Removes the schema from the columns of a table that has become an alias.
pub fn unqualify_columns(tree: &mut impl VisitMut, schema: &str, table: &str) {
    let _ = visit_expressions_mut(tree, |expr| {
        if let Expr::CompoundIdentifier(parts) = expr
            && let [first, second, _] = &parts[..]
            && first.value.eq_ignore_ascii_case(schema)
            && second.value.eq_ignore_ascii_case(table)
        {
            parts.remove(0);
        }
        ControlFlow::<()>::Continue(())
    });
}

/// A name as SQL, in quotes unless every tool reads it without them.
pub fn quote_name(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        && !ALL_KEYWORDS.contains(&name.to_uppercase().as_str());
    if is_plain { name.to_string() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// The CTEs that are in scope during a traversal.
#[derive(Default)]
pub(crate) struct CteScopes(Vec<Scope>);

/// The CTEs of one enclosing query.
struct Scope {
    names: Vec<String>,
    /// How many of them are visible. They are visited first, and in order.
    visible_count: usize,
}

impl CteScopes {
    pub(crate) fn enter(&mut self, query: &Query) {
        let names: Vec<String> = ctes_of(query).collect();
        let is_recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        // In WITH RECURSIVE, a CTE also sees itself.
        self.0.push(Scope { names, visible_count: usize::from(is_recursive) });
    }

    pub(crate) fn leave(&mut self) {
        self.0.pop();
        if let Some(outer) = self.0.last_mut() {
            outer.visible_count += 1;
        }
    }

    pub(crate) fn contains(&self, name: &Ident) -> bool {
        let lower = name.value.to_lowercase();
        let mut visible = self.0.iter().flat_map(|it| it.names.iter().take(it.visible_count));
        visible.any(|cte| *cte == lower)
    }
}

struct Tables<'a> {
    visit: &'a mut dyn FnMut(&mut TableFactor, bool),
    scopes: CteScopes,
}

impl VisitorMut for Tables<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.scopes.enter(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.scopes.leave();
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        let has_cte = matches!(&*table, TableFactor::Table { name, .. }
            if name.0.last().and_then(|it| it.as_ident()).is_some_and(|it| self.scopes.contains(it)));
        (self.visit)(table, has_cte);
        ControlFlow::Continue(())
    }
}
