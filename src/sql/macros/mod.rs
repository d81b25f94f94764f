//! SQL macros: named expressions and queries that are expanded in the syntax tree before planning.
//!
//! CREATE MACRO and CREATE FUNCTION ... RETURN define the macros of a session. A macro is identified
//! by its name and its number of parameters. It takes precedence over a built-in function in the
//! calls that users write.

mod arguments;
mod call_rewrites;
mod default_order;
mod expand;
mod hygiene;
mod named_types;
mod origins;
mod query_function;
mod variables;

use std::collections::BTreeMap;
use std::sync::Arc;

use arguments::substitute_args;
use datafusion::sql::sqlparser::ast::{Expr, MacroArg, MacroDefinition};
pub use default_order::{DefaultOrder, NullOrder};
pub use expand::{Context, expand};
pub(crate) use hygiene::{MacroPart, without_annotation};
pub use named_types::{define_type, expand_types, type_key, type_name};
pub use variables::{define_variable, is_computed, is_variable, variable_key, variable_value};

use super::ast::build;
use super::binder::identifiers::written_name;
use super::locations::relative::BaseDirectory;
use super::statement::create::{CreateMacro, MacroForm, MacroParameter};

/// The parameters and the body of a macro.
#[derive(Debug, Clone, PartialEq)]
pub struct Macro {
    args: Vec<MacroArg>,
    definition: MacroDefinition,
    /// Where its relative locations start, if a catalog has recorded that.
    pub base: Option<BaseDirectory>,
    /// Its statement, if it is not temporary and no catalog has that.
    pub source: Option<String>,
}

impl Macro {
    fn new(args: Vec<MacroArg>, mut definition: MacroDefinition) -> Self {
        super::ast::call_sites::forget_call_sites(&mut definition);
        Macro { args, definition, base: None, source: None }
    }

    /// Whether it is called in FROM.
    pub fn is_table(&self) -> bool {
        matches!(self.definition, MacroDefinition::Table(_))
    }

    /// The length of its body as SQL.
    pub fn text_len(&self) -> usize {
        self.definition.to_string().len()
    }
}

/// Macros by lower-case name and number of parameters.
pub type Macros = BTreeMap<(String, usize), Arc<Macro>>;

/// The name and syntax of each of a session's own macros, sorted by name. The forms of an
/// overloaded macro are joined with " or ".
pub fn signatures(session_macros: &Macros) -> impl Iterator<Item = (String, String)> {
    let mut forms: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for ((name, _), defined) in session_macros
        .iter()
        .filter(|((name, _), _)| !is_variable(name) && type_name(name).is_none())
    {
        let args: Vec<_> = defined.args.iter().map(|arg| arg.name.value.as_str()).collect();
        forms.entry(name).or_default().push(format!("{name}({})", args.join(", ")));
    }
    forms.into_iter().map(|(name, forms)| (name.to_string(), forms.join(" or ")))
}

/// The key and the macro of each form of a CREATE MACRO or CREATE FUNCTION.
pub fn define_macros(create: &CreateMacro) -> Vec<((String, usize), Macro)> {
    let name = written_name(&create.name).to_lowercase();
    create
        .forms
        .iter()
        .map(|form| ((name.clone(), form.parameters.len()), define_form(form)))
        .collect()
}

fn define_form(form: &MacroForm) -> Macro {
    let (mut definition, mut args) = (form.body.clone(), Vec::new());
    for MacroParameter { name, data_type, default } in &form.parameters {
        let arg = MacroArg { name: name.clone(), default_expr: default.clone() };
        // In the body, a parameter has its declared type.
        if let Some(data_type) = data_type {
            let typed = build::cast(Expr::Identifier(name.clone()), data_type.clone());
            substitute_args(&mut definition, std::slice::from_ref(&arg), &[typed], &[]);
        }
        args.push(arg);
    }
    if let MacroDefinition::Expr(body) = &mut definition {
        if form.is_strict && !args.is_empty() {
            let is_known = |arg: &MacroArg| build::is_not_null(Expr::Identifier(arg.name.clone()));
            *body =
                build::case([(build::conjunction(args.iter().map(is_known)), body.clone())], None);
        }
        if let Some(data_type) = &form.return_type {
            *body = build::cast(body.clone(), data_type.clone());
        }
    }
    Macro::new(args, definition)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::statement::Statement;

    fn check(sql: &str, expected: &str) {
        let mut session_macros = Macros::new();
        let mut last = String::new();
        for mut statement in crate::parser::parse(sql).expect("parses") {
            let defined = match &statement {
                Statement::CreateMacro(create) => define_macros(create),
                Statement::SetVariable(name, it) => vec![define_variable(name, Expr::clone(it))],
                _ => Vec::new(),
            };
            session_macros.extend(defined.into_iter().map(|(key, it)| (key, Arc::new(it))));
            if statement.as_query().is_none() {
                continue;
            }
            let is_aggregate = |name: &str| ["avg", "array_agg", "count"].contains(&name);
            let context = Context {
                macros: &session_macros,
                order: DefaultOrder::default(),
                is_aggregate: &is_aggregate,
                find_renamed: &|_| None,
                evaluate: &|value| Ok(value.clone()),
                params: &crate::params::Params::new(),
                keeps_calls: false,
                notes: &swath_common::notes::Notes::default(),
            };
            last = match expand(&mut statement, context) {
                Ok(_) => statement.as_query().expect("a query").to_string(),
                Err(error) => error.message().to_string(),
            };
        }
        assert_eq!(last, expected, "{sql}");
    }

    #[test]
    fn a_macro_with_a_schema_is_called_with_it() {
        let scalar = "CREATE MACRO s.m(a) AS upper(a);";
        check(&format!("{scalar} SELECT S.m(1), s.m(2).f()"), "SELECT upper(1), f(upper(2))");
        check(&format!("{scalar} SELECT m(1), t.m(1), s.m()"), "SELECT m(1), m(t, 1), m(s)");
        check(
            "CREATE MACRO s.t(k) AS TABLE SELECT k; SELECT * FROM s.t(3)",
            "SELECT * FROM (SELECT 3) AS t",
        );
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
        check("SELECT max(x)", "SELECT max(x)");
        check(
            "CREATE MACRO r(a) AS round(avg(a), 2); SELECT r(x) FILTER (WHERE y) OVER w",
            "SELECT round(avg(x) FILTER (WHERE y) OVER w, 2)",
        );
        check("CREATE MACRO f(a) AS -a; SELECT f(d) OVER ()", "`f` is not an aggregate function");
        check(
            "CREATE MACRO t(k := 1) AS TABLE SELECT k; SELECT * FROM t(k := 3)",
            "SELECT * FROM (SELECT 3) AS t",
        );
        check("SELECT g.upper(), ('A').lower().f(1)", "SELECT upper(g), f(lower(('A')), 1)");
    }
}
