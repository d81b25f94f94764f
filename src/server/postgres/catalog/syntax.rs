//! Helpers that read and build the nodes of a catalog query.

use datafusion::sql::sqlparser::ast::{
    CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, Ident, ObjectName, TableAlias, Value,
};

/// The functions that may be called without parentheses.
const KEYWORD_FUNCTIONS: [&str; 6] =
    ["current_catalog", "current_role", "current_schema", "current_user", "session_user", "user"];

/// The name that PostgreSQL gives a result column.
pub(super) fn column_name(expr: &Expr) -> String {
    let folded =
        |name: &Ident| name.quote_style.map_or(name.value.to_lowercase(), |_| name.value.clone());
    match unnested(expr) {
        Expr::Identifier(name) => folded(name),
        Expr::CompoundIdentifier(parts) => parts.last().map(folded).unwrap_or_default(),
        Expr::Function(call) => last_part(&call.name),
        Expr::Cast { expr, .. } | Expr::Collate { expr, .. } => column_name(expr),
        _ => "?column?".to_string(),
    }
}

pub(super) fn keyword_function(expr: &Expr) -> Option<&'static str> {
    let name = match expr {
        Expr::Function(call) => match &call.args {
            FunctionArguments::None => last_part(&call.name),
            FunctionArguments::List(list) if list.args.is_empty() => last_part(&call.name),
            _ => return None,
        },
        Expr::Identifier(name) if name.quote_style.is_none() => name.value.to_lowercase(),
        _ => return None,
    };
    KEYWORD_FUNCTIONS.into_iter().find(|known| *known == name)
}

pub(super) fn parameter_key(expr: &Expr) -> Option<&str> {
    let Expr::Value(literal) = unnested(expr) else { return None };
    let Value::Placeholder(placeholder) = &literal.value else { return None };
    placeholder.strip_prefix('$')
}

/// The only argument of a call, if that is a string literal.
pub(super) fn string_argument(call: &Function) -> Option<String> {
    let FunctionArguments::List(list) = &call.args else { return None };
    match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(literal)))] => {
            literal.value.clone().into_string()
        }
        _ => None,
    }
}

/// The arguments of a call, if all are expressions without a name.
pub(super) fn arguments(call: &Function) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    let args = list.args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    args.collect()
}

/// The name under which the session knows a system table.
pub(super) fn system_name(name: &ObjectName) -> String {
    match schema_of(name).as_deref() {
        Some("information_schema") => format!("information_schema_{}", last_part(name)),
        _ => last_part(name),
    }
}

pub(super) fn last_part(name: &ObjectName) -> String {
    let last = name.0.last().and_then(|part| part.as_ident());
    last.map(|part| part.value.to_lowercase()).unwrap_or_default()
}

pub(super) fn schema_of(name: &ObjectName) -> Option<String> {
    Some(name.0.iter().nth_back(1)?.as_ident()?.value.to_lowercase())
}

pub(super) fn type_name(data_type: &DataType) -> String {
    data_type.to_string().to_lowercase().replace("pg_catalog.", "")
}

pub(super) fn unnested(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

pub(super) fn string(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_string()))
}

pub(super) fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None }
}

pub(super) fn table_alias(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

pub(super) fn call(name: &str, args: impl IntoIterator<Item = Expr>) -> Expr {
    let args =
        args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    call_with(Ident::new(name).into(), args)
}

pub(super) fn call_with(name: ObjectName, args: Vec<FunctionArg>) -> Expr {
    Expr::Function(Function {
        name,
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}
