//! Rewrites the forms of FROM that the rest of the translation does not know.
//!
//! ```text
//! FROM pg_class                     SELECT * FROM pg_class
//! SELECT * FROM current_schema() s  SELECT * FROM LATERAL (SELECT current_schema() AS s) AS s
//! ```

use std::ops::ControlFlow;
use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{
    Ident, ObjectName, Query, Select, SelectFlavor, SelectItem, SetExpr, TableFactor, VisitMut,
    VisitorMut, WildcardAdditionalOptions,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;
use swath_engine::Session;
use swath_engine::binding::postgres::is_scalar_function;

use super::definitions::{DEFINITIONS, Definition, words};
use super::syntax::{call_with, last_part, schema_of, table_alias};

/// A SELECT without clauses, whose item is replaced.
static PLAIN_SELECT: LazyLock<Box<Query>> = LazyLock::new(|| {
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql("SELECT NULL");
    parser.and_then(|mut parser| parser.parse_query()).expect("the query is valid")
});

/// What a rewrite has found.
#[derive(Default)]
pub(super) struct Forms {
    pub has_leading_from: bool,
    pub has_scalar_function: bool,
}

/// `session` is that of the client, whose macros take precedence over functions.
pub(super) fn rewrite(query: &mut Query, session: &Session) -> Forms {
    let mut rewriter = Rewriter { session, forms: Forms::default() };
    let _ = VisitMut::visit(query, &mut rewriter);
    rewriter.forms
}

/// A test of a lower-case text that is cheaper than parsing it.
pub(super) fn may_have_scalar_function(sql: &str) -> bool {
    let mut pairs = words(sql).zip(words(sql).skip(1));
    pairs.any(|(before, name)| ["from", "join", "lateral"].contains(&before) && is_scalar(name))
}

fn is_scalar(name: &str) -> bool {
    match DEFINITIONS.get(name) {
        Some(definition) => !matches!(definition, Definition::Table(_)),
        None => is_scalar_function(name),
    }
}

struct Rewriter<'a> {
    session: &'a Session,
    forms: Forms,
}

impl Rewriter<'_> {
    fn names_scalar_function(&self, name: &ObjectName) -> bool {
        let function = last_part(name);
        is_scalar(&function)
            && match schema_of(name) {
                Some(schema) => schema == "pg_catalog",
                None => !self.session.defines_function(&function),
            }
    }
}

impl VisitorMut for Rewriter<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        if select.flavor == SelectFlavor::FromFirstNoSelect {
            select.projection = vec![SelectItem::Wildcard(WildcardAdditionalOptions::default())];
        }
        self.forms.has_leading_from |= select.flavor != SelectFlavor::Standard;
        select.flavor = SelectFlavor::Standard;
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        let (name, args, alias) = match &*factor {
            TableFactor::Table {
                name, args: Some(call), alias, with_ordinality: false, ..
            } => (name, &call.args, alias),
            TableFactor::Function { name, args, alias, with_ordinality: false, .. } => {
                (name, args, alias)
            }
            _ => return ControlFlow::Continue(()),
        };
        if !self.names_scalar_function(name) {
            return ControlFlow::Continue(());
        }
        // The alias of a function also names its column.
        let alias =
            alias.clone().unwrap_or_else(|| table_alias(Ident::with_quote('"', last_part(name))));
        let expr = call_with(name.clone(), args.clone());
        let mut subquery = Box::new(Query::clone(&PLAIN_SELECT));
        if let SetExpr::Select(select) = subquery.body.as_mut() {
            select.projection = vec![SelectItem::ExprWithAlias { expr, alias: alias.name.clone() }];
        }
        *factor =
            TableFactor::Derived { lateral: true, subquery, alias: Some(alias), sample: None };
        self.forms.has_scalar_function = true;
        ControlFlow::Continue(())
    }
}
