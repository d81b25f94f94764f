//! What a statement refers to, found without a session: its parameters and the tables it reads.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::path::MAIN_SEPARATOR;

use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, ObjectNamePart, Query, TableFactor, Value, Visitor,
};
use datafusion::sql::sqlparser::tokenizer::Location;

use crate::ast::build;
use crate::ast::visit::{visit_expressions_mut, walk};
use crate::params::Params;
use crate::parser::location_parameters;
use crate::statement::Statement;
use crate::statement::change::Verb;
use crate::statement::table_names::{CteScopes, is_in_main};

/// The key of a parameter: its name or number without the sign before it.
pub fn parameter_key(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    let Value::Placeholder(placeholder) = &value.value else { return None };
    Some(placeholder.trim_start_matches(['$', ':', '@', '?']))
}

/// The distinct keys of the parameters that need a value, in the order of the text.
pub fn parameters(statement: &Statement) -> Vec<String> {
    if statement.is_template() {
        return Vec::new();
    }
    let mut found = References::collect(statement).parameters;
    found.extend(location_keys(statement).into_iter().map(|key| (Location::empty(), key)));
    found.sort_by_key(|(location, _)| *location);
    distinct(found.into_iter().map(|(_, key)| key))
}

/// The keys of the parameters that stand for locations.
fn location_keys(statement: &Statement) -> Vec<String> {
    let mut keys = Vec::new();
    let _ = location_parameters::substitute(&mut statement.clone(), &mut |key| {
        keys.push(key.to_string());
        Ok(String::new())
    });
    keys
}

/// Replaces `x = ANY($1)` by `x = $1`, which gives the type of the items. Returns the keys of such
/// parameters, apart from those that have a value.
pub fn compare_with_items(query: &mut Statement, given: &Params) -> Vec<String> {
    let mut keys = Vec::new();
    let _ = visit_expressions_mut(query, |expr| {
        if let Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right } =
            expr
            && let Some(key) = parameter_key(right).filter(|key| !given.contains_key(*key))
        {
            keys.push(key.to_string());
            *expr =
                build::binary(left.as_ref().clone(), compare_op.clone(), right.as_ref().clone());
        }
        ControlFlow::<()>::Continue(())
    });
    keys
}

/// The distinct unqualified names of the tables that a statement reads, as they are written.
pub fn table_names(statement: &Statement) -> Vec<String> {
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
    fn collect(statement: &Statement) -> Self {
        let mut references = References::default();
        // All but an INSERT read the table that they change.
        if let Statement::Change(change) = statement
            && !matches!(change.verb(), Verb::Insert | Verb::Truncate)
        {
            references.add_table(&change.table);
        }
        let _ = walk(statement, &mut references);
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
        if let TableFactor::Table { name, args: None, .. } = table {
            self.add_table(name);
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
