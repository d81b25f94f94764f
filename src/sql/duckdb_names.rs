//! `SET swath.duckdb_names = on`: rewrites a statement so that it gives DuckDB's names and metadata.
//!
//! ```text
//! CREATE TABLE Prices (Close DOUBLE)   CREATE TABLE "Prices" ("Close" DOUBLE)
//! SELECT SUM(n)                        SELECT sum(n)
//! FROM read_csv('a.csv')               FROM read_csv('a.csv', duckdb_names => true)
//! FROM information_schema.tables       FROM system.information_schema.tables
//! ```
//!
//! Invariant: nothing else reads the setting, and only the text that the user wrote is rewritten. So
//! a view or a macro means the same in every session, whichever one defined it.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, ObjectName, ObjectNamePart,
    Query, RenameSelectItem, SelectItem, SetExpr, TableAlias, TableFactor, TableFunctionArgs,
    VisitorMut,
};

use crate::ast::build;
use crate::ast::inspect::{args_of_call, positional, text_in};
use crate::ast::visit::{alias_mut, walk_mut};
use crate::binder::identifiers::{name_parts, view_key};
use crate::desugar::derived_tables::parse_table_name;
use crate::locations::has_file_extension;
use crate::locations::sources::{READ_WITH_DUCKDB_NAMES, is_csv_reader, takes_locations};
use crate::locations::view_location::only_table;
use crate::parser::markers::{DUCKDB_DESCRIBE, DUCKDB_TABLE_INFO, TABLE_INFO};
use crate::parser::parse;
use crate::statement::alter::AlterOperation;
use crate::statement::table_names::{
    DEFAULT_SCHEMA, MAIN_SCHEMA, Replacement, as_location, replace_tables, visit_tables,
};
use crate::statement::{Statement, nested};

/// The database in which DuckDB has its metadata, and so do we in DuckDB's form.
pub const SYSTEM: &str = "system";
pub const INFORMATION_TABLES: [&str; 4] = ["columns", "schemata", "tables", "views"];

/// The metadata functions that have a column `schema_name`.
const WITH_SCHEMA_NAME: [&str; 7] =
    ["columns", "constraints", "indexes", "schemas", "sequences", "tables", "views"];

const SHOW_TABLES: &str = "SELECT DISTINCT table_name AS name FROM information_schema.tables \
    WHERE table_schema = current_schema() ORDER BY name";
const SHOW_ALL_TABLES: &str = "SELECT table_catalog AS database, table_schema AS schema, \
    table_name AS name, list(column_name ORDER BY ordinal_position) AS column_names, \
    list(data_type ORDER BY ordinal_position) AS column_types, table_catalog = 'temp' AS temporary \
    FROM information_schema.columns GROUP BY ALL \
    UNION ALL SELECT *, NULL, NULL, false FROM duckdb_attached_tables() ORDER BY 1, 2, 3";

/// The columns of a description.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Description {
    Describe,
    TableInfo,
}

/// The form of a DESCRIBE that has been rewritten, and the query that it describes.
pub fn find_description(query: &Query) -> Option<(Description, &Query)> {
    let SetExpr::Select(select) = query.body.as_ref() else { return None };
    let TableFactor::Derived { subquery, alias: Some(alias), .. } = &select.from.first()?.relation
    else {
        return None;
    };
    match alias.name.value.as_str() {
        DUCKDB_DESCRIBE => Some((Description::Describe, subquery)),
        DUCKDB_TABLE_INFO => Some((Description::TableInfo, subquery)),
        _ => None,
    }
}

/// `exists` tells whether a name is that of a table or a view.
pub fn rewrite(statement: &mut Statement, exists: &dyn Fn(&ObjectName) -> bool) {
    let innermost = statement.innermost_mut();
    // The file is read by position.
    if matches!(innermost, Statement::Change(it) if it.as_insert().is_some_and(|it| it.is_copy)) {
        return;
    }
    rewrite_statement(innermost, exists);
    visit_tables(statement, &mut |table, _| {
        let Some(mut inner) = nested::to_statement(table).or_else(|| as_table_info(table)) else {
            return;
        };
        rewrite_statement(&mut inner, exists);
        if let Some(query) = nested::to_query(inner) {
            *table = build::derived(query, alias_mut(table).and_then(Option::take));
        }
    });
    replace_metadata_tables(statement, exists);
    let _ = walk_mut(statement, &mut Names { exists, reader_depth: 0 });
}

