//! The places in a statement where tables and views are named.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    Ident, Insert, ObjectName, ObjectNamePart, ObjectType, Query, SetExpr, Statement, TableFactor,
    TableObject, VisitMut, VisitorMut,
};

use crate::common::error::{Error, ErrorCode};
use crate::sql::ast::visit::walk_mut;
use crate::sql::binder::identifiers::{ctes_of, sql_of_mut};

pub(crate) const DEFAULT_SCHEMA: &str = "public";
/// DuckDB's name for the default schema.
pub(crate) const MAIN_SCHEMA: &str = "main";

/// Whether a name is that of the database, in swath, DataFusion or DuckDB.
pub(crate) fn is_database_name(name: &Ident) -> bool {
    ["swath", "datafusion", "memory"].iter().any(|own| name.value.eq_ignore_ascii_case(own))
}

pub(crate) fn undefined_schema(name: &[Ident]) -> Error {
    Error::sql(format!("schema `{}` does not exist", ObjectName::from(name.to_vec())))
        .with_code(ErrorCode::UndefinedObject)
        .hint("FROM duckdb_schemas() lists the schemas, and CREATE SCHEMA adds one")
}

/// The name of the table or view that a statement creates.
pub(crate) fn created_name(statement: &mut DfStatement) -> Option<&mut ObjectName> {
    match statement {
        DfStatement::CreateExternalTable(table) => Some(&mut table.name),
        other => match sql_of_mut(other)? {
            Statement::CreateTable(table) => Some(&mut table.name),
            Statement::CreateView(view) => Some(&mut view.name),
            Statement::Query(query) => match query.body.as_mut() {
                SetExpr::Select(select) => select.into.as_mut().map(|into| &mut into.name),
                _ => None,
            },
            _ => None,
        },
    }
}

/// Calls `change` with each name that refers to an existing table, a view or a location, and with
/// whether a CTE in scope has the same unqualified name. References to CTEs are skipped.
pub(crate) fn change_references(
    tree: &mut impl VisitMut,
    change: &mut dyn FnMut(&mut ObjectName, bool),
) {
    let _ = walk_mut(tree, &mut References { change, scopes: CteScopes::default() });
}

/// The schema of a resolved name, unless it is the default one.
pub(crate) fn other_schema(name: &ObjectName) -> Option<Ident> {
    let schema = name.0.iter().nth_back(1)?.as_ident()?;
    (!schema.value.eq_ignore_ascii_case(DEFAULT_SCHEMA)).then(|| schema.clone())
}

/// Whether a name has the form `main.name`.
pub(crate) fn is_in_main(name: &ObjectName) -> bool {
    matches!(&name.0[..], [ObjectNamePart::Identifier(schema), _]
        if schema.value.eq_ignore_ascii_case(MAIN_SCHEMA))
}

/// Removes `main.` from table functions and from the macros that a statement creates or drops:
/// functions and macros belong to no schema.
pub(crate) fn unqualify_functions(tree: &mut impl VisitMut) {
    fn unqualify(name: &mut ObjectName) {
        if is_in_main(name) {
            name.0.remove(0);
        }
    }
    struct Functions;
    impl VisitorMut for Functions {
        type Break = ();

        fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, args: Some(_), .. } = table {
                unqualify(name);
            }
            ControlFlow::Continue(())
        }

        fn pre_visit_statement(&mut self, statement: &mut Statement) -> ControlFlow<()> {
            match statement {
                Statement::CreateMacro { name, .. } => unqualify(name),
                Statement::CreateFunction(function) => unqualify(&mut function.name),
                Statement::DropFunction(drop) => {
                    drop.func_desc.iter_mut().for_each(|it| unqualify(&mut it.name));
                }
                _ => {}
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(tree, &mut Functions);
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

struct References<'a> {
    change: &'a mut dyn FnMut(&mut ObjectName, bool),
    scopes: CteScopes,
}

impl References<'_> {
    fn visit_name(&mut self, name: &mut ObjectName) {
        let last = name.0.last().and_then(ObjectNamePart::as_ident);
        let has_cte = last.is_some_and(|last| self.scopes.contains(last));
        if !has_cte || name.0.len() > 1 {
            (self.change)(name, has_cte);
        }
    }
}

impl VisitorMut for References<'_> {
    type Break = ();

    fn pre_visit_statement(&mut self, statement: &mut Statement) -> ControlFlow<()> {
        match statement {
            // The names in a macro are resolved where it is called.
            Statement::CreateMacro { .. } | Statement::CreateFunction(_) => {
                return ControlFlow::Break(());
            }
            Statement::AlterTable(alter) => self.visit_name(&mut alter.name),
            Statement::Drop {
                object_type: ObjectType::Table | ObjectType::View | ObjectType::MaterializedView,
                names,
                ..
            } => names.iter_mut().for_each(|name| self.visit_name(name)),
            Statement::ExplainTable { table_name: name, .. }
            | Statement::Insert(Insert { table: TableObject::TableName(name), .. })
            | Statement::ShowCreate { obj_name: name, .. } => self.visit_name(name),
            Statement::ShowColumns { show_options, .. } => {
                let name = show_options.show_in.as_mut().and_then(|it| it.parent_name.as_mut());
                name.into_iter().for_each(|name| self.visit_name(name));
            }
            Statement::Truncate(truncate) => {
                truncate.table_names.iter_mut().for_each(|it| self.visit_name(&mut it.name));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.scopes.enter(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.scopes.leave();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, args: None, .. } = table {
            self.visit_name(name);
        }
        ControlFlow::Continue(())
    }
}
