//! Name resolution. A name is, in this order: a parameter of a lambda; then for each query from the
//! inside out a column or an alias; and last a whole row.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, DataFusionError, SchemaError, TableReference};
use datafusion::logical_expr::{Expr, lit};
use datafusion::sql::sqlparser::ast::Ident;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_common::values::nested::find_field;

use super::numbered_columns::{find_for_column0, numbering_error};
use crate::binder::identifiers::{is_same_name, normalize};
use crate::binder::plans::{
    contains, find_parts, is_aggregate, is_unnest, is_volatile, is_window, replace_parts,
    to_outer_references,
};
use crate::binder::scope::{Scope, ScopeColumn, prefer};
use crate::binder::select_list::Item;
use crate::binder::{Binder, Interrupt, Result, error_at};
use crate::macros::MacroPart;
use crate::statement::table_names::{
    DEFAULT_SCHEMA, MAIN_SCHEMA, is_database_name, undefined_schema,
};
use crate::types::logical::{LogicalType, with_logical_type};

/// Each alias may double the one before it.
/// Limit (Queries): Aliases that one expression expands to
const ALIAS_COUNT_MAX: usize = 200;

/// What the references to aliases have expanded to.
#[derive(Default)]
pub(in crate::binder) struct AliasUses {
    pub(in crate::binder) count: usize,
    /// One of them that is volatile.
    pub(in crate::binder) volatile: Option<String>,
}

/// A resolved name.
pub(in crate::binder) struct Resolved {
    pub(in crate::binder) expr: Expr,
    /// The name of the column or field, as it was defined.
    pub(in crate::binder) name: String,
    /// How many parts of the name precede the column.
    pub(in crate::binder) qualifier_len: usize,
}

