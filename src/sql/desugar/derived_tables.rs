//! Table functions that stand for a subquery.
//!
//! ```text
//! json_each(j)              LATERAL (SELECT e.key, ... FROM (SELECT unnest(entries of j) AS e))
//! query_table(['a', 'b'])   (SELECT * FROM a UNION ALL SELECT * FROM b)
//! summary(t)                (SELECT the row as a string AS summary, * FROM t)
//! ```

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, Query, SetOperator, SetQuantifier, TableFactor, Value, VisitMut,
};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, Result};
use swath_functions::json::arguments::wrong_arguments;
use swath_functions::json::entries::{COLUMNS, ENTRY, JSON_EACH, JSON_TREE};
use swath_functions::table::summary;

use crate::ast::build;
use crate::ast::inspect::{positional, unparenthesized};
use crate::locations::has_file_extension;
use crate::macros::without_annotation;
use crate::parser::dialect::SwathDialect;
use crate::statement::table_names::visit_tables;

const ROW: &str = "__swath_row";

/// Replaces a call of one of these functions with its subquery, and returns whether it was one.
///
/// # Errors
/// When the arguments are wrong.
pub(crate) fn expand(table: &mut TableFactor) -> Result<bool> {
    let (name, args, alias, with_ordinality, sample) = match &*table {
        TableFactor::Table { name, args: Some(args), alias, with_ordinality, sample, .. } => {
            (name, &args.args, alias, *with_ordinality, sample.clone())
        }
        TableFactor::Function { name, args, alias, with_ordinality, .. } => {
            (name, args, alias, *with_ordinality, None)
        }
        _ => return Ok(false),
    };
    let function = name.to_string().to_lowercase();
    let args: Option<Vec<&Expr>> = args.iter().map(positional).collect();
    let args = args.unwrap_or_default();
    let (query, parameters) = match function.as_str() {
        "json_each" => (json_entries(JSON_EACH, &args), "json [, path]"),
        "json_tree" => (json_entries(JSON_TREE, &args), "json [, path]"),
        "query_table" => (query_table(&args), "name or list of names [, by_name]"),
        "summary" => (summarize_rows(&args), "table or (subquery)"),
        // Macro expansion has replaced the valid calls.
        "query" => (None, "'SELECT ...'"),
        _ => return Ok(false),
    };
    let query = query.ok_or_else(|| wrong_arguments(&format!("{function}({parameters})")))?;
    if with_ordinality {
        return Err(Error::unsupported(format!("WITH ORDINALITY after {function}")));
    }
    let lateral = matches!(function.as_str(), "json_each" | "json_tree");
    let alias = alias.clone().unwrap_or_else(|| build::alias(Ident::new(function)));
    *table =
        TableFactor::Derived { lateral, subquery: Box::new(query), alias: Some(alias), sample };
    Ok(true)
}

/// Replaces the valid calls that name tables, so that those names can be resolved. Returns whether
/// there were any.
pub fn expand_table_names(tree: &mut impl VisitMut) -> bool {
    let mut has_changed = false;
    visit_tables(tree, &mut |table, _| {
        if let TableFactor::Table { name, args: Some(_), .. } | TableFactor::Function { name, .. } =
            table
            && ["query_table", "summary"].contains(&name.to_string().to_lowercase().as_str())
        {
            has_changed |= expand(table).is_ok();
        }
    });
    has_changed
}

fn json_entries(function: &str, args: &[&Expr]) -> Option<Query> {
    let (json, path) = match args {
        [json] => (Expr::clone(json), build::text("$")),
        [json, path] => (Expr::clone(json), Expr::clone(path)),
        _ => return None,
    };
    let entries = build::call("unnest", [build::call(function, [json, path])]);
    let entries = build::select_query(build::select([build::item(entries, Ident::new(ENTRY))], []));
    let column = |name: &str| {
        build::item(build::get_field(Expr::Identifier(Ident::new(ENTRY)), name), Ident::new(name))
    };
    Some(build::select_from(COLUMNS.map(column), build::derived(entries, None)))
}

fn query_table(args: &[&Expr]) -> Option<Query> {
    let (names, quantifier) = match args {
        [names] => (names, SetQuantifier::All),
        [names, Expr::Value(by_name)] => match by_name.value {
            Value::Boolean(true) => (names, SetQuantifier::AllByName),
            Value::Boolean(false) => (names, SetQuantifier::All),
            _ => return None,
        },
        _ => return None,
    };
    let names = match unparenthesized(names) {
        Expr::Array(list) => &list.elem[..],
        name => std::slice::from_ref(name),
    };
    let tables = names.iter().map(|name| Some(*build::select_all(table_named(name)?).body));
    let tables = tables.collect::<Option<Vec<_>>>()?.into_iter();
    let union = |left, right| build::set_operation(left, SetOperator::Union, quantifier, right);
    tables.reduce(union).map(build::query)
}

fn summarize_rows(args: &[&Expr]) -> Option<Query> {
    let [source] = args else { return None };
    let rows = match unparenthesized(source) {
        Expr::Subquery(query) => Query::clone(query),
        name => build::select_all(table_named(name)?),
    };
    let summary = build::call(summary::NAME, [Expr::Identifier(Ident::new(ROW))]);
    let items = [build::item(summary, Ident::new("summary")), build::wildcard()];
    Some(build::select_from(items, build::derived(rows, Some(build::alias(Ident::new(ROW))))))
}

/// The table that an identifier or a string names. A string may also be a location.
fn table_named(name: &Expr) -> Option<TableFactor> {
    let name = match unparenthesized(without_annotation(name)) {
        Expr::Identifier(name) => ObjectName::from(vec![name.clone()]),
        Expr::CompoundIdentifier(parts) => ObjectName::from(parts.clone()),
        Expr::Value(literal) => {
            let text = build::text_of(&literal.value)?;
            let location = || ObjectName::from(vec![Ident::with_quote('\'', text)]);
            parse_table_name(text).unwrap_or_else(location)
        }
        _ => return None,
    };
    Some(build::table(name, None, None))
}

pub(crate) fn parse_table_name(text: &str) -> Option<ObjectName> {
    if has_file_extension(text) {
        return None;
    }
    let dialect = SwathDialect::default();
    let mut parser = Parser::new(&dialect).try_with_sql(text).ok()?;
    let name = parser.parse_object_name(false).ok()?;
    (parser.peek_token().token == Token::EOF).then_some(name)
}
