//! Recognition of queries on the system catalog.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Query, Select, Statement, TableFactor, Visit, Visitor,
};
use datafusion::sql::sqlparser::parser::Parser;
use pgwire::api::Type;
use swath_engine::Session;
use swath_engine::binding::postgres::name_query_columns;

use super::definitions::{DEFINITIONS, KEY_TABLES, words};
use super::dialect::BoundedDialect;
use super::from_clause::{self, Forms};
use super::syntax::{
    column_name, keyword_function, last_part, parameter_key, schema_of, string, string_argument,
    system_name, type_name, unnested,
};
use super::translate::{translate, without_keys};
use super::vectors;
use crate::postgres::values::types;

/// A longer text is not taken for a catalog query. This bounds the depth of its tree.
///
/// Limit (Server): Length of a query of `pg_catalog`
const SQL_BYTES_MAX: usize = 32 << 10;

/// The tables of `information_schema` that the engine has itself.
const ENGINE_TABLES: [&str; 6] =
    ["columns", "parameters", "routines", "schemata", "tables", "views"];

/// The name of the database in those tables.
const ENGINE_DATABASE: &str = "datafusion";

#[derive(Debug)]
pub(crate) struct CatalogQuery {
    /// The translation.
    pub sql: String,
    /// The translation for empty tables of keys, if it reads those.
    pub keyless_sql: Option<String>,
    /// Whether a primary or unique key could affect its result.
    pub may_find_keys: bool,
    /// The highest parameter number, which the translation may have lost.
    pub parameter_count: usize,
    /// The keys of the parameters that are cast, with the types of the casts.
    pub parameter_types: Vec<(String, Type)>,
    /// The names that it passes to `getvariable`.
    pub variables: Vec<String>,
    /// Whether it reads `pg_type`, the only table that holds a `"char"` as a BLOB.
    reads_types: bool,
    /// The lower-case names of the columns that are vectors if they are lists.
    vector_names: BTreeSet<String>,
}

impl CatalogQuery {
    /// Translates a query that uses a system table or function, and none of the user's tables.
    pub(crate) fn recognize(sql: &str, session: &Session) -> Option<Self> {
        if sql.len() > SQL_BYTES_MAX {
            return None;
        }
        let lower = sql.to_lowercase();
        if !words(&lower).any(may_be_system_name) && !from_clause::may_have_scalar_function(&lower)
        {
            return None;
        }
        let (mut query, forms) = parse_query(sql, session)?;
        let query: &mut Query = &mut query;
        let mut usage = Usage { needs_catalog: forms.has_scalar_function, ..Usage::default() };
        if Visit::visit(&*query, &mut usage).is_break() || !usage.runs_in_catalog() {
            return None;
        }
        // The translation replaces the expressions that the names come from.
        name_query_columns(query);
        let vector_names = vectors::find_result_names(query);
        let keyless_sql = without_keys(query).map(|mut keyless| {
            translate(&mut keyless);
            keyless.to_string()
        });
        translate(query);
        Some(CatalogQuery {
            sql: query.to_string(),
            keyless_sql,
            may_find_keys: usage.key_table_count > usage.filtered_count,
            parameter_count: usage.parameter_count,
            parameter_types: usage.parameter_types,
            variables: usage.variables,
            reads_types: usage.reads_types,
            vector_names,
        })
    }

    /// Whether a list in this column of the result is an `int2vector` or an `oidvector`.
    pub(crate) fn may_be_vector(&self, name: &str) -> bool {
        self.vector_names.contains(&name.to_lowercase())
    }

    /// Whether a value of this type can be an `oid` or a `"char"` of a system table.
    pub(crate) fn may_have_system_type(&self, data_type: &DataType) -> bool {
        self.reads_types
            || ![Type::BYTEA, Type::BYTEA_ARRAY].contains(&types::wire_type(data_type, false))
    }
}

/// Parses a query in PostgreSQL's syntax, which may also start with FROM.
fn parse_query(sql: &str, session: &Session) -> Option<(Box<Query>, Forms)> {
    let parse = |text: &str| {
        if text.len() > SQL_BYTES_MAX {
            return None;
        }
        let statements = Parser::parse_sql(&BoundedDialect::default(), text).ok()?;
        let Ok([Statement::Query(mut query)]) = <[Statement; 1]>::try_from(statements) else {
            return None;
        };
        let forms = from_clause::rewrite(&mut query, session);
        Some((query, forms))
    };
    // sqlparser cannot read `FROM t WHERE a`, which the engine prints as `FROM t SELECT * WHERE a`.
    parse(sql).or_else(|| {
        let printed = session.parse(sql).ok()?.pop()?.to_string();
        parse(&printed).filter(|(_, forms)| forms.has_leading_from)
    })
}