/// Rewrites what depends on the kind of a statement.
fn rewrite_statement(innermost: &mut Statement, exists: &dyn Fn(&ObjectName) -> bool) {
    let keep_new_name = |name: &mut ObjectName| {
        // In quotes, it would not refer to a table that has its name in another case.
        if !exists(name)
            && let Some(ObjectNamePart::Identifier(last)) = name.0.last_mut()
        {
            keep_case(last);
        }
    };
    match innermost {
        Statement::AlterTable(alter) => alter.operations.iter_mut().for_each(|it| match it {
            AlterOperation::AddColumn { column, .. } => keep_case(&mut column.name),
            AlterOperation::RenameColumn { new, .. } => keep_case(new),
            _ => {}
        }),
        Statement::CreateTable(table) => {
            keep_new_name(&mut table.name);
            table.columns.iter_mut().for_each(|column| keep_case(&mut column.name));
        }
        Statement::CreateView(view) => view.columns.iter_mut().for_each(keep_case),
        Statement::Describe(query) if find_description(query).is_none() => mark_description(query),
        Statement::Rename(rename) => keep_new_name(&mut rename.new),
        Statement::Show(words) if view_key(&words.clone().into()) == "all.tables" => {
            *innermost = parse_query(SHOW_ALL_TABLES).into();
        }
        Statement::Show(words) if exists(&words.clone().into()) => {
            let mut query = build::select_table(words.clone().into());
            mark_description(&mut query);
            *innermost = Statement::Describe(query.into());
        }
        Statement::ShowTables => *innermost = parse_query(SHOW_TABLES).into(),
        _ => {}
    }
}

fn replace_metadata_tables(statement: &mut Statement, exists: &dyn Fn(&ObjectName) -> bool) {
    replace_tables(statement, &mut |table| {
        let key = view_key(table.name);
        if let Some(name) = key.strip_prefix("information_schema.") {
            let parts = [SYSTEM, "information_schema", name].map(Ident::new);
            return INFORMATION_TABLES
                .contains(&name)
                .then(|| Replacement::Table(parts.to_vec().into()));
        }
        let is_call = table.argument_count == Some(0) || !table.is_cte && !exists(table.name);
        key.strip_prefix("duckdb_").filter(|it| is_call && WITH_SCHEMA_NAME.contains(it))?;
        let schema = as_in_duckdb(build::identifier("schema_name"));
        let sql = format!("SELECT * REPLACE ({schema} AS schema_name) FROM {key}()");
        Some(Replacement::Query(parse_query(&sql).into()))
    });
}

/// The DESCRIBE that `pragma_table_info('t')` stands for.
fn as_table_info(table: &TableFactor) -> Option<Statement> {
    let TableFactor::Table { name, args: Some(call), .. } = table else { return None };
    let ("pragma_table_info", [only]) = (view_key(name).as_str(), &call.args[..]) else {
        return None;
    };
    let described = parse_table_name(text_in(positional(only)?)?)?;
    let alias = build::alias(Ident::new(TABLE_INFO));
    Some(Statement::Describe(build::select_all(build::table(described, None, Some(alias))).into()))
}

/// The query for SHOW with these words, if they are ALL TABLES. It has DuckDB's form in any session.
pub fn show_all_tables(words: &[Ident]) -> Option<Statement> {
    let mut statement = Statement::Show(words.to_vec());
    rewrite(&mut statement, &|_| false);
    statement.as_query().is_some().then_some(statement)
}

fn parse_query(sql: &str) -> Query {
    match parse(sql).ok().and_then(|mut statements| statements.pop()) {
        Some(Statement::Query(query)) => *query,
        _ => unreachable!("the text is a valid query"),
    }
}

fn as_in_duckdb(schema: Expr) -> Expr {
    let is_default = build::eq(schema.clone(), build::text(DEFAULT_SCHEMA));
    build::case([(is_default, build::text(MAIN_SCHEMA))], Some(schema))
}

fn mark_description(query: &mut Query) {
    let is_table_info = matches!(query.body.as_ref(), SetExpr::Select(select)
        if matches!(&select.from[..], [only] if matches!(&only.relation,
            TableFactor::Table { alias: Some(alias), .. } if alias.name.value == TABLE_INFO)));
    let marker = if is_table_info { DUCKDB_TABLE_INFO } else { DUCKDB_DESCRIBE };
    *query =
        build::select_all(build::derived(query.clone(), Some(build::alias(Ident::new(marker)))));
}

