//! CREATE TABLE, VIEW, MACRO, TYPE and SEQUENCE.

use std::fmt;

use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, DataType, EnumMember, Expr, Ident, MacroDefinition, ObjectName, Query,
    TableConstraint,
};
use swath_common::units::quote_literal;

use super::table_names::as_location;
use crate::ast::build;
use crate::binder::identifiers::normalize;

pub const DELTA_HINT: &str = "to create a Delta table: CREATE TABLE 'path' (id BIGINT, day DATE) USING delta PARTITIONED BY (day)";

/// What CREATE does if the name is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfExists {
    Fail,
    Keep,
    Replace,
}

impl IfExists {
    pub(crate) fn new(or_replace: bool, if_not_exists: bool) -> Self {
        match (or_replace, if_not_exists) {
            (_, true) => IfExists::Keep,
            (true, false) => IfExists::Replace,
            (false, false) => IfExists::Fail,
        }
    }

    /// The start of a statement, up to the name. `object` is a keyword such as `TABLE`.
    fn format_head(self, is_temporary: bool, object: &str) -> String {
        let temporary = if is_temporary { "TEMPORARY " } else { "" };
        match self {
            IfExists::Fail => format!("CREATE {temporary}{object}"),
            IfExists::Keep => format!("CREATE {temporary}{object} IF NOT EXISTS"),
            IfExists::Replace => format!("CREATE OR REPLACE {temporary}{object}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateTable {
    pub name: ObjectName,
    pub if_exists: IfExists,
    pub is_temporary: bool,
    pub columns: Vec<ColumnDef>,
    pub constraints: Vec<TableConstraint>,
    pub comment: Option<String>,
    /// The partition columns, if it has `USING delta`.
    pub delta_keys: Option<Vec<String>>,
    pub query: Option<Box<Query>>,
    /// Whether it was written as SELECT ... INTO, whose computed columns have other names.
    pub is_select_into: bool,
}

impl CreateTable {
    pub fn new(name: ObjectName, if_exists: IfExists, query: Option<Box<Query>>) -> Self {
        CreateTable {
            name,
            if_exists,
            is_temporary: false,
            columns: Vec::new(),
            constraints: Vec::new(),
            comment: None,
            delta_keys: None,
            query,
            is_select_into: false,
        }
    }

    /// Removes its foreign keys, and returns whether it had any.
    pub fn remove_foreign_keys(&mut self) -> bool {
        let is_key = |it: &mut TableConstraint| matches!(it, TableConstraint::ForeignKey(_));
        let mut count = self.constraints.extract_if(.., is_key).count();
        for column in &mut self.columns {
            let keys = column
                .options
                .extract_if(.., |it| matches!(it.option, ColumnOption::ForeignKey(_)));
            count += keys.count();
        }
        count > 0
    }

    /// A query without rows that has its columns. A generated one needs no declared type.
    pub fn select_no_rows(&self) -> Query {
        let is_location = as_location(&self.name).is_some();
        let name = |column: &ColumnDef| match is_location {
            true => build::name(&column.name.value),
            false => build::name(normalize(&column.name)),
        };
        let (mut stored, mut items) = (Vec::new(), Vec::new());
        for column in &self.columns {
            let value = generated_value(column).unwrap_or_else(|| {
                let null = build::cast(build::null(), column.data_type.clone());
                stored.push(build::item(null, name(column)));
                Expr::Identifier(name(column))
            });
            items.push(build::item(value, name(column)));
        }
        let mut rows = build::select(stored, []);
        rows.selection = Some(build::boolean(false));
        build::select_from(items, build::derived(build::select_query(rows), None))
    }
}

pub fn is_generated(column: &ColumnDef) -> bool {
    let is_computed =
        |option| matches!(option, &ColumnOption::Generated { .. }) && !is_identity(option);
    column.options.iter().any(|it| is_computed(&it.option))
}

/// `GENERATED ... AS IDENTITY`
pub(crate) fn is_identity(option: &ColumnOption) -> bool {
    matches!(option, ColumnOption::Generated { generation_expr: None, .. })
}

/// The expression of a generated column, with the type of the column if it declares one.
pub(super) fn generated_value(column: &ColumnDef) -> Option<Expr> {
    let value = column.options.iter().find_map(|it| match &it.option {
        ColumnOption::Generated { generation_expr, .. } => generation_expr.clone(),
        _ => None,
    })?;
    Some(match &column.data_type {
        DataType::Unspecified => value,
        declared => build::cast(value, declared.clone()),
    })
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    pub name: ObjectName,
    pub if_exists: IfExists,
    pub is_temporary: bool,
    pub is_materialized: bool,
    /// New names for the first columns of the query.
    pub columns: Vec<Ident>,
    pub query: Box<Query>,
}

impl CreateView {
    /// Its query, with its names for the columns.
    pub fn renamed_query(&self) -> Query {
        let query = Query::clone(&self.query);
        if self.columns.is_empty() {
            return query;
        }
        let alias = build::alias_with_columns(Ident::new("renamed"), self.columns.iter().cloned());
        build::select_all(build::derived(query, Some(alias)))
    }
}

impl fmt::Display for CreateView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let object = if self.is_materialized { "MATERIALIZED VIEW" } else { "VIEW" };
        write!(f, "{} {}", self.if_exists.format_head(self.is_temporary, object), self.name)?;
        if !self.columns.is_empty() {
            write!(f, " ({})", join(&self.columns))?;
        }
        write!(f, " AS {}", self.query)
    }
}

/// CREATE MACRO or CREATE FUNCTION.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateMacro {
    pub name: ObjectName,
    pub if_exists: IfExists,
    pub is_temporary: bool,
    /// One for each number of parameters.
    pub forms: Vec<MacroForm>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct MacroForm {
    pub parameters: Vec<MacroParameter>,
    pub body: MacroDefinition,
    pub return_type: Option<DataType>,
    /// Whether it returns NULL if an argument is NULL.
    pub is_strict: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct MacroParameter {
    pub name: Ident,
    pub data_type: Option<DataType>,
    pub default: Option<Expr>,
}

impl fmt::Display for CreateMacro {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_function = |form: &MacroForm| form.is_strict || form.return_type.is_some();
        let is_function = self.forms.iter().any(is_function);
        let format_form = |form: &MacroForm| {
            let parameters = form.parameters.iter().map(|parameter| {
                let mut text = parameter.name.to_string();
                text.extend(parameter.data_type.iter().map(|it| format!(" {it}")));
                let sign = if is_function { "=" } else { ":=" };
                text.extend(parameter.default.iter().map(|it| format!(" {sign} {it}")));
                text
            });
            let mut text = format!("({})", join(parameters));
            text.extend(form.return_type.iter().map(|it| format!(" RETURNS {it}")));
            text.push_str(if form.is_strict { " STRICT" } else { "" });
            match &form.body {
                MacroDefinition::Expr(value) if is_function => format!("{text} RETURN {value}"),
                MacroDefinition::Expr(value) => format!("{text} AS {value}"),
                MacroDefinition::Table(query) => format!("{text} AS TABLE {query}"),
            }
        };
        let object = if is_function { "FUNCTION" } else { "MACRO" };
        let head = self.if_exists.format_head(self.is_temporary, object);
        write!(f, "{head} {}{}", self.name, join(self.forms.iter().map(format_form)))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateType {
    /// In lower case.
    pub name: String,
    pub if_exists: IfExists,
    pub data_type: DataType,
    /// The query of `ENUM (query)`, with its column cast to strings, until it is evaluated.
    pub labels: Option<Box<Query>>,
}

impl CreateType {
    pub fn set_labels(&mut self, labels: Vec<String>) {
        self.data_type = DataType::Enum(labels.into_iter().map(EnumMember::Name).collect(), None);
        self.labels = None;
    }
}

impl fmt::Display for CreateType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} AS ", self.if_exists.format_head(false, "TYPE"), build::name(&self.name))?;
        let DataType::Enum(members, None) = &self.data_type else { return self.data_type.fmt(f) };
        let label = |member: &EnumMember| {
            let (EnumMember::Name(label) | EnumMember::NamedValue(label, _)) = member;
            quote_literal(label)
        };
        write!(f, "ENUM ({})", join(members.iter().map(label)))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateSequence {
    pub name: ObjectName,
    pub if_exists: IfExists,
    pub is_temporary: bool,
    pub options: SequenceOptions,
}

/// The numbers are as they were written, and may be out of range.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SequenceOptions {
    pub start: Option<String>,
    pub min: Option<String>,
    pub max: Option<String>,
    pub increment: Option<String>,
    pub cycles: bool,
}

fn join(items: impl IntoIterator<Item = impl fmt::Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
