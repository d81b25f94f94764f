//! Table binding: resolves the names, views, locations and values of a statement as it meets them.
//! Each location becomes the name of a table that the session then opens.
//!
//! ```text
//! FROM 'sales/**/*.csv'              ->  FROM "__swath_1" AS "sales"
//! FROM read_csv('a.csv', skip => 2)  ->  FROM "__swath_2" AS "a"
//! ```
//!
//! This step only rewrites the syntax tree; it opens no file.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::path::MAIN_SEPARATOR;
use std::sync::{Arc, LazyLock};

use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, DataType as SqlType, Expr, FunctionArg, FunctionArgExpr, Ident,
    ObjectName, ObjectNamePart, Query, TableFactor, TableFunctionArgs, UnaryOperator, Value,
    VisitorMut,
};
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::units::format_count;
pub(crate) use swath_dataset::options::READ_WITH_DUCKDB_NAMES;
use swath_dataset::options::{OptionValue, ParseType, ReadOptions};
use swath_dataset::table_functions::listed::{ListedFunction, SHEETS};
use swath_formats::{FORMATS, InputFormat};
use swath_functions::annotation;

use super::view_location::only_source;
use crate::ast::build;
use crate::ast::inspect::{args_of_call, positional};
use crate::ast::visit::{Both, flow, result, visit_expressions_mut, walk_mut};
use crate::binder::identifiers::{name_parts, view_key};
use crate::desugar::{Clauses, derived_tables};
use crate::parser::markers::PREFIX;
use crate::statement::table_names::{
    CteScopes, change_references, other_schema, qualify_references,
};
use crate::statement::{Statement, nested};
use crate::types::type_names::bind_time_zone;

/// Whether `table` replaces a location, as `"__swath_1"` does.
pub(crate) fn is_location_table(table: &TableReference) -> bool {
    table.table().strip_prefix(PREFIX).is_some_and(|id| id.parse::<u64>().is_ok())
}

/// A dataset that a statement reads.
#[derive(Debug, Clone)]
pub struct Source {
    /// The number that errors refer to.
    pub id: u64,
    /// The name that replaces it in the statement.
    pub table: String,
    /// The locations.
    pub locations: Vec<String>,
    /// The options.
    pub options: ReadOptions,
    /// The options in its call: each name in lower case, with its value as SQL.
    pub written_options: Vec<(String, String)>,
    /// How the statement uses it.
    pub purpose: Purpose,
    /// Set for [`Purpose::Answer`].
    pub statement: Option<Arc<Statement>>,
}

impl Source {
    /// The rows at a location, without options.
    pub fn at(location: impl Into<String>) -> Self {
        Source {
            id: 0,
            table: String::new(),
            locations: vec![location.into()],
            options: ReadOptions::default(),
            written_options: Vec::new(),
            purpose: Purpose::Read,
            statement: None,
        }
    }
}

/// The table functions that hints and completion offer.
pub static TABLE_FUNCTIONS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let readers = FORMATS.iter().map(|format| format.1);
    BEFORE_READ_FUNCTIONS.into_iter().chain(readers).chain(AFTER_READ_FUNCTIONS).collect()
});
const BEFORE_READ_FUNCTIONS: [&str; 18] = [
    "check",
    "delta_scan",
    "diff",
    "files",
    "generate_series",
    "glob",
    "history",
    "iceberg_scan",
    "json_each",
    "json_tree",
    "loads",
    "parquet_file_metadata",
    "parquet_kv_metadata",
    "parquet_metadata",
    "parquet_schema",
    "partitions",
    "postgres_query",
    "postgres_scan",
];
const AFTER_READ_FUNCTIONS: [&str; 6] =
    ["read_blob", "read_json_objects", "read_text", "rejects", SHEETS, "sniff"];

