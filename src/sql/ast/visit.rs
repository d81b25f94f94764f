//! Traversal of syntax trees.
//!
//! sqlparser's traversal is generic over the visitor, and each instantiation covers several hundred
//! node types. Every traversal in swath goes through [`walk`] or [`walk_mut`], which erase the
//! visitor's type, so that this code is compiled twice and not once per visitor.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableAlias, TableFactor, ValueWithSpan, Visit,
    VisitMut, Visitor, VisitorMut,
};
use swath_common::error::Result;

/// Keeps the value that a visitor breaks with, so that all visitors break with `()`.
struct Capture<'a, V, B> {
    visitor: &'a mut V,
    result: ControlFlow<B>,
}

/// A visitor whose type is erased.
struct Erased<'a, V: ?Sized>(&'a mut V);

/// Two visitors in one traversal. The first sees each node before the second.
pub(crate) struct Both<'a, A, B>(pub(crate) &'a mut A, pub(crate) &'a mut B);

macro_rules! forward_visitor {
    ($trait:ident, $($mutable:ident)?) => {
        forward_visitor!($trait,
            pre_visit_query post_visit_query: &$($mutable)? Query,
            pre_visit_select post_visit_select: &$($mutable)? Select,
            pre_visit_relation post_visit_relation: &$($mutable)? ObjectName,
            pre_visit_table_factor post_visit_table_factor: &$($mutable)? TableFactor,
            pre_visit_expr post_visit_expr: &$($mutable)? Expr,
            pre_visit_statement post_visit_statement: &$($mutable)? Statement,
            pre_visit_value post_visit_value: &$($mutable)? ValueWithSpan,
        );
    };
    ($trait:ident, $($($method:ident)+: $node:ty,)+) => {
        impl<V: $trait> $trait for Capture<'_, V, V::Break> {
            type Break = ();
            $($(fn $method(&mut self, node: $node) -> ControlFlow<()> {
                self.visitor.$method(node).map_break(|value| self.result = ControlFlow::Break(value))
            })+)+
        }

        impl<A: $trait, B: $trait<Break = A::Break>> $trait for Both<'_, A, B> {
            type Break = A::Break;
            $($(fn $method(&mut self, node: $node) -> ControlFlow<A::Break> {
                self.0.$method(node)?;
                self.1.$method(node)
            })+)+
        }

        impl $trait for Erased<'_, dyn $trait<Break = ()> + '_> {
            type Break = ();
            $($(fn $method(&mut self, node: $node) -> ControlFlow<()> {
                self.0.$method(node)
            })+)+
        }
    };
}

forward_visitor!(Visitor,);
forward_visitor!(VisitorMut, mut);

/// Runs a visitor over a node and everything below it.
pub(crate) fn walk<V: Visitor>(node: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut capture = Capture { visitor, result: ControlFlow::Continue(()) };
    let _ = node.visit(&mut Erased::<dyn Visitor<Break = ()>>(&mut capture));
    capture.result
}

/// [`walk`] for a visitor that changes nodes.
pub(crate) fn walk_mut<V: VisitorMut>(
    node: &mut impl VisitMut,
    visitor: &mut V,
) -> ControlFlow<V::Break> {
    let mut capture = Capture { visitor, result: ControlFlow::Continue(()) };
    let _ = node.visit(&mut Erased::<dyn VisitorMut<Break = ()>>(&mut capture));
    capture.result
}

