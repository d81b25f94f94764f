//! SQL macros: named expressions and queries that are expanded in the syntax tree before planning.
//!
//! CREATE MACRO and CREATE FUNCTION ... RETURN define the macros of a session. The built-in macros
//! provide functions that users of other engines expect; the function registry holds their
//! definitions. A macro is identified by its name and its number of parameters, and a session's
//! macro takes precedence over a built-in one.

mod arguments;
mod builtin;
mod call_rewrites;
mod date_parts;
mod default_order;
mod expand;
mod hygiene;
mod named_types;
mod query_function;
mod switch;
mod variables;

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{
    CreateFunctionBody, Expr, FunctionCalledOnNull, FunctionReturnType, MacroArg, MacroDefinition,
    Statement as SqlStatement,
};

use super::ast::build;
use arguments::substitute_args;
pub(crate) use default_order::{DefaultOrder, NullOrder};
pub(crate) use expand::expand;
pub(crate) use hygiene::{MacroPart, without_annotation};
pub(crate) use named_types::{
    expand_types, label_query, parse_type_statement, set_labels, type_name,
};
pub(crate) use variables::{computed_value, is_variable, variable, variable_value};

/// The parameters and the body of a macro.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Macro {
    args: Vec<MacroArg>,
    definition: MacroDefinition,
}

impl Macro {
    /// The length of its body as SQL.
    pub(crate) fn text_len(&self) -> usize {
        self.definition.to_string().len()
    }
}

/// Macros by lower-case name and number of parameters.
pub(crate) type Macros = BTreeMap<(String, usize), Macro>;

/// The macros to expand a view with, if any that it has `used` was replaced since. A variable keeps
/// the value that the view saw, and so does a macro that was dropped.
pub(crate) fn updated(used: &Macros, mut current: Macros) -> Option<Macros> {
    let mut has_changed = false;
    for (key, old) in used {
        match current.get(key).filter(|_| !is_variable(&key.0)) {
            Some(new) => has_changed |= new != old,
            None => _ = current.insert(key.clone(), old.clone()),
        }
    }
    has_changed.then_some(current)
}

/// The name and syntax of each of a session's own macros, sorted by name. The forms of an
/// overloaded macro are joined with " or ".
pub(crate) fn signatures(own: &Macros) -> impl Iterator<Item = (String, String)> {
    let mut forms: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for ((name, _), defined) in
        own.iter().filter(|((name, _), _)| !is_variable(name) && type_name(name).is_none())
    {
        let args: Vec<_> = defined.args.iter().map(|arg| arg.name.value.as_str()).collect();
        forms.entry(name).or_default().push(format!("{name}({})", args.join(", ")));
    }
    forms.into_iter().map(|(name, forms)| (name.to_string(), forms.join(" or ")))
}

/// The key and the macro that CREATE MACRO or CREATE FUNCTION ... RETURN defines.
pub(crate) fn define_macro(statement: &SqlStatement) -> Option<((String, usize), Macro)> {
    let (name, args, mut definition) = match statement {
        SqlStatement::CreateMacro { name, args, definition, .. } => {
            (name, args.clone().unwrap_or_default(), definition.clone())
        }
        SqlStatement::CreateFunction(function) => {
            let Some(CreateFunctionBody::Return(body)) = &function.function_body else {
                return None;
            };
            let mut body = body.clone();
            let mut names = Vec::new();
            for arg in function.args.iter().flatten() {
                let name =
                    MacroArg { name: arg.name.clone()?, default_expr: arg.default_expr.clone() };
                // In the body, a parameter has its declared type.
                let typed = build::cast(Expr::Identifier(name.name.clone()), arg.data_type.clone());
                substitute_args(&mut body, std::slice::from_ref(&name), &[typed], &[]);
                names.push(name);
            }
            let is_strict = matches!(
                function.called_on_null,
                Some(FunctionCalledOnNull::Strict | FunctionCalledOnNull::ReturnsNullOnNullInput)
            );
            if is_strict && !names.is_empty() {
                let is_known =
                    |arg: &MacroArg| build::is_not_null(Expr::Identifier(arg.name.clone()));
                body = build::case([(build::conjunction(names.iter().map(is_known)), body)], None);
            }
            if let Some(FunctionReturnType::DataType(data_type)) = &function.return_type {
                body = build::cast(body, data_type.clone());
            }
            (&function.name, names, MacroDefinition::Expr(body))
        }
        _ => return None,
    };
    super::ast::call_sites::forget_call_sites(&mut definition);
    let key = (name.to_string().to_lowercase(), args.len());
    Some((key, Macro { args, definition }))
}