impl Binder<'_> {
    pub(in crate::binder) fn bind_name(
        &mut self,
        parts: &[Ident],
        scope: &Scope<'_>,
    ) -> Result<Resolved> {
        let found = self.resolve_name(parts, scope)?.or_else(|| {
            let [Ident { quote_style: None, value, .. }] = parts else { return None };
            let name = value.to_lowercase();
            // In a query of a table, `user` more likely means a column that is missing.
            let is_keyword =
                name != "user" || scope.chain().all(|it| it.input.columns().is_empty());
            let expr = self.session_value(&name).filter(|_| is_keyword)?;
            Some(Resolved { expr, name, qualifier_len: 0 })
        });
        found.ok_or_else(|| unresolved(parts, scope))
    }

    /// The value of a keyword such as `current_user`, which may be written as a call.
    pub(super) fn session_value(&self, name: &str) -> Option<Expr> {
        Some(lit(match name {
            "current_role" | "current_user" | "session_user" | "user" => self.environment.user?,
            "current_catalog" => self.environment.database,
            "current_schema" => self.environment.schema,
            _ => return None,
        }))
    }

    /// Resolves `[[[database.]schema.]table.]column[.field ...]`.
    pub(in crate::binder) fn resolve_name(
        &mut self,
        parts: &[Ident],
        scope: &Scope<'_>,
    ) -> Result<Option<Resolved>> {
        let Some(mut found) = self.resolve_start(parts, scope)? else { return Ok(None) };
        for field in &parts[found.qualifier_len + 1..] {
            let found_type = scope.type_of(&found.expr)?;
            found.name = match &found_type {
                DataType::Struct(fields) => find_field(fields, &normalize(field))
                    .map_or(&field.value, |at| fields[at].name())
                    .clone(),
                _ => field.value.clone(),
            };
            found.expr = self.bind_field(found.expr, &found.name, scope)?;
            // Only the fields of datasets give their case to a result column. Otherwise the columns
            // of stored views would get other names.
            if self.environment.virtual_columns.is_empty()
                || matches!(found_type, DataType::Map(..))
            {
                found.name = normalize(field);
            }
        }
        Ok(Some(found))
    }

    /// Resolves a name up to its fields.
    fn resolve_start(&mut self, parts: &[Ident], scope: &Scope<'_>) -> Result<Option<Resolved>> {
        let first = &parts[0];
        let parameter = |is_in_macro: bool| {
            let matched = scope.parameters.iter().rfind(|matched| {
                matched.is_in_macro == is_in_macro && is_same_name(&matched.name, &first.value)
            })?;
            Some(Resolved {
                expr: with_logical_type(
                    Expr::LambdaVariable(matched.variable.clone()),
                    matched.logical_type.as_ref(),
                ),
                name: matched.name.clone(),
                qualifier_len: 0,
            })
        };
        if let Some(found) = parameter(false) {
            return Ok(Some(found));
        }
        let mut owners = scope.search_order();
        if let [name] = parts
            && name.quote_style.is_some()
        {
            prefer(&mut owners, |owner| {
                owner
                    .input
                    .find(&[], name)
                    .iter()
                    .any(|at| owner.input.columns()[*at].name == name.value)
                    || owner.items.iter().any(|item| item.is_alias() && item.name == name.value)
            });
        }
        // `s.t.c` means an outer `s.t` rather than an inner `t`, which matches any schema.
        prefer(&mut owners, |owner| names_other_schema(parts, owner));
        let means_numbered_column = |owner: &Scope<'_>| {
            (0..parts.len())
                .any(|len| !find_for_column0(owner.input, &parts[..len], &parts[len]).is_empty())
        };
        for owner in &owners {
            if let Some(found) = self.resolve_in(parts, owner)? {
                return Ok(Some(Resolved {
                    expr: self.seen_from(found.expr, owner, scope)?,
                    ..found
                }));
            }
            // An outer `column0` must not stand in for the first of several numbered columns.
            if self.uses_column0 && means_numbered_column(owner) {
                return Ok(None);
            }
        }
        for owner in owners.iter().filter(|_| parts.len() == 1) {
            let columns = owner.input.columns_in(parts);
            if !columns.is_empty() {
                let fields =
                    columns.iter().flat_map(|column| [lit(&column.name), column.expr.clone()]);
                let row = self.call_builtin("named_struct", fields.collect())?;
                return Ok(Some(Resolved {
                    expr: self.seen_from(row, owner, scope)?,
                    name: normalize(first),
                    qualifier_len: 0,
                }));
            }
        }
        let found = parameter(true).or_else(|| resolve_position(first, scope));
        if found.is_none()
            && !self.uses_column0
            && owners.iter().copied().any(means_numbered_column)
        {
            self.uses_column0 = true;
            return self.resolve_start(parts, scope);
        }
        Ok(found)
    }

    /// Whether the database and the schema of `[[database.]schema.]table` exist. A scope cannot
    /// tell, because it has only the parts that FROM names.
    fn is_known_qualifier(&self, qualifier: &[Ident]) -> bool {
        let databases = self.environment.state.catalog_list();
        let is_database =
            |name: &Ident| is_database_name(name) || databases.catalog(&normalize(name)).is_some();
        let is_schema = |name: &Ident| {
            let all = databases.catalog_names().into_iter().filter_map(|it| databases.catalog(&it));
            all.flat_map(|database| database.schema_names())
                .chain([MAIN_SCHEMA, "information_schema", "pg_catalog"].map(String::from))
                .any(|known| is_same_name(&known, &name.value))
        };
        match qualifier {
            [first, _] => is_schema(first) || is_database(first),
            [database, schema, _] => is_database(database) && is_schema(schema),
            _ => true,
        }
    }

    /// Looks among the columns and aliases of one query. `a.b` is a column of the table `a` if it
    /// can be.
    fn resolve_in(&mut self, parts: &[Ident], owner: &Scope<'_>) -> Result<Option<Resolved>> {
        for qualifier_len in [1, 0, 2, 3].into_iter().filter(|len| *len < parts.len()) {
            let (qualifier, name) = (&parts[..qualifier_len], &parts[qualifier_len]);
            let fits = |value: &Expr| qualifier_len + 1 == parts.len() || has_fields(value, owner);
            let columns =
                owner.input.find(qualifier, name).into_iter().map(|at| &owner.input.columns()[at]);
            let column0 = match find_for_column0(owner.input, qualifier, name)[..] {
                [only] if self.uses_column0 => {
                    Some(ScopeColumn { name: name.value.to_lowercase(), ..only.clone() })
                }
                _ => None,
            };
            let mut columns: Vec<&ScopeColumn> = columns.collect();
            columns.extend(column0.as_ref());
            columns.retain(|column| fits(&column.expr));
            if !columns.is_empty() && !self.is_known_qualifier(qualifier) {
                return Err(error_at(undefined_schema(&parts[..qualifier_len - 1]), &parts[0]));
            }
            let is_hidden = |column: &&ScopeColumn| {
                owner
                    .aliases_hide_all_but
                    .is_some_and(|keys| keys.iter().all(|key| key.expr != column.expr))
            };
            if qualifier.is_empty() && columns.iter().all(is_hidden) {
                let mut items: Vec<_> = owner
                    .items
                    .iter()
                    .filter(|item| {
                        item.is_alias() && is_same_name(&item.name, &name.value) && fits(&item.expr)
                    })
                    .collect();
                prefer(&mut items, |item| item.name == name.value);
                if let Some(item) = items.last() {
                    return Ok(Some(Resolved {
                        expr: self.expand_alias(item)?,
                        name: item.name.clone(),
                        qualifier_len,
                    }));
                }
            }
            prefer(&mut columns, |column| !is_hidden(column));
            match columns[..] {
                [] => {}
                [column] => {
                    let mut expr = column.expr.clone();
                    if let (Expr::Column(reference), Some(span)) = (
                        &mut expr,
                        datafusion::common::Span::try_from_sqlparser_span(parts[0].span),
                    ) {
                        reference.spans_mut().add_span(span);
                    }
                    return Ok(Some(Resolved { expr, name: column.name.clone(), qualifier_len }));
                }
                _ => return Err(error_at(Error::ambiguous(&name.value), name)),
            }
        }
        Ok(None)
    }

    fn expand_alias(&mut self, item: &Item<'_>) -> Result<Expr> {
        self.alias_uses.count += item.alias_count;
        if item.alias_count > ALIAS_COUNT_MAX {
            return Err(Error::sql(
                "expression is too large after expanding aliases that refer to each other",
            )
            .with_code(ErrorCode::LimitExceeded)
            .hint("compute the first ones in a subquery: WITH a AS (SELECT ...) SELECT ...")
            .into());
        }
        if contains(&item.expr, is_volatile) {
            // The analyzer shares only calls without arguments, outside of lambdas and subqueries.
            let cannot_be_shared = |part: &Expr| match part {
                Expr::ScalarFunction(call) if call.args.is_empty() => false,
                Expr::Lambda(lambda) => contains(&lambda.body, is_volatile),
                other => is_volatile(other),
            };
            if contains(&item.expr, cannot_be_shared) {
                return Err(volatile_alias_error(&item.name).into());
            }
            self.alias_uses.volatile = Some(item.name.clone());
        }
        Ok(item.expr.clone())
    }

    /// An expression of the query `owner`, as an expression of that query or of one inside it.
    fn seen_from(&mut self, mut expr: Expr, owner: &Scope<'_>, user: &Scope<'_>) -> Result<Expr> {
        if std::ptr::eq(owner.input, user.input) {
            return Ok(expr);
        }
        if contains(&expr, |part| is_window(part) || is_unnest(part) || is_volatile(part)) {
            return Err(Error::unsupported(
                "in a subquery, the alias of a window function, unnest or a volatile function",
            )
            .hint("compute it in a subquery: WITH a AS (SELECT ...) SELECT ...")
            .into());
        }
        for aggregate in find_parts([&expr], is_aggregate) {
            let reference = self.hand_to_outer_query(aggregate.clone(), owner)?;
            replace_parts(&mut expr, &|part| (*part == aggregate).then(|| reference.clone()))?;
        }
        self.outer_reference_count += 1;
        to_outer_references(expr, owner.schema())
    }

    /// Binds the body of a macro, or one of its arguments in the scope of its call.
    pub(super) fn bind_macro_part(
        &mut self,
        part: MacroPart<'_>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let MacroPart { expr, call_id, is_argument } = part;
        if !is_argument {
            return self.bind_expr(expr, &Scope { macro_call: Some((call_id, scope)), ..*scope });
        }
        let mut calls = std::iter::successors(scope.macro_call, |(_, caller)| caller.macro_call);
        let Some((_, caller)) = calls.find(|(id, _)| *id == call_id) else {
            return self.bind_expr(expr, scope);
        };
        let is_same_query = std::ptr::eq(caller.input, scope.input);
        let mut parameters = scope.parameters.to_vec();
        let own_count = if is_same_query { caller.parameters.len() } else { 0 };
        parameters.iter_mut().skip(own_count).for_each(|parameter| parameter.is_in_macro = true);
        let scope = Scope { parameters: &parameters, ..*scope };
        match is_same_query {
            true => self.bind_expr(expr, &scope),
            false => self.bind_expr(
                expr,
                &Scope { written_in: Some(caller), aliases_hide_all_but: None, ..scope },
            ),
        }
    }
}

