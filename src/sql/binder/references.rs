//! What a statement refers to, found without a session: its parameters and the tables it reads.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::path::MAIN_SEPARATOR;

use datafusion::sql::parser::{CopyToSource, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, ObjectName, ObjectNamePart, Query,
    Statement as SqlStatement, TableFactor, Value, Visitor,
};
use datafusion::sql::sqlparser::tokenizer::Location;

use crate::sql::ast::build;
use crate::sql::ast::visit::walk;
use crate::sql::macros::is_variable;
use crate::sql::parser::location_parameters;
use crate::sql::parser::markers::{ANSWER_OF, is_marker};
use crate::sql::statement::table_names::{CteScopes, is_in_main};

/// The key of a parameter: its name or number without the sign before it.
pub(crate) fn parameter_key(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    let Value::Placeholder(placeholder) = &value.value else { return None };
    Some(placeholder.trim_start_matches(['$', ':', '@', '?']))
}

/// The distinct keys of the parameters that need a value, in the order of the text.
pub(crate) fn parameters(statement: &DfStatement) -> Vec<String> {
    if let DfStatement::Statement(sql) = statement {
        // These keep their parameters for later.
        match sql.as_ref() {
            SqlStatement::Prepare { .. } | SqlStatement::CreateFunction(_) => return Vec::new(),
            SqlStatement::CreateMacro { name, .. } if !is_variable(&name.to_string()) => {
                return Vec::new();
            }
            _ => {}
        }
    }
    let mut found = References::collect(statement).parameters;
    let _ = location_parameters::substitute(&mut statement.clone(), &mut |key| {
        found.push((Location::empty(), key.to_string()));
        Ok(String::new())
    });
    found.sort_by_key(|(location, _)| *location);
    distinct(found.into_iter().map(|(_, key)| key))
}

/// The distinct unqualified names of the tables that a statement reads, as they are written.
pub(crate) fn table_names(statement: &DfStatement) -> Vec<String> {
    distinct(References::collect(statement).tables.into_iter())
}

fn distinct(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = HashSet::new();
    names.filter(|name| seen.insert(name.clone())).collect()
}

#[derive(Default)]
struct References {
    parameters: Vec<(Location, String)>,
    tables: Vec<String>,
    scopes: CteScopes,
}

impl References {
    fn collect(statement: &DfStatement) -> Self {
        let mut references = References::default();
        match statement {
            DfStatement::Explain(explain) => return References::collect(&explain.statement),
            DfStatement::Statement(sql) => {
                if let SqlStatement::ExplainTable { table_name, .. } = sql.as_ref() {
                    references.add_table(table_name);
                }
                let _ = walk(sql, &mut references);
            }
            DfStatement::CopyTo(copy) => match &copy.source {
                CopyToSource::Relation(name) => references.add_table(name),
                CopyToSource::Query(query) => {
                    let _ = walk(query, &mut references);
                }
            },
            _ => {}
        }
        references
    }

    fn add_table(&mut self, name: &ObjectName) {
        let unqualified = &name.0[usize::from(is_in_main(name))..];
        let [ObjectNamePart::Identifier(name)] = unqualified else { return };
        let lower = name.value.to_lowercase();
        let is_location = match name.quote_style {
            Some('\'') => true,
            Some(_) => lower.contains(['/', MAIN_SEPARATOR, '.', '*']),
            None => lower == "stdin",
        };
        if !is_location && !self.scopes.contains(name) {
            self.tables.push(name.value.clone());
        }
    }

    /// Adds the tables of a statement in FROM, such as `(DESCRIBE t)`, which is held as a string.
    fn add_nested_tables(&mut self, args: &[FunctionArg]) {
        if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(sql)))] = args
            && let Some(Ok(nested)) = build::text_of(&sql.value).map(crate::sql::parser::parse)
        {
            self.tables.extend(nested.iter().flat_map(|parsed| table_names(&parsed.statement)));
        }
    }
}

impl Visitor for References {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.scopes.enter(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.scopes.leave();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        match table {
            TableFactor::Table { name, args: None, .. } => self.add_table(name),
            TableFactor::Table { name, args: Some(args), .. }
                if is_marker(&name.to_string(), ANSWER_OF) =>
            {
                self.add_nested_tables(&args.args);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        if let (Some(key), Expr::Value(value)) = (parameter_key(expr), expr) {
            self.parameters.push((value.span.start, key.to_string()));
        }
        ControlFlow::Continue(())
    }
}