/// The table or view of a query that has all of its columns.
pub fn described_table(query: &Query) -> Option<&ObjectName> {
    only_table(query).filter(|(_, args)| args.is_none()).map(|(name, _)| name)
}

fn keep_case(name: &mut Ident) {
    if name.value.contains(|letter: char| letter.is_ascii_uppercase()) {
        name.quote_style = name.quote_style.or(Some('"'));
    }
}

fn keep_column_case(alias: &mut TableAlias) {
    alias.columns.iter_mut().for_each(|column| keep_case(&mut column.name));
}

struct Names<'a> {
    exists: &'a dyn Fn(&ObjectName) -> bool,
    /// Time travel has the name of its table as a subquery in a reader, which must stay as it is.
    reader_depth: usize,
}

fn is_reader(table: &TableFactor) -> bool {
    matches!(table, TableFactor::Table { name, args: Some(_), .. } if takes_locations(&view_key(name)))
}

impl VisitorMut for Names<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let ctes = query.with.iter_mut().flat_map(|with| &mut with.cte_tables);
        ctes.for_each(|cte| keep_column_case(&mut cte.alias));
        let mut first = query.body.as_mut();
        while let SetExpr::SetOperation { left, .. } = first {
            first = left;
        }
        if let SetExpr::Select(select) = first {
            select.projection.iter_mut().for_each(name_item);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        lower_function_name(expr);
        if is_current_schema(expr) {
            *expr = as_in_duckdb(expr.clone());
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.reader_depth += usize::from(is_reader(table));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.reader_depth -= usize::from(is_reader(table));
        alias_mut(table).into_iter().flatten().for_each(keep_column_case);
        match table {
            TableFactor::Table { name, args: Some(call), .. } => rewrite_call(name, &mut call.args),
            TableFactor::Table { name, args, .. } if self.reader_depth == 0 => {
                if let Some(location) = self.find_text_location(name) {
                    let call = vec![build::argument(build::text(location))];
                    *args = Some(TableFunctionArgs { args: call, settings: None });
                    *name = build::object_name(READ_WITH_DUCKDB_NAMES);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl Names<'_> {
    /// The location that a name is, unless its extension rules out CSV.
    fn find_text_location(&self, name: &ObjectName) -> Option<String> {
        let [only] = &name_parts(name)[..] else { return None };
        let lower = only.value.to_lowercase();
        let is_location = as_location(name).is_some()
            || (has_file_extension(&lower) || lower == "stdin") && !(self.exists)(name);
        let is_other =
            [".parquet", ".json", ".jsonl", ".arrow", ".xlsx"].iter().any(|it| lower.ends_with(it));
        (is_location && !is_other).then(|| only.value.clone())
    }
}

/// A column without an alias is named by its text, in which DuckDB writes the names of functions in
/// lower case.
fn lower_function_name(expr: &mut Expr) {
    if let Expr::Function(call) = expr
        && let Some(ObjectNamePart::Identifier(name)) = call.name.0.last_mut()
        && name.quote_style.is_none()
    {
        name.value.make_ascii_lowercase();
    }
}

fn is_current_schema(expr: &Expr) -> bool {
    args_of_call(expr, "current_schema").is_some_and(|args| args.is_empty())
}

fn name_item(item: &mut SelectItem) {
    match item {
        SelectItem::UnnamedExpr(expr) if is_current_schema(expr) => {
            *item = build::item(expr.clone(), build::name("current_schema()"));
        }
        SelectItem::UnnamedExpr(call @ Expr::Function(_))
            if call.to_string().eq_ignore_ascii_case("count(*)") =>
        {
            *item = build::item(call.clone(), build::name("count_star()"));
        }
        SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
            let renames = match &mut options.opt_rename {
                Some(RenameSelectItem::Single(rename)) => std::slice::from_mut(rename),
                Some(RenameSelectItem::Multiple(renames)) => renames,
                None => &mut [],
            };
            renames.iter_mut().for_each(|rename| keep_case(&mut rename.alias));
        }
        _ => {}
    }
}

fn rewrite_call(name: &ObjectName, args: &mut Vec<FunctionArg>) {
    if is_csv_reader(&view_key(name)) {
        let (name, arg) = (Ident::new("duckdb_names"), FunctionArgExpr::Expr(build::boolean(true)));
        let option = FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow };
        // An option of the user comes later, and so takes precedence.
        args.insert(args.len().min(1), option);
    }
}