/// How a statement uses a dataset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Its rows.
    Read,
    /// The detected format of its files: `sniff('path')`.
    Sniff,
    /// The same in DuckDB's columns: `sniff_csv('path')`.
    SniffCsv,
    /// Something that needs only its listing, such as `glob('path')` or `read_text('path')`.
    Listed(ListedFunction),
    /// Its invalid rows: `rejects('path')`.
    Rejects,
    /// All of its problems: `check('path')`.
    Check,
    /// Its files: `files('path')`.
    Files,
    /// Its partitions: `partitions('path')`.
    Partitions,
    /// The footers of its Parquet files: `parquet_metadata('path')`.
    Parquet,
    /// The commits of a Delta Lake or Iceberg table: `history('path')`.
    History,
    /// The files in the load record of a table: `loads('path')`.
    Loads,
    /// The rows of a materialized view. The location is the name of the view.
    MaterializedView,
    /// The result of a nested statement, as in `FROM (DESCRIBE t)`. It has no locations.
    Answer,
    /// A table of PostgreSQL. The locations are that of an attached table, or the arguments of
    /// `postgres_scan`, or those of `postgres_query`.
    Postgres,
}

impl Purpose {
    /// Whether the locations of its source are those of files.
    pub fn has_locations(self) -> bool {
        !matches!(self, Purpose::MaterializedView | Purpose::Answer | Purpose::Postgres)
    }

    /// The purpose of a function that is about files and not their rows.
    fn from_function(name: &str) -> Option<Self> {
        match name {
            "sniff" => Some(Purpose::Sniff),
            "sniff_csv" => Some(Purpose::SniffCsv),
            "rejects" => Some(Purpose::Rejects),
            "check" => Some(Purpose::Check),
            "files" => Some(Purpose::Files),
            "partitions" => Some(Purpose::Partitions),
            "parquet_metadata" => Some(Purpose::Parquet),
            "history" => Some(Purpose::History),
            "loads" => Some(Purpose::Loads),
            _ => ListedFunction::named(name).map(Purpose::Listed),
        }
    }
}

/// Whether the first argument of the table function with this lower-case name is a location.
pub fn takes_locations(function: &str) -> bool {
    Purpose::from_function(function).is_some() || ReadOptions::for_function(function).is_some()
}

/// Whether the table function with this lower-case name reads only CSV.
pub(crate) fn is_csv_reader(function: &str) -> bool {
    ReadOptions::for_function(function).is_some_and(|it| it.format.format == Some(InputFormat::Csv))
}

/// What binding needs to know.
pub struct Context<'a> {
    /// Whether a table or view of that name exists, in any case.
    pub table_exists: &'a dyn Fn(&str) -> bool,
    /// Applies the search path to a name. It is told whether a CTE has the unqualified name.
    pub resolve_name: &'a dyn Fn(&mut ObjectName, bool) -> Result<()>,
    /// The query of a view, by lower-case name.
    pub view: &'a dyn Fn(&str) -> Result<Option<Query>>,
    /// Whether a view is read from its stored rows instead of being replaced by its query.
    pub is_materialized: &'a dyn Fn(&str) -> bool,
    /// What to read for a table in an attached database. It has no ID or table name yet.
    pub attached: &'a dyn Fn(&ObjectName) -> Option<Source>,
    /// The time zone of the session.
    pub time_zone: &'a str,
    /// The options under which locations have had rows rejected.
    pub rejecting: &'a dyn Fn(&[String]) -> Option<ReadOptions>,
    /// Options that are set for all locations, by name.
    pub defaults: &'a [(String, OptionValue)],
    /// Replaces a parameter by its value, and leaves other expressions alone.
    pub bind_parameter: &'a dyn Fn(&mut Expr) -> Result<()>,
    /// Replaces a call such as `getenv('HOME')` by its value, and leaves other expressions alone.
    pub bind_session_function: &'a dyn Fn(&mut Expr) -> Result<()>,
    /// Parses the name of a SQL type.
    pub parse_type: ParseType<'a>,
    /// Allocates dataset IDs.
    pub next_id: &'a mut dyn FnMut() -> u64,
}

/// Resolves a statement whose macros are expanded, and returns its locations.
///
/// # Errors
/// When a table function has invalid arguments, or a parameter no value.
pub fn bind(statement: &mut Statement, context: Context<'_>) -> Result<Vec<Source>> {
    let zone = context.time_zone;
    statement.column_types_mut().into_iter().for_each(|it| bind_time_zone(it, zone));
    let mut binder = Binder {
        context,
        sources: Vec::new(),
        ctes: CteScopes::default(),
        views: 0,
        attached_names: Vec::new(),
    };
    result(walk_mut(statement, &mut Both(&mut binder, &mut Clauses::new(zone))))?;
    for name in &binder.attached_names {
        unqualify_attached_columns(statement, name);
    }
    Ok(binder.sources.into_iter().map(|(source, _)| source).collect())
}

