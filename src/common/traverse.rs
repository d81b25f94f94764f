//! Traversal of plans and expressions.
//!
//! DataFusion's traversals are generic over their closure, and each instantiation covers every kind
//! of node. These methods pass the closure as a trait object, so that a traversal is compiled once
//! per node type and not once per call. Import [`Traverse`] in place of [`TreeNode`].

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

type Visited = Result<TreeNodeRecursion>;
type Rewritten<N> = Result<Transformed<N>>;
type Visit<'f, 'n, N> = &'f mut dyn FnMut(&'n N) -> Visited;
type Rewrite<'f, N> = &'f mut dyn FnMut(N) -> Rewritten<N>;

/// The methods of [`TreeNode`] with the same names.
pub trait Traverse: TreeNode {
    fn apply<'n>(&'n self, mut f: impl FnMut(&'n Self) -> Visited) -> Visited {
        TreeNode::apply(self, &mut f as Visit<Self>)
    }

    fn apply_children<'n>(&'n self, mut f: impl FnMut(&'n Self) -> Visited) -> Visited {
        TreeNode::apply_children(self, &mut f as Visit<Self>)
    }

    fn exists(&self, mut f: impl FnMut(&Self) -> Result<bool>) -> Result<bool> {
        TreeNode::exists(self, &mut f as &mut dyn FnMut(&Self) -> Result<bool>)
    }

    fn map_children(self, mut f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::map_children(self, &mut f as Rewrite<Self>)
    }

    fn transform_down(self, mut f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::transform_down(self, &mut f as Rewrite<Self>)
    }

    fn transform_up(self, mut f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::transform_up(self, &mut f as Rewrite<Self>)
    }

    fn transform_down_up(
        self,
        mut down: impl FnMut(Self) -> Rewritten<Self>,
        mut up: impl FnMut(Self) -> Rewritten<Self>,
    ) -> Rewritten<Self> {
        TreeNode::transform_down_up(self, &mut down as Rewrite<Self>, &mut up as Rewrite<Self>)
    }
}

impl<N: TreeNode> Traverse for N {}

/// Traversals that also enter the plans of subqueries: the `_with_subqueries` methods of
/// [`LogicalPlan`].
pub trait TraverseSubqueries: Sized {
    fn apply_deep(&self, f: impl FnMut(&Self) -> Visited) -> Visited;
    fn transform_down_deep(self, f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;
    fn transform_up_deep(self, f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;
}

impl TraverseSubqueries for LogicalPlan {
    fn apply_deep(&self, mut f: impl FnMut(&Self) -> Visited) -> Visited {
        self.apply_with_subqueries(&mut f as &mut dyn FnMut(&Self) -> Visited)
    }

    fn transform_down_deep(self, mut f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.transform_down_with_subqueries(&mut f as Rewrite<Self>)
    }

    fn transform_up_deep(self, mut f: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.transform_up_with_subqueries(&mut f as Rewrite<Self>)
    }
}

/// Whether an expression contains a subquery or an outer reference.
pub fn contains_subquery(filter: &Expr) -> bool {
    Traverse::exists(filter, |expr| {
        Ok(matches!(
            expr,
            Expr::ScalarSubquery(_)
                | Expr::InSubquery(_)
                | Expr::Exists(_)
                | Expr::SetComparison(_)
                | Expr::OuterReferenceColumn(..)
        ))
    })
    .unwrap_or(true)
}
