//! The settings `default_order` and `default_null_order`.
//!
//! They are written into the sort keys of a statement before it is desugared, so the keys that
//! later rewrites add keep the standard order: ascending, with NULLs last.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, VisitMut,
    VisitorMut,
};

use super::call_rewrites::rewrite_method_chain;
use crate::ast::build;
use crate::ast::sort_keys::change_sort_keys;
use crate::ast::visit::walk_mut;

/// Where NULLs are sorted if a key does not say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NullOrder {
    #[default]
    Last,
    First,
    /// As the smallest value.
    FirstOnAsc,
    /// As the largest value.
    LastOnAsc,
}

impl NullOrder {
    /// Parses a value of the setting, given in lower case.
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text.replace(' ', "_").as_str() {
            "nulls_last" | "null_last" | "last" => Self::Last,
            "nulls_first" | "null_first" | "first" => Self::First,
            "nulls_first_on_asc_last_on_desc" | "sqlite" | "mysql" => Self::FirstOnAsc,
            "nulls_last_on_asc_first_on_desc" | "postgres" => Self::LastOnAsc,
            _ => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Last => "nulls_last",
            Self::First => "nulls_first",
            Self::FirstOnAsc => "nulls_first_on_asc_last_on_desc",
            Self::LastOnAsc => "nulls_last_on_asc_first_on_desc",
        }
    }

    fn is_first(self, is_ascending: bool) -> bool {
        match self {
            Self::Last => false,
            Self::First => true,
            Self::FirstOnAsc => is_ascending,
            Self::LastOnAsc => !is_ascending,
        }
    }
}

/// The order of a sort key that specifies none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DefaultOrder {
    pub is_descending: bool,
    pub nulls: NullOrder,
}

impl DefaultOrder {
    /// Makes the order of all sort keys and list sorts explicit, unless it is the standard one.
    pub(super) fn apply(mut self, tree: &mut impl VisitMut) {
        if self != Self::default() {
            self.fill_sort_keys(tree);
            let _ = walk_mut(tree, &mut self);
        }
    }

    /// Makes the order of all sort keys explicit.
    fn fill_sort_keys(self, tree: &mut impl VisitMut) {
        let _ = change_sort_keys::<()>(tree, &mut |key| {
            let is_ascending = *key.options.asc.get_or_insert(!self.is_descending);
            key.options.nulls_first.get_or_insert(self.nulls.is_first(is_ascending));
            ControlFlow::Continue(())
        });
    }

    /// Adds the arguments that `list_sort` and `list_reverse_sort` omit.
    fn fill_list_sort(self, expr: &mut Expr) {
        let Expr::Function(function) = expr else { return };
        let FunctionArguments::List(list) = &mut function.args else { return };
        let is_reversed = match function.name.to_string().to_lowercase().as_str() {
            "list_sort" | "array_sort" => false,
            "list_reverse_sort" | "array_reverse_sort" => true,
            _ => return,
        };
        let is_ascending = match &list.args[..] {
            [_] => {
                let is_ascending = self.is_descending == is_reversed;
                let direction = if is_ascending { "ASC" } else { "DESC" };
                list.args.push(build::argument(build::text(direction)));
                is_ascending
            }
            [_, FunctionArg::Unnamed(FunctionArgExpr::Expr(direction))] if !is_reversed => {
                !direction.to_string().to_lowercase().starts_with("'desc")
            }
            _ => return,
        };
        let nulls = if self.nulls.is_first(is_ascending) { "NULLS FIRST" } else { "NULLS LAST" };
        list.args.push(build::argument(build::text(nulls)));
        function.name = build::object_name("array_sort");
    }
}

impl VisitorMut for DefaultOrder {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        // Any other `s.m(x)` may call a macro of the schema `s`.
        let is_sort = |call: &Function| call.name.to_string().to_lowercase().ends_with("_sort");
        let sorts =
            |step: &AccessExpr| matches!(step, AccessExpr::Dot(Expr::Function(it)) if is_sort(it));
        if matches!(&*expr, Expr::Function(call) if is_sort(call))
            || matches!(&*expr, Expr::CompoundFieldAccess { access_chain: it, .. } if it.iter().any(sorts))
        {
            rewrite_method_chain(expr);
        }
        self.fill_list_sort(expr);
        ControlFlow::Continue(())
    }
}