/// `#2` is the second column of the FROM clause.
fn resolve_position(name: &Ident, scope: &Scope<'_>) -> Option<Resolved> {
    let number: usize =
        name.value.strip_prefix('#').filter(|_| name.quote_style.is_none())?.parse().ok()?;
    let column = scope.input.visible().nth(number.checked_sub(1)?)?;
    Some(Resolved { expr: column.expr.clone(), name: column.name.clone(), qualifier_len: 0 })
}

fn has_fields(value: &Expr, scope: &Scope<'_>) -> bool {
    scope.type_of(value).is_ok_and(|value_type| value_type.is_nested() || value_type.is_null())
        || scope.logical_type_of(value).as_ref().is_some_and(LogicalType::is_document)
}

/// The error for a name that nothing in scope has.
fn unresolved(parts: &[Ident], scope: &Scope<'_>) -> Interrupt {
    let inputs = || scope.chain().map(|scope| scope.input);
    let is_table = |len: &usize| inputs().any(|input| !input.columns_in(&parts[..*len]).is_empty());
    let (qualifier, rest) = parts.split_at((1..parts.len()).find(is_table).unwrap_or(0));
    if let [name, field, ..] = rest
        && let Some((input, position)) =
            inputs().find_map(|input| Some((input, *input.find(qualifier, name).first()?)))
    {
        let mut error = Error::sql(format!(
            "column `{}` has no field `{}`: it is not a struct",
            name.value, field.value
        ));
        if Scope::new(input, None)
            .type_of(&input.columns()[position].expr)
            .is_ok_and(|value_type| value_type.is_string())
        {
            error = error.with_detail(Detail::StringOperand);
        }
        return error_at(error.with_code(ErrorCode::DatatypeMismatch), name);
    }
    if let Some(error) = inputs().find_map(|input| numbering_error(input, qualifier, &rest[0])) {
        return error_at(error, &rest[0]);
    }
    let known = inputs().flat_map(|input| {
        if qualifier.is_empty() { input.visible().collect() } else { input.columns_in(qualifier) }
    });
    let known = known.map(|column| Column::new(column.table.clone(), &column.name)).collect();
    let (table, name) = match rest {
        [.., table, name] if qualifier.is_empty() => {
            (Some(TableReference::bare(normalize(table))), name)
        }
        _ => (None, &rest[0]),
    };
    error_at(column_not_found(Column::new(table, normalize(name)), known), &rest[0])
}

/// The error for a missing column, with a hint from those that exist.
pub(in crate::binder) fn column_not_found(column: Column, known: Vec<Column>) -> Error {
    let error = SchemaError::FieldNotFound { field: Box::new(column), valid_fields: known };
    DataFusionError::SchemaError(Box::new(error), Box::new(None)).into()
}

pub(in crate::binder) fn volatile_alias_error(alias: &str) -> Error {
    Error::sql(format!(
        "alias `{alias}` is volatile and would be evaluated again for each reference"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("compute it in a subquery: WITH a AS (SELECT ...) SELECT ...")
}

/// Whether a name includes the schema of one of this query's tables, and that is not the default
/// one.
fn names_other_schema(parts: &[Ident], owner: &Scope<'_>) -> bool {
    (2..parts.len().min(4)).flat_map(|len| owner.input.find(&parts[..len], &parts[len])).any(|at| {
        let table = owner.input.columns()[at].table.as_ref();
        table.and_then(TableReference::schema).is_some_and(|schema| schema != DEFAULT_SCHEMA)
    })
}