macro_rules! visit_with_closure {
    ($(#[$doc:meta])* $name:ident: $walk:ident, $trait:ident::$method:ident, $tree:ty, $node:ty) => {
        $(#[$doc])*
        pub fn $name<B>(
            tree: $tree,
            visit: impl FnMut($node) -> ControlFlow<B>,
        ) -> ControlFlow<B> {
            struct Closure<F>(F);
            impl<B, F: FnMut($node) -> ControlFlow<B>> $trait for Closure<F> {
                type Break = B;
                fn $method(&mut self, node: $node) -> ControlFlow<B> {
                    (self.0)(node)
                }
            }
            $walk(tree, &mut Closure(visit))
        }
    };
}

visit_with_closure! {
    /// Calls a closure on each expression, parents first.
    visit_expressions: walk, Visitor::pre_visit_expr, &impl Visit, &Expr
}
visit_with_closure! {
    /// Calls a closure on each expression, children first.
    visit_expressions_mut: walk_mut, VisitorMut::post_visit_expr, &mut impl VisitMut, &mut Expr
}
visit_with_closure! {
    /// Calls a closure on each table name.
    visit_relations: walk, Visitor::pre_visit_relation, &impl Visit, &ObjectName
}

/// Converts a result to control flow: an error ends the traversal.
pub fn flow<T, E>(result: Result<T, E>) -> ControlFlow<E, T> {
    result.map_or_else(ControlFlow::Break, ControlFlow::Continue)
}

/// The error that ended a traversal, if one did.
pub fn result<T, E>(flow: ControlFlow<E, T>) -> Result<T, E> {
    match flow {
        ControlFlow::Continue(value) => Ok(value),
        ControlFlow::Break(error) => Err(error),
    }
}

/// Whether any expression satisfies `is_wanted`, including those of subqueries.
pub fn has(part: &impl Visit, mut is_wanted: impl FnMut(&Expr) -> bool) -> bool {
    visit_expressions(part, |expr| break_if(is_wanted(expr))).is_break()
}

pub(crate) fn break_if(is_found: bool) -> ControlFlow<()> {
    if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

/// A closure for the expressions outside subqueries, and the number of open subqueries.
struct Outside<F>(F, usize);

macro_rules! visit_outside_subqueries {
    ($trait:ident::$method:ident, $query:ty, $expr:ty) => {
        impl<B, F: FnMut($expr) -> ControlFlow<B>> $trait for Outside<F> {
            type Break = B;
            fn pre_visit_query(&mut self, _: $query) -> ControlFlow<B> {
                self.1 += 1;
                ControlFlow::Continue(())
            }
            fn post_visit_query(&mut self, _: $query) -> ControlFlow<B> {
                self.1 -= 1;
                ControlFlow::Continue(())
            }
            fn $method(&mut self, expr: $expr) -> ControlFlow<B> {
                if self.1 == 0 { (self.0)(expr) } else { ControlFlow::Continue(()) }
            }
        }
    };
}

visit_outside_subqueries!(Visitor::pre_visit_expr, &Query, &Expr);
visit_outside_subqueries!(VisitorMut::post_visit_expr, &mut Query, &mut Expr);

/// Like [`has`], outside subqueries, which have their own tables, windows and groups.
pub(crate) fn has_outside_subqueries(
    part: &impl Visit,
    mut is_wanted: impl FnMut(&Expr) -> bool,
) -> bool {
    walk(part, &mut Outside(|expr: &Expr| break_if(is_wanted(expr)), 0)).is_break()
}

/// Changes each expression outside subqueries, children first, up to the first error.
pub(crate) fn change_outside_subqueries<E>(
    part: &mut impl VisitMut,
    mut change: impl FnMut(&mut Expr) -> Result<(), E>,
) -> Result<(), E> {
    result(walk_mut(part, &mut Outside(|expr: &mut Expr| flow(change(expr)), 0)))
}

/// The place for the alias of a table, if it is of a kind that can have one.
pub(crate) fn alias_mut(table: &mut TableFactor) -> Option<&mut Option<TableAlias>> {
    match table {
        TableFactor::Derived { alias, .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::NestedJoin { alias, .. }
        | TableFactor::Pivot { alias, .. }
        | TableFactor::Table { alias, .. }
        | TableFactor::UNNEST { alias, .. }
        | TableFactor::Unpivot { alias, .. } => Some(alias),
        _ => None,
    }
}