/// `shop.orders.id`, `public.orders.id` and `shop.public.orders.id` become `orders.id`.
fn unqualify_attached_columns(statement: &mut Statement, name: &[Ident]) {
    let Some((table, qualifiers)) = name.split_last() else { return };
    let is_same = |one: &Ident, other: &Ident| one.value.eq_ignore_ascii_case(&other.value);
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::CompoundIdentifier(parts) = expr
            && let [written @ .., own, _] = &parts[..]
            && is_same(own, table)
            && written.iter().all(|part| qualifiers.iter().any(|it| is_same(it, part)))
        {
            parts.drain(..parts.len() - 2);
        }
        ControlFlow::<()>::Continue(())
    });
}

/// The table function and the options that a location is written with, if it has any.
type Call = Option<(String, Vec<FunctionArg>)>;

struct Binder<'a> {
    context: Context<'a>,
    sources: Vec<(Source, Call)>,
    ctes: CteScopes,
    /// The views that have been inlined so far.
    views: usize,
    /// The names of the attached tables that have no alias of the user's.
    attached_names: Vec<Vec<Ident>>,
}

/// Limit (Queries): References to views in a statement, including those within views
const VIEWS_MAX: usize = 1000;

impl VisitorMut for Binder<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.ctes.enter(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.ctes.leave();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        flow(self.replace(table))
    }

    // The value is visited in turn.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow((self.context.bind_parameter)(expr))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow((self.context.bind_session_function)(expr))
    }
}