fn may_be_system_name(word: &str) -> bool {
    let prefixes = ["pg_", "current_", "has_"];
    let names = [
        "version",
        "information_schema",
        "format_type",
        "set_config",
        "session_user",
        "quote_ident",
    ];
    let is_reg_type = word.trim_start_matches("to_").starts_with("reg")
        && (word.ends_with("class") || word.ends_with("type"));
    prefixes.iter().any(|prefix| word.starts_with(prefix)) || names.contains(&word) || is_reg_type
}

/// Whether a condition holds only for another kind of constraint, such as a foreign key.
fn excludes_keys(condition: &Expr) -> bool {
    let mut conjuncts = vec![condition];
    while let Some(conjunct) = conjuncts.pop() {
        match unnested(conjunct) {
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                conjuncts.extend([&**left, &**right]);
            }
            Expr::BinaryOp { left, op: BinaryOperator::Eq, right }
                if column_name(left) == "contype"
                    && ["'c'", "'f'", "'t'", "'x'"].contains(&right.to_string().as_str()) =>
            {
                return true;
            }
            _ => {}
        }
    }
    false
}

/// Breaks at a table that is not a part of the system catalog.
#[derive(Default)]
struct Usage {
    needs_catalog: bool,
    reads_information_schema: bool,
    reads_types: bool,
    /// Whether it uses the engine's name of the database, or a variable of the client's session.
    needs_engine: bool,
    /// The references to tables that list keys, and how many of them a filter leaves no rows.
    key_table_count: usize,
    filtered_count: usize,
    cte_names: Vec<String>,
    variables: Vec<String>,
    parameter_count: usize,
    parameter_types: Vec<(String, Type)>,
}

impl Usage {
    fn runs_in_catalog(&self) -> bool {
        self.needs_catalog || self.reads_information_schema && !self.needs_engine
    }
}

impl Visitor for Usage {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        self.cte_names.extend(ctes.map(|cte| cte.alias.name.value.to_lowercase()));
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        let joined = select.from.iter().flat_map(|it| it.joins.iter().map(|join| &join.relation));
        let has_constraints = select.from.iter().map(|it| &it.relation).chain(joined).any(|it| {
            matches!(it, TableFactor::Table { name, .. } if last_part(name) == "pg_constraint")
        });
        if has_constraints && select.selection.as_ref().is_some_and(excludes_keys) {
            self.filtered_count += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        let TableFactor::Table { name, args, .. } = factor else {
            return ControlFlow::Continue(());
        };
        let table = last_part(name);
        self.reads_types |= table == "pg_type";
        self.key_table_count += usize::from(KEY_TABLES.iter().any(|it| it.0 == table));
        let is_generator = ["generate_series", "unnest"].contains(&table.as_str());
        match schema_of(name).as_deref() {
            _ if name.to_string().starts_with('\'') => return ControlFlow::Break(()),
            Some("pg_catalog") => self.needs_catalog = true,
            Some("information_schema") if DEFINITIONS.contains_key(system_name(name).as_str()) => {
                self.needs_catalog |= !ENGINE_TABLES.contains(&table.as_str());
                self.reads_information_schema = true;
                self.needs_engine |= name.to_string().to_lowercase().contains(ENGINE_DATABASE);
            }
            None if self.cte_names.contains(&table) || args.is_some() && is_generator => {}
            None if table.starts_with("pg_") && DEFINITIONS.contains_key(table.as_str()) => {
                self.needs_catalog = true;
            }
            _ => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        match expr {
            // It changes a sequence of the user.
            Expr::Function(call) if last_part(&call.name) == "setval" => {
                return ControlFlow::Break(());
            }
            Expr::Function(call) => {
                self.needs_catalog |= schema_of(&call.name).as_deref() == Some("pg_catalog")
                    || DEFINITIONS.contains_key(last_part(&call.name).as_str());
                if last_part(&call.name) == "getvariable" {
                    self.needs_engine = true;
                    self.variables.extend(string_argument(call));
                }
            }
            Expr::BinaryOp { left, op: BinaryOperator::Eq, right }
                if column_name(left).contains("catalog") =>
            {
                self.needs_engine |= **right == string(ENGINE_DATABASE);
            }
            Expr::Cast { expr, data_type, .. } => {
                let name = type_name(data_type);
                self.needs_catalog |= name.starts_with("reg");
                let key = parameter_key(expr).map(str::to_string);
                self.parameter_types.extend(key.zip(types::by_name(&name)));
            }
            _ => {
                let number = parameter_key(expr).and_then(|key| key.parse().ok());
                self.parameter_count = self.parameter_count.max(number.unwrap_or(0));
                self.needs_engine |= parameter_key(expr).is_some() && number.is_none();
            }
        }
        // `user` may be a column.
        self.needs_catalog |= keyword_function(expr).is_some_and(|name| name != "user");
        ControlFlow::Continue(())
    }
}
