//! `unnest(x, recursive := true)` and `unnest(x, max_depth := n)`.
//!
//! As in DuckDB, nested lists become rows first, and then nested structs become columns. Lists
//! inside structs stay lists. Each list or struct counts as one level.
//!
//! ```text
//! unnest([[{'a': {'b': 1}}]], recursive := true)     unnest(unnest(..)).a.b AS b
//! ```

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Select, SelectItem,
    Value,
};

use super::Rewriter;
use super::aliases::name_item;
use super::syntax::{expr_of, is_called};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::{change_own, has_own};

/// The options of one call.
#[derive(Clone, Copy)]
struct Options {
    max_depth: usize,
    keeps_parent_names: bool,
}

/// What one `unnest` makes of a value.
enum Shape {
    List,
    Struct(Vec<String>),
    Scalar,
}

/// Whether an expression is a call of `unnest` with options.
pub(crate) fn is_recursive_unnest(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(Function { args: FunctionArguments::List(list), .. })
        if list.args.len() > 1)
        && matches!(expr, Expr::Function(function) if is_called(function, "unnest"))
}

impl Rewriter<'_> {
    /// Expands the calls of `unnest` with options in a select list.
    pub(super) fn expand_recursive_unnests(&self, select: &mut Select) -> Result<()> {
        if !has_own(&select.projection, is_recursive_unnest) {
            return Ok(());
        }
        let mut items = Vec::new();
        for mut item in std::mem::take(&mut select.projection) {
            if let Some(call) = expr_of(&item).filter(|expr| is_recursive_unnest(expr)) {
                let title = call.to_string();
                let (value, options) = self.unnest_lists(call, select)?;
                let fields = self.flatten_struct(&value, "", options, select)?;
                if !fields.is_empty() {
                    items.extend(fields);
                    continue;
                }
                name_item(&mut item, &title);
            }
            change_own(&mut item, |expr| {
                if is_recursive_unnest(expr) {
                    *expr = self.unnest_lists(expr, select)?.0;
                }
                Ok::<(), Error>(())
            })?;
            items.push(item);
        }
        select.projection = items;
        Ok(())
    }

    /// The elements of the nested lists of a call, and its options with the depth that remains.
    fn unnest_lists(&self, call: &Expr, select: &Select) -> Result<(Expr, Options)> {
        let (mut value, mut options) = parse_call(call)?;
        let mut shape = self.shape_of(&value, select)?;
        if matches!(shape, Shape::Scalar) {
            // The planner reports the type.
            return Ok((build::call("unnest", [value]), Options { max_depth: 0, ..options }));
        }
        while options.max_depth > 0 && matches!(shape, Shape::List) {
            value = build::call("unnest", [value]);
            options.max_depth -= 1;
            shape = self.shape_of(&value, select)?;
        }
        Ok((value, options))
    }

    /// One item for each innermost field of a struct; none for other values.
    fn flatten_struct(
        &self,
        value: &Expr,
        prefix: &str,
        options: Options,
        select: &Select,
    ) -> Result<Vec<SelectItem>> {
        let Some(max_depth) = options.max_depth.checked_sub(1) else { return Ok(Vec::new()) };
        let Shape::Struct(fields) = self.shape_of(value, select)? else { return Ok(Vec::new()) };
        let mut items = Vec::new();
        for field in fields {
            let (value, name) =
                (build::get_field(value.clone(), &field), format!("{prefix}{field}"));
            let prefix =
                if options.keeps_parent_names { format!("{name}.") } else { String::new() };
            let nested =
                self.flatten_struct(&value, &prefix, Options { max_depth, ..options }, select)?;
            match nested.is_empty() {
                true => items.push(build::item(value, build::name(name))),
                false => items.extend(nested),
            }
        }
        Ok(items)
    }

    /// Finds the shape of a value from the names that the planner gives to its `unnest`.
    fn shape_of(&self, value: &Expr, select: &Select) -> Result<Shape> {
        let mut values = build::select([build::item(value.clone(), Ident::new("v"))], []);
        values.from.clone_from(&select.from);
        let values = build::select_query(values);
        let table = build::derived(values.clone(), Some(build::alias(Ident::new("probe"))));
        let unnested = SelectItem::UnnamedExpr(build::call("unnest", [build::identifier("v")]));
        let Ok(names) = self.columns_of_query(build::select_from([unnested], table)) else {
            return self.columns_of_query(values).map(|_| Shape::Scalar);
        };
        let fields = names.iter().map(|name| Some(name.strip_prefix("probe.v.")?.to_string()));
        Ok(fields.collect::<Option<_>>().map_or(Shape::List, Shape::Struct))
    }
}

/// The value and the options of a call.
fn parse_call(call: &Expr) -> Result<(Expr, Options)> {
    let invalid = |arg: &dyn std::fmt::Display| {
        Error::sql(format!("invalid argument of `unnest`: {arg}"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("use unnest(x, recursive := true), max_depth := 2 or keep_parent_names := true")
    };
    let Expr::Function(Function { args: FunctionArguments::List(list), .. }) = call else {
        return Err(invalid(call));
    };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(value)), named @ ..] = &list.args[..] else {
        return Err(invalid(call));
    };
    let (mut is_recursive, mut max_depth, mut keeps_parent_names) = (false, None, false);
    for arg in named {
        let FunctionArg::Named { name, arg: FunctionArgExpr::Expr(Expr::Value(given)), .. } = arg
        else {
            return Err(invalid(arg));
        };
        match (name.value.to_lowercase().as_str(), &given.value) {
            ("recursive", Value::Boolean(flag)) => is_recursive = *flag,
            ("keep_parent_names", Value::Boolean(flag)) => keeps_parent_names = *flag,
            ("max_depth", Value::Number(depth, _)) => {
                let depth = depth.parse::<usize>().ok().filter(|depth| *depth > 0);
                max_depth = Some(depth.ok_or_else(|| invalid(arg))?);
            }
            _ => return Err(invalid(arg)),
        }
    }
    let max_depth = max_depth.unwrap_or(if is_recursive { usize::MAX } else { 1 });
    Ok((value.clone(), Options { max_depth, keeps_parent_names }))
}
