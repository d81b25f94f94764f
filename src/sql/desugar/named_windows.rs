//! Named windows: `OVER w`, `OVER (w ORDER BY x)` and `WINDOW w2 AS (w1 ORDER BY x)`. DataFusion
//! does not merge a window with the one that it names, and the rewrites of a call need its whole
//! window, so each call gets a copy.

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, NamedWindowDefinition, NamedWindowExpr, OrderBy, Select, WindowSpec, WindowType,
};
use swath_common::error::{Error, ErrorCode, Result};

use crate::ast::visit::change_outside_subqueries;

/// Replaces the names of windows by their definitions.
///
/// # Errors
/// When a window is not defined, or would be ordered or partitioned twice.
pub(crate) fn inline_named_windows(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
) -> Result<()> {
    if select.named_window.is_empty() {
        return Ok(());
    }
    let mut known: Vec<(Ident, WindowSpec)> = Vec::new();
    for NamedWindowDefinition(name, window) in &mut select.named_window {
        let spec = match window {
            NamedWindowExpr::WindowSpec(spec) => {
                inherit(spec, &known)?;
                spec.clone()
            }
            NamedWindowExpr::NamedWindow(other) => {
                let spec = find(other, &known)?.clone();
                *window = NamedWindowExpr::WindowSpec(spec.clone());
                spec
            }
        };
        known.push((name.clone(), spec));
    }
    let mut inline = |expr: &mut Expr| {
        let Expr::Function(function) = expr else { return Ok(()) };
        match &mut function.over {
            Some(WindowType::WindowSpec(spec)) => inherit(spec, &known),
            Some(WindowType::NamedWindow(name)) => {
                function.over = Some(WindowType::WindowSpec(find(name, &known)?.clone()));
                Ok(())
            }
            None => Ok(()),
        }
    };
    change_outside_subqueries(&mut select.projection, &mut inline)?;
    change_outside_subqueries(order_by, &mut inline)?;
    change_outside_subqueries(&mut select.distinct, &mut inline)?;
    change_outside_subqueries(&mut select.qualify, &mut inline)
}

fn find<'a>(name: &Ident, known: &'a [(Ident, WindowSpec)]) -> Result<&'a WindowSpec> {
    let found = known.iter().find(|(known, _)| known.value.eq_ignore_ascii_case(&name.value));
    found.map(|(_, spec)| spec).ok_or_else(|| undefined_window(name))
}

pub(crate) fn undefined_window(name: &Ident) -> Error {
    Error::sql(format!("window `{name}` does not exist"))
        .with_code(ErrorCode::UndefinedObject)
        .hint(format!("to define it: WINDOW {name} AS (PARTITION BY ... ORDER BY ...)"))
}

/// Copies the clauses of a named window into a window that refers to it.
fn inherit(spec: &mut WindowSpec, known: &[(Ident, WindowSpec)]) -> Result<()> {
    let Some(name) = spec.window_name.take() else { return Ok(()) };
    let base = find(&name, known)?;
    let is_twice = !spec.partition_by.is_empty()
        || !spec.order_by.is_empty() && !base.order_by.is_empty()
        || base.window_frame.is_some();
    if is_twice {
        return Err(Error::sql(format!("cannot override the clauses of window `{name}`")).hint(
            "a derived window can only add an ORDER BY or a frame that its base window lacks",
        ));
    }
    spec.partition_by.clone_from(&base.partition_by);
    if spec.order_by.is_empty() {
        spec.order_by.clone_from(&base.order_by);
    }
    Ok(())
}
