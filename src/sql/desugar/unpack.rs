//! Unpacking: `*COLUMNS(..)` and `UNPACK(COLUMNS(..) + 1)` stand for one argument per column.
//!
//! ```text
//! coalesce(*COLUMNS(*))       coalesce(a, b, c)
//! ```
//!
//! The token rewrite turns the first form into the second.

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, FunctionArguments, Select, SelectItem,
    VisitMut,
};

use super::Rewriter;
use super::aliases::name_item;
use super::expr::rewrite_expr;
use super::syntax::{is_called, only_arg};
use super::wildcard::{ExpandedColumn, has_columns, instances};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::{change_own, has_own};
use crate::sql::parser::token_rewrite::UNPACK;

/// What an UNPACK repeats for each column.
fn template_of(expr: &Expr) -> Option<&Expr> {
    let Expr::Function(function) = expr else { return None };
    only_arg(&function.args).filter(|arg| is_called(function, UNPACK) && has_columns(arg))
}

fn template_of_arg(arg: &FunctionArg) -> Option<&Expr> {
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = arg else { return None };
    template_of(expr)
}

/// Whether an expression is an UNPACK of columns.
pub(super) fn is_unpack(expr: &Expr) -> bool {
    template_of(expr).is_some()
}

/// Whether an expression has operands to unpack. It cannot be desugared before they are known.
pub(super) fn has_packed_operands(expr: &Expr) -> bool {
    match expr {
        Expr::Function(function) => matches!(&function.args, FunctionArguments::List(list)
            if list.args.iter().any(|arg| template_of_arg(arg).is_some())),
        Expr::Array(array) => array.elem.iter().any(is_unpack),
        Expr::InList { list, .. } => list.iter().any(is_unpack),
        _ => false,
    }
}

impl Rewriter<'_> {
    /// Unpacks the columns in all clauses of a SELECT.
    pub(super) fn unpack_columns(
        &self,
        select: &mut Select,
        columns: &[ExpandedColumn],
    ) -> Result<()> {
        for item in select.projection.iter_mut().filter(|item| has_own(&**item, is_unpack)) {
            self.unpack_in(item, columns)?;
            if matches!(item, SelectItem::UnnamedExpr(expr) if !has_columns(expr)) {
                let title = item.to_string().replace('"', "");
                name_item(item, &title);
            }
        }
        self.unpack_in(select, columns)?;
        if has_own(&*select, is_unpack) {
            return Err(Error::sql("*COLUMNS(...) must be an argument or an element of a list")
                .with_code(ErrorCode::SyntaxError)
                .hint(
                    "use coalesce(*COLUMNS(*)) or [*COLUMNS(*)]; to select columns, omit the *",
                ));
        }
        Ok(())
    }

    fn unpack_in(&self, part: &mut impl VisitMut, columns: &[ExpandedColumn]) -> Result<()> {
        change_own(part, |expr| {
            if has_packed_operands(expr) {
                unpack_operands(expr, columns)?;
                if let Some(rewritten) = rewrite_expr(expr, self.lookups) {
                    *expr = rewritten;
                }
            }
            Ok(())
        })
    }
}

fn unpack_operands(expr: &mut Expr, columns: &[ExpandedColumn]) -> Result<()> {
    let values = match expr {
        Expr::Array(array) => &mut array.elem,
        Expr::InList { list, .. } => list,
        Expr::Function(function) => {
            let takes_names = is_called(function, "struct_pack");
            let FunctionArguments::List(list) = &mut function.args else { return Ok(()) };
            let argument = |(column, value): (&ExpandedColumn, Expr)| match takes_names {
                true => FunctionArg::Named {
                    name: build::name(&column.name),
                    arg: FunctionArgExpr::Expr(value),
                    operator: FunctionArgOperator::Assignment,
                },
                false => build::argument(value),
            };
            for arg in std::mem::take(&mut list.args) {
                match template_of_arg(&arg) {
                    Some(template) => {
                        list.args.extend(instances(template, columns)?.into_iter().map(argument));
                    }
                    None => list.args.push(arg),
                }
            }
            return Ok(());
        }
        _ => return Ok(()),
    };
    for value in std::mem::take(values) {
        match template_of(&value) {
            Some(template) => {
                values.extend(instances(template, columns)?.into_iter().map(|(_, value)| value));
            }
            None => values.push(value),
        }
    }
    Ok(())
}
