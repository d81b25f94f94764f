//! Translation of a catalog query from the dialect of PostgreSQL.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, DataType, Expr, Ident, Query, Select, SelectItem,
    TableAliasColumnDef, TableFactor, Value, VisitMut, VisitorMut,
};

use super::definitions::{KEY_TABLES, system_table_oid};
use super::syntax::{
    call, cast, column_name, keyword_function, last_part, schema_of, string, system_name,
    table_alias, type_name, unnested,
};
use super::{activity, empty_tables, format, vectors};
use crate::postgres::values::decode::split_array;

/// The columns of `pg_type` that name a function, where `-` equals the OID 0.
const FUNCTION_COLUMNS: [&str; 4] = ["typinput", "typoutput", "typreceive", "typsend"];

/// The columns of the query must already have their names.
pub(super) fn translate(query: &mut Query) {
    activity::enable_cancel_calls(query);
    let _ = query.visit(&mut Translator);
}

/// The same query of empty tables in place of those that list keys. `None` if it reads none.
pub(super) fn without_keys(query: &Query) -> Option<Query> {
    struct Replacer(bool);

    impl VisitorMut for Replacer {
        type Break = ();

        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, alias, args: None, .. } = factor
                && let Some((own, empty)) =
                    KEY_TABLES.into_iter().find(|it| it.0 == last_part(name))
            {
                alias.get_or_insert(table_alias(Ident::new(own)));
                (*name, self.0) = (Ident::new(empty).into(), true);
            }
            ControlFlow::Continue(())
        }
    }

    let (mut query, mut replacer) = (query.clone(), Replacer(false));
    let _ = VisitMut::visit(&mut query, &mut replacer);
    replacer.0.then_some(query)
}

/// Replaces the hidden column `tableoid` among the results by the OID of its system table.
fn replace_tableoid(select: &mut Select) {
    let joined = select.from.iter().flat_map(|it| it.joins.iter().map(|join| &join.relation));
    let factors: Vec<_> = select.from.iter().map(|it| &it.relation).chain(joined).collect();
    for item in &mut select.projection {
        let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item else {
            continue;
        };
        let qualifier = match &*expr {
            _ if column_name(expr) != "tableoid" => continue,
            Expr::Identifier(_) if factors.len() == 1 => None,
            Expr::CompoundIdentifier(parts) => parts.first().map(|it| it.value.to_lowercase()),
            _ => continue,
        };
        let oid = factors.iter().find_map(|factor| {
            let TableFactor::Table { name, alias, .. } = factor else { return None };
            let own =
                alias.as_ref().map_or_else(|| last_part(name), |it| it.name.value.to_lowercase());
            system_table_oid(&last_part(name))
                .filter(|_| qualifier.as_ref().is_none_or(|it| *it == own))
        });
        let Some(oid) = oid else { continue };
        let oid_type = DataType::Custom(Ident::new("UINTEGER").into(), Vec::new());
        *expr = cast(Expr::value(Value::Number(oid.to_string(), false)), oid_type);
        if let SelectItem::UnnamedExpr(expr) = item {
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: Ident::new("tableoid") };
        }
    }
}

struct Translator;