impl Binder<'_> {
    /// Replaces the name of a view with its query, and returns whether the table is one now. A view
    /// that only names a source becomes that source, and so has columns such as `filename`.
    fn expand_view(&mut self, table: &mut TableFactor) -> Result<bool> {
        let TableFactor::Table { name, alias, args: None, sample, .. } = table else {
            return Ok(false);
        };
        let Some(ObjectNamePart::Identifier(ident)) = name.0.last() else { return Ok(false) };
        let lower = view_key(name);
        if ident.quote_style == Some('\'') || name.0.len() == 1 && self.ctes.contains(ident) {
            return Ok(false);
        }
        let Some(mut query) = (self.context.view)(&lower)? else { return Ok(false) };
        self.views += 1;
        if self.views > VIEWS_MAX {
            return Err(self.too_many_views(&lower));
        }
        let alias = alias.clone().unwrap_or_else(|| {
            build::alias_in_schema(build::name(ident.value.to_lowercase()), other_schema(name))
        });
        // A view does not see the CTEs around its name.
        qualify_references(&mut query, &|table| self.ctes.contains(table));
        let is_materialized = (self.context.is_materialized)(&lower);
        if !is_materialized && let Some((source, args)) = only_source(&query) {
            let written_sample = sample.take();
            *table = build::table(source.clone(), args.map(<[_]>::to_vec), Some(alias));
            if let TableFactor::Table { sample, .. } = table {
                *sample = written_sample;
            }
            return Ok(false);
        }
        let query = match is_materialized {
            true => {
                let stored =
                    self.add(vec![lower], ReadOptions::default(), Purpose::MaterializedView, None);
                build::select_all(build::table(build::name(stored).into(), None, None))
            }
            false => query,
        };
        let (subquery, sample) = (Box::new(query), sample.take());
        *table = TableFactor::Derived { lateral: false, subquery, alias: Some(alias), sample };
        Ok(true)
    }

    /// A cycle of views exceeds the limit too.
    fn too_many_views(&self, key: &str) -> Error {
        let mut pending = vec![key.to_string()];
        let mut visited = HashSet::new();
        while let Some(name) = pending.pop() {
            let Ok(Some(mut query)) = (self.context.view)(&name) else { continue };
            let mut found = Vec::new();
            change_references(&mut query, &mut |table, _| found.push(view_key(table)));
            if found.iter().any(|table| table == key) {
                return Error::sql(format!("view `{key}` is defined in terms of itself"));
            }
            pending.extend(found.into_iter().filter(|table| visited.insert(table.clone())));
        }
        let limit = format_count(VIEWS_MAX as u64);
        Error::new(ErrorKind::Limit, format!("too many references to views (limit: {limit})"))
            .hint("store the rows of an inner view with CREATE TABLE AS, or materialize it")
    }

    /// Applies the search path to a name, unless it is that of a CTE.
    fn resolve_name(&self, name: &mut ObjectName) -> Result<()> {
        let has_cte = name_parts(name).last().is_some_and(|table| self.ctes.contains(table));
        if has_cte && name.0.len() == 1 {
            return Ok(());
        }
        (self.context.resolve_name)(name, has_cte)
    }

    /// Gives values to the arguments of a table function, which decide what it reads.
    fn bind_arguments(&self, args: &mut Vec<FunctionArg>) -> Result<()> {
        result(visit_expressions_mut(args, |expr| {
            flow((self.context.bind_parameter)(expr))?;
            flow((self.context.bind_session_function)(expr))
        }))
    }

    /// Replaces a statement such as `(DESCRIBE t)` by the table that will have its result.
    fn replace_statement(&mut self, table: &mut TableFactor) {
        let Some(statement) = nested::to_statement(table) else { return };
        let TableFactor::Table { name, args, .. } = table else { return };
        let id = (self.context.next_id)();
        let source = Source {
            id,
            table: format!("{PREFIX}{id}"),
            locations: Vec::new(),
            purpose: Purpose::Answer,
            statement: Some(Arc::new(statement)),
            ..Source::at("")
        };
        *name = build::name(&source.table).into();
        *args = None;
        self.sources.push((source, None));
    }

    fn replace(&mut self, table: &mut TableFactor) -> Result<()> {
        match table {
            TableFactor::Table { name, args: None, .. } => self.resolve_name(name)?,
            TableFactor::Table { args: Some(TableFunctionArgs { args, .. }), .. }
            | TableFactor::Function { args, .. } => self.bind_arguments(args)?,
            _ => return Ok(()),
        }
        self.replace_statement(table);
        let attached = |name: &ObjectName| {
            let source = (self.context.attached)(name)?;
            let is_iceberg =
                source.purpose == Purpose::Read && source.options.format.table.is_none();
            is_iceberg.then(|| source.locations.concat())
        };
        super::view_location::inline_location(
            table,
            &|name| self.resolve_name(name),
            &attached,
            &|name| {
                let is_other =
                    self.ctes.contains(&Ident::new(name)) || (self.context.is_materialized)(name);
                (self.context.view)(name).ok()?.filter(|_| !is_other)
            },
        )?;
        if self.expand_view(table)? || derived_tables::expand(table)? {
            return Ok(());
        }
        let TableFactor::Table { name, alias, args, .. } = table else { return Ok(()) };
        let (mut purpose, mut call) = (Purpose::Read, None);
        let (locations, options) = match args {
            Some(args) if let Some(arguments) = postgres_arguments(name, &args.args)? => {
                let default_alias = arguments.get(2).cloned().unwrap_or_else(|| name.to_string());
                *alias = alias.take().or_else(|| Some(build::alias(build::name(default_alias))));
                purpose = Purpose::Postgres;
                (arguments, ReadOptions::default())
            }
            Some(args) => {
                let function = name.to_string().to_lowercase();
                let options = if let Some(found) = Purpose::from_function(&function) {
                    purpose = found;
                    match found {
                        Purpose::Listed(_) => ReadOptions::default(),
                        _ => self.defaults(ReadOptions::default())?,
                    }
                } else if let Some(options) = ReadOptions::for_function(&function) {
                    match options.format.format {
                        Some(format) if !format.capabilities().takes_csv_options => options,
                        _ => self.defaults(options)?,
                    }
                } else {
                    return Ok(());
                };
                let (locations, mut options) =
                    self.call(&function, &args.args, options, &mut purpose)?;
                if purpose == Purpose::SniffCsv && args.args.len() > 1 {
                    let written: Vec<_> = args.args[1..].iter().map(ToString::to_string).collect();
                    options.as_written = Some(written.join(", "));
                }
                let is_bare = purpose == Purpose::Rejects && args.args.len() == 1;
                let earlier = is_bare.then(|| (self.context.rejecting)(&locations)).flatten();
                call = Some((function, args.args[1..].to_vec()));
                (locations, earlier.unwrap_or(options))
            }
            None if let Some(source) = (self.context.attached)(name) => {
                let mut parts = name_parts(name);
                if alias.is_none() {
                    self.attached_names.push(parts.clone());
                    *alias = parts.pop().map(build::alias);
                }
                purpose = source.purpose;
                // The tables of an SQLite file have one location.
                call = source.options.format.table.clone().map(|table| (table, Vec::new()));
                (source.locations, source.options)
            }
            None => match self.location_of(name)? {
                Some(location) => (vec![location], self.defaults(ReadOptions::default())?),
                None => return Ok(()),
            },
        };
        if alias.is_none() {
            let default_alias = match purpose {
                Purpose::Listed(_) => name.to_string().to_lowercase(),
                _ => options.format.table.clone().unwrap_or_else(|| stem(&locations[0])),
            };
            *alias = Some(build::alias(build::name(default_alias)));
        }
        *name = ObjectName::from(vec![build::name(self.add(locations, options, purpose, call))]);
        *args = None;
        Ok(())
    }

    fn defaults(&self, mut options: ReadOptions) -> Result<ReadOptions> {
        for (name, value) in self.context.defaults {
            options.set(name, value, self.context.parse_type)?;
        }
        options.mark_as_defaults();
        Ok(options)
    }

    /// The table that replaces a location. Repeated locations share one table.
    fn add(
        &mut self,
        locations: Vec<String>,
        options: ReadOptions,
        purpose: Purpose,
        call: Call,
    ) -> String {
        let key = (&locations, purpose, &call);
        let mut known = self.sources.iter();
        if let Some((known, _)) = known.find(|(it, call)| (&it.locations, it.purpose, call) == key)
        {
            return known.table.clone();
        }
        let id = (self.context.next_id)();
        let table = format!("{PREFIX}{id}");
        let written = call.iter().flat_map(|(_, args)| args).filter_map(as_option);
        let mut written_options =
            Vec::from_iter(written.map(|(name, value)| (name.to_lowercase(), value.to_string())));
        if let Some(table) = &options.format.table {
            written_options.retain(|(name, _)| name != "table");
            written_options.insert(0, ("table".into(), build::text(table).to_string()));
        }
        let source = Source {
            id,
            table: table.clone(),
            locations,
            options,
            written_options,
            purpose,
            statement: None,
        };
        self.sources.push((source, call));
        table
    }

    /// The location that a name refers to, if it is not a table.
    fn location_of(&self, name: &ObjectName) -> Result<Option<String>> {
        let parts: Vec<&Ident> = name.0.iter().filter_map(ObjectNamePart::as_ident).collect();
        if let [only] = parts[..] {
            let known = || self.ctes.contains(only) || (self.context.table_exists)(&only.value);
            return Ok(match only.quote_style {
                Some('\'') => Some(only.value.clone()),
                Some(_) if only.value.contains(['/', MAIN_SEPARATOR, '.', '*']) && !known() => {
                    Some(only.value.clone())
                }
                None if only.value.eq_ignore_ascii_case("stdin") && !known() => {
                    Some("stdin".to_string())
                }
                _ => None,
            });
        }
        // `FROM data.csv`: a schema called data is unlikely.
        let text = parts.iter().map(|part| part.value.as_str()).collect::<Vec<_>>().join(".");
        let extension = parts.last().map_or("", |part| part.value.as_str()).to_lowercase();
        let is_file = InputFormat::is_known_extension(&extension)
            || matches!(extension.as_str(), "gz" | "zst");
        if is_file && !(self.context.table_exists)(&view_key(name)) {
            return Err(Error::sql(format!("table `{text}` does not exist"))
                .with_code(ErrorCode::UndefinedTable)
                .hint(format!("to read a file, quote its path: FROM '{text}'")));
        }
        Ok(None)
    }

    /// Reads the arguments of `read_csv(...)` and similar functions.
    fn call(
        &self,
        function: &str,
        args: &[FunctionArg],
        mut options: ReadOptions,
        purpose: &mut Purpose,
    ) -> Result<(Vec<String>, ReadOptions)> {
        let takes_table = *purpose == Purpose::Loads;
        let mut set = |name: &str, expr: &Expr| -> Result<()> {
            let value = value(expr)?;
            if let Purpose::Listed(listed) = &mut *purpose
                && !listed.take_option(name, &value)?
            {
                return Ok(());
            }
            options.set(name, &value, self.context.parse_type)
        };
        let mut locations = Vec::new();
        for (idx, arg) in args.iter().enumerate() {
            match arg {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(table)))
                    if idx == 0 && takes_table =>
                {
                    locations = vec![table.value.clone()];
                }
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) if idx == 0 => {
                    locations = match value(expr)? {
                        OptionValue::Text(location) => vec![location],
                        OptionValue::List(locations) => locations,
                        _ => return Err(needs_path(function)),
                    };
                }
                option if let Some((name, value)) = as_option(option) => set(&name, value)?,
                FunctionArg::Unnamed(FunctionArgExpr::Expr(table))
                    if idx == 1
                        && InputFormat::for_function(function) == Some(InputFormat::Sqlite) =>
                {
                    set("table", table)?;
                }
                other => {
                    return Err(Error::sql(format!("invalid argument to {function}: {other}"))
                        .hint(format!(
                            "pass options by name: {function}('path', header => true)"
                        )));
                }
            }
        }
        if locations.is_empty() {
            return Err(needs_path(function));
        }
        Ok((locations, options))
    }
}