#[cfg(test)]
mod tests {
    use datafusion::sql::parser::Statement;

    use super::*;

    fn check(sql: &str, expected: &str) {
        let mut own = Macros::new();
        let mut last = String::new();
        for parsed in crate::sql::parser::parse(sql).expect("parses") {
            let Statement::Statement(mut statement) = parsed.statement else { panic!("{sql}") };
            if let Some((key, made)) = define_macro(&statement) {
                own.insert(key, made);
                continue;
            }
            let is_aggregate = |name: &str| ["avg", "array_agg", "count"].contains(&name);
            last = match expand(&mut statement, &own, &is_aggregate, &is_aggregate, &|value| {
                Ok(value.clone())
            }) {
                Ok(_) => statement.to_string(),
                Err(error) => error.message().to_string(),
            };
        }
        assert_eq!(last, expected, "{sql}");
    }

    #[test]
    fn calls_are_expanded() {
        check("CREATE MACRO f(a, b := 2) AS a * b; SELECT f(x + 1)", "SELECT ((x + 1) * 2)");
        check("CREATE MACRO f(a) AS g(a); CREATE MACRO g(a) AS -a; SELECT f(1)", "SELECT (-1)");
        check(
            "CREATE MACRO f(a) AS f(a); SELECT f(1)",
            "macro `f` is recursive or expands too many macros",
        );
        check(
            "CREATE MACRO t(k) AS TABLE SELECT * FROM 'a.csv' WHERE id = k; SELECT * FROM t(3) x",
            "SELECT * FROM (SELECT * FROM 'a.csv' WHERE id = 3) x",
        );
        check("SET VARIABLE n = 4; SELECT getvariable('n') + 1", "SELECT 4 + 1");
        check("SELECT getvariable('n')", "SELECT getvariable('n')");
        check(
            "CREATE FUNCTION f(a INT) RETURNS BIGINT RETURN a + 1; SELECT f(x)",
            "SELECT CAST((CAST(x AS INT)) + 1 AS BIGINT)",
        );
        check("SELECT date_diff('fortnight', a, b)", "invalid date part 'fortnight' for date_diff");
        check("SELECT datediff(a, b)", "`datediff` requires a date part as its first argument");
        check("SELECT year(d)", "SELECT CAST(date_part('year', d) AS BIGINT)");
        check("SELECT max(x)", "SELECT max(x)");
        check(
            "SELECT extract(decade FROM d)",
            "SELECT (CAST(date_part('year', d) AS BIGINT) // 10)",
        );
        check(
            "CREATE MACRO r(a) AS round(avg(a), 2); SELECT r(x) FILTER (WHERE y) OVER w",
            "SELECT round(avg(x) FILTER (WHERE y) OVER w, 2)",
        );
        check("SELECT year(d) OVER ()", "`year` is not an aggregate function");
        check(
            "CREATE MACRO t(k := 1) AS TABLE SELECT k; SELECT * FROM t(k := 3)",
            "SELECT * FROM (SELECT 3) AS t",
        );
        check("SELECT g.upper(), ('A').lower().f(1)", "SELECT upper(g), f(lower(('A')), 1)");
    }
}
