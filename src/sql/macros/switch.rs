//! `switch`, which writes the branches of a CASE as a map literal.

use datafusion::sql::sqlparser::ast::Expr;
use swath_common::error::{Error, ErrorCode, Result};

use crate::ast::build;

/// Rewrites `switch([key, ] MAP {..} [, default])` to a CASE. Without a key, the keys of the map
/// are conditions.
pub(super) fn rewrite_switch(args: &[Expr]) -> Result<Expr> {
    let (key, branches, default) = match args {
        [Expr::Map(map), rest @ ..] if rest.len() <= 1 => (None, map, rest.first()),
        [key, Expr::Map(map), rest @ ..] if rest.len() <= 1 => (Some(key), map, rest.first()),
        _ => {
            return Err(Error::sql("`switch` requires its cases as a map literal")
                .with_code(ErrorCode::UndefinedFunction)
                .hint("example: switch(x, MAP {1: 'one', 2: 'two'}, 'many')"));
        }
    };
    if branches.entries.is_empty() {
        return Ok(build::nested(default.cloned().unwrap_or_else(build::null)));
    }
    let branches = branches.entries.iter().map(|entry| (*entry.key.clone(), *entry.value.clone()));
    Ok(case_of(key.cloned(), branches, default.cloned()))
}

/// `CASE [key] WHEN .. THEN .. ELSE otherwise END`
pub(super) fn case_of(
    key: Option<Expr>,
    branches: impl IntoIterator<Item = (Expr, Expr)>,
    otherwise: Option<Expr>,
) -> Expr {
    let mut case = build::case(branches, otherwise);
    if let Expr::Case { operand, .. } = &mut case {
        *operand = key.map(Box::new);
    }
    case
}