impl VisitorMut for Translator {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        empty_tables::simplify_query(query);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        replace_tableoid(select);
        empty_tables::simplify_select(select);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::UNNEST { array_exprs, .. } = factor {
            for list in array_exprs.iter_mut().filter(|it| column_name(it) == "indoption") {
                let item = Box::new(DataType::SmallInt(None));
                let items = call("string_to_array", [list.clone(), string(" ")]);
                *list = cast(items, DataType::Array(ArrayElemTypeDef::SquareBracket(item, None)));
            }
        }
        if let TableFactor::Table { name, alias, args, .. } = factor {
            let table = Ident::new(last_part(name));
            if schema_of(name).as_deref() == Some("information_schema") {
                alias.get_or_insert(table_alias(table.clone()));
            }
            args.take_if(|_| table.value == "pg_get_keywords");
            if schema_of(name).is_some() {
                *name = Ident::new(system_name(name)).into();
            }
        }
        ControlFlow::Continue(())
    }

    /// In PostgreSQL, the alias of a function in FROM also names its column.
    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), args: Some(_), .. } = factor
            && alias.columns.is_empty()
        {
            alias.columns.push(TableAliasColumnDef { name: alias.name.clone(), data_type: None });
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        // Before the operand is translated, because a chain of casts is read as a whole.
        while let Some(translated) = translate_cast(expr) {
            *expr = translated;
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(name) = keyword_function(expr) {
            *expr = match name {
                "current_catalog" => call("current_database", []),
                "current_schema" => call(name, []),
                _ => call("current_setting", [string("session_authorization")]),
            };
        }
        if let Expr::Function(function) = &*expr
            && let Some(translated) = format::translate_call(function)
        {
            *expr = translated;
        }
        match expr {
            Expr::Collate { expr: inner, .. } => *expr = inner.as_ref().clone(),
            Expr::Function(call) if schema_of(&call.name).is_some() => {
                call.name = Ident::new(last_part(&call.name)).into();
            }
            Expr::CompoundIdentifier(parts) if parts.len() == 3 => drop(parts.remove(0)),
            Expr::Cast { data_type, .. } => translate_type(data_type),
            Expr::BinaryOp { op: op @ BinaryOperator::PGCustomBinaryOperator(_), .. } => {
                let name = op.to_string();
                let symbol = name.trim_end_matches(')').rsplit(['.', '(']).next();
                *op = BinaryOperator::Custom(symbol.unwrap_or_default().to_string());
            }
            Expr::BinaryOp { left, right, .. }
                if FUNCTION_COLUMNS.contains(&column_name(left).as_str())
                    && right.to_string() == "0" =>
            {
                **right = string("-");
            }
            // The engine's LIKE has no default escape character.
            Expr::Like { escape_char, any: false, .. }
            | Expr::ILike { escape_char, any: false, .. } => {
                escape_char.get_or_insert_with(|| Value::SingleQuotedString("\\".into()).into());
            }
            Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => {
                if let Some(list) = array_literal(right) {
                    **right = list;
                }
            }
            // The engine has no escape strings, and the printer mistakes some quotes for escapes.
            Expr::Value(literal) => {
                if let Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) =
                    &literal.value
                {
                    literal.value = Value::Placeholder(format!("'{}'", text.replace('\'', "''")));
                }
            }
            _ => {}
        }
        vectors::translate_expr(expr);
        empty_tables::simplify_expr(expr);
        ControlFlow::Continue(())
    }
}

/// Translates casts of array literals, and casts to the types that are both a name and an OID. Such
/// a value is represented by the OID if it was given as a name, and the other way round.
fn translate_cast(expr: &Expr) -> Option<Expr> {
    let Expr::Cast { expr: operand, data_type, .. } = expr else { return None };
    let (operand, target) = (unnested(operand), type_name(data_type));
    if target.ends_with("[]") {
        return Some(cast(array_literal(operand)?, data_type.clone()));
    }
    let (value, source, wants_name) = match operand {
        Expr::Cast { expr: value, data_type, .. } if type_name(data_type).starts_with("reg") => (
            unnested(value),
            type_name(data_type),
            !["oid", "int", "integer", "bigint"].contains(&target.as_str()),
        ),
        _ => (operand, target, !is_string(operand)),
    };
    let text = || cast(value.clone(), DataType::Text);
    let oid = match source.as_str() {
        "regclass" | "regtype" | "regnamespace" if !is_string(value) => value.clone(),
        "regclass" => call("server_relation_oid", [text()]),
        "regtype" => call("to_regtype", [text()]),
        "regnamespace" => call("server_namespace_oid", [text()]),
        "regproc" => return Some(call("replace", [text(), string("pg_catalog."), string("")])),
        _ => return None,
    };
    Some(match source.as_str() {
        _ if !wants_name => oid,
        "regclass" => call("server_relation_name", [oid]),
        "regtype" => call("format_type", [oid, Expr::value(Value::Null)]),
        _ => call("server_namespace_name", [oid]),
    })
}

fn is_string(expr: &Expr) -> bool {
    match unnested(expr) {
        Expr::Value(literal) => !matches!(literal.value, Value::Number(..)),
        Expr::Cast { data_type, .. } => {
            ["text", "varchar", "name"].contains(&type_name(data_type).as_str())
        }
        Expr::BinaryOp { op, .. } => *op == BinaryOperator::StringConcat,
        Expr::Function(call) => {
            ["quote_ident", "format", "concat"].contains(&last_part(&call.name).as_str())
        }
        other => column_name(other).ends_with("name"),
    }
}

fn translate_type(data_type: &mut DataType) {
    if let DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) = data_type {
        return translate_type(element);
    }
    let name = match type_name(data_type).as_str() {
        "oid" => "UINTEGER".to_string(),
        "name" | "\"char\"" | "bpchar" | "json" | "jsonb" => "VARCHAR".to_string(),
        name => name.to_string(),
    };
    *data_type = DataType::Custom(Ident::new(name).into(), Vec::new());
}

/// A list for a string such as `'{r,v}'`.
fn array_literal(expr: &Expr) -> Option<Expr> {
    let literal = unnested(expr).to_string();
    let items = split_array(&literal.strip_prefix('\'')?.strip_suffix('\'')?.replace("''", "'"))?;
    let item = |item: Option<String>| item.map_or(Expr::value(Value::Null), |text| string(&text));
    Some(call("make_array", items.into_iter().map(item)))
}