/// The name and the value of `name => value` or `name = value`.
fn as_option(argument: &FunctionArg) -> Option<(String, &Expr)> {
    match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::BinaryOp {
            left,
            op: BinaryOperator::Eq,
            right,
        })) => Some((left.to_string(), right)),
        FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
            Some((name.value.clone(), value))
        }
        FunctionArg::ExprNamed { name, arg: FunctionArgExpr::Expr(value), .. } => {
            Some((name.to_string(), value))
        }
        _ => None,
    }
}

/// The arguments of `postgres_scan` or `postgres_query`; `None` for another function. The error
/// quotes none, because one may have a password.
fn postgres_arguments(function: &ObjectName, args: &[FunctionArg]) -> Result<Option<Vec<String>>> {
    let function = function.to_string().to_lowercase();
    let (count, usage) = match function.as_str() {
        "postgres_query" => (2, "'attached database', 'SELECT ...'"),
        "postgres_scan" | "postgres_scan_pushdown" => {
            (3, "'postgresql://user@host/database', 'schema', 'table'")
        }
        _ => return Ok(None),
    };
    match args.iter().map(|arg| text_of(positional(arg)?)).collect::<Option<Vec<_>>>() {
        Some(arguments) if arguments.len() == count => Ok(Some(arguments)),
        _ => Err(Error::sql(format!("{function} requires {count} constant strings"))
            .hint(format!("use {function}({usage})"))),
    }
}

fn needs_path(function: &str) -> Error {
    Error::sql(format!("{function} requires a path or a list of paths as its first argument"))
        .hint(format!("use {function}('data/*.csv') or {function}(['a', 'b'])"))
}

/// A literal as the value of an option.
fn value(expr: &Expr) -> Result<OptionValue> {
    let fail = || Error::sql(format!("an option value must be a literal, found {expr}"));
    Ok(match expr {
        Expr::Value(literal) => match &literal.value {
            Value::DoubleQuotedString(text) | Value::EscapedStringLiteral(text) => {
                OptionValue::Text(text.clone())
            }
            Value::Number(text, _) => {
                OptionValue::Number(text.replace('_', "").parse().map_err(|_| fail())?)
            }
            Value::Boolean(flag) => OptionValue::Flag(*flag),
            Value::Null => OptionValue::Null,
            other => OptionValue::Text(build::text_of(other).ok_or_else(fail)?.to_string()),
        },
        // Macros put their arguments in parentheses.
        Expr::Nested(inner) => value(inner)?,
        // A double-quoted string is an identifier to the parser.
        Expr::Identifier(ident) if ident.quote_style == Some('"') => {
            OptionValue::Text(ident.value.clone())
        }
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => match value(expr)? {
            OptionValue::Number(number) => OptionValue::Number(-number),
            _ => return Err(fail()),
        },
        Expr::Array(Array { elem, .. }) => {
            let items = elem.iter().map(|item| text_of(item).ok_or_else(fail));
            OptionValue::List(items.collect::<Result<_>>()?)
        }
        Expr::Dictionary(entries) => {
            let pairs = entries.iter().map(|entry| {
                // `types = {p: DOUBLE}`
                let text = match entry.value.as_ref() {
                    Expr::Identifier(name) => Some(name.value.clone()),
                    other => text_of(other),
                };
                Ok((entry.key.value.clone(), text.ok_or_else(fail)?))
            });
            OptionValue::Map(pairs.collect::<Result<_>>()?)
        }
        // `timestamp => TIMESTAMP '2024-03-01 12:00:00'`, and parameters of such a type.
        Expr::TypedString(typed) => {
            OptionValue::Text(build::text_of(&typed.value.value).ok_or_else(fail)?.to_string())
        }
        Expr::Cast { expr, data_type: SqlType::Timestamp(..) | SqlType::Date, .. } => value(expr)?,
        // `skip = $n` looks like a comparison.
        _ if let Some([guess, ..]) = args_of_call(expr, annotation::NAME).as_deref() => {
            value(guess)?
        }
        // A typed parameter.
        _ if let Some([plain, _]) = args_of_call(expr, "arrow_cast").as_deref() => value(plain)?,
        // Control characters are hard to type: `delim => chr(1)`.
        _ if let Some([code]) = args_of_call(expr, "chr").as_deref() => {
            let OptionValue::Number(code) = value(code)? else { return Err(fail()) };
            let character = u32::try_from(code).ok().and_then(char::from_u32).ok_or_else(fail)?;
            OptionValue::Text(character.to_string())
        }
        Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } => {
            let (left, right) = text_of(left).zip(text_of(right)).ok_or_else(fail)?;
            OptionValue::Text(format!("{left}{right}"))
        }
        _ => return Err(fail()),
    })
}

fn text_of(expr: &Expr) -> Option<String> {
    match value(expr) {
        Ok(OptionValue::Text(text)) => Some(text),
        _ => None,
    }
}

/// The name that a location gets without an alias: `data/sales.csv` is `sales`.
pub fn stem(location: &str) -> String {
    let names: Vec<&str> =
        location.split(['/', MAIN_SEPARATOR]).filter(|part| !part.is_empty()).collect();
    let plain = names
        .iter()
        .rev()
        .find(|name| !name.contains(['*', '?', '[', '{', '=']))
        .copied()
        .unwrap_or("data");
    let stem = plain.split('.').find(|part| !part.is_empty()).unwrap_or(plain);
    stem.to_lowercase()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::DataType;

    use super::*;

    fn check(sql: &str, expected: &str) {
        let mut statement = crate::parser::parse(sql).expect("parses").remove(0);
        let mut id = 0;
        let context = Context {
            bind_session_function: &|_| Ok(()),
            is_materialized: &|_| false,
            resolve_name: &|_, _| Ok(()),
            time_zone: swath_common::time_zone::UTC,
            bind_parameter: &|_| Ok(()),
            attached: &|_| None,
            rejecting: &|_| None,
            table_exists: &|name| name == "known",
            view: &|_| Ok(None),
            defaults: &[],
            parse_type: &|_| Ok((DataType::Int64, None)),
            next_id: &mut || {
                id += 1;
                id
            },
        };
        let found = match bind(&mut statement, context) {
            Ok(sources) => {
                let locations: Vec<_> =
                    sources.iter().map(|source| source.locations.join("+")).collect();
                format!("{} [{}]", statement.as_query().expect("a query"), locations.join(", "))
            }
            Err(error) => error.to_string(),
        };
        assert_eq!(found, expected);
    }

    #[test]
    fn locations_become_tables() {
        check(
            "SELECT * FROM 'a/sales.csv'",
            "SELECT * FROM \"__swath_1\" AS \"sales\" [a/sales.csv]",
        );
        check(
            "SELECT * FROM read_csv(['a.csv', 'b.csv'], delim => ';', skip = 2) t",
            "SELECT * FROM \"__swath_1\" t [a.csv+b.csv]",
        );
        check("SELECT * FROM known", "SELECT * FROM known []");
        check(
            "WITH c AS (SELECT * FROM 'x/*.csv') SELECT * FROM c, 'x/*.csv' y",
            "WITH c AS (SELECT * FROM \"__swath_1\" AS \"x\") SELECT * FROM c, \"__swath_1\" y [x/*.csv]",
        );
        check(
            "SELECT * FROM data.csv",
            "table `data.csv` does not exist\nhint: to read a file, quote its path: FROM 'data.csv'",
        );
        check(
            "SELECT * FROM read_csv('a.csv', hedder => true)",
            "unknown option `hedder`\nhint: did you mean header?",
        );
    }
}
