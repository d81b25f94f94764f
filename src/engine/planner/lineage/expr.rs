//! Lineage of expressions: which operands an expression computes with, compares, sorts or returns
//! unchanged.

use std::collections::BTreeSet;
use std::rc::Rc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, Subquery};
use swath_common::traverse::Traverse;
use swath_functions::cast::implicit::{self, as_written};
use swath_functions::registry::{Property, has_property};
use swath_plan::field_text::{
    accepts_string, call_parts, ordered_operands, passed_operands, printed_operand,
};

use super::{Flow, Origin, Partner, Scope, Tracer, Use, value_type};

/// How several operands come to need one type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::planner) enum Meeting {
    /// The first is tested for equality with the others.
    Equality,
    /// The first is tested with `<>` or IS DISTINCT FROM.
    Difference,
    /// The first is compared with the others by sort order.
    Range,
    /// A function such as `coalesce` returns one of them.
    Choice,
    /// CASE or UNION returns one of them.
    Merge,
}

impl Meeting {
    pub(in crate::planner) fn is_comparison(self) -> bool {
        !matches!(self, Meeting::Choice | Meeting::Merge)
    }
}

/// A flow with the type of its values before implicit casts; for a list, that of the items.
#[derive(Debug)]
pub(super) struct Operand {
    pub(super) flow: Flow,
    data_type: DataType,
}

impl Operand {
    pub(super) fn new(flow: Flow, data_type: &DataType) -> Self {
        let data_type = value_type(flow.cast_from.as_ref().unwrap_or(data_type)).clone();
        Operand { flow, data_type }
    }
}

/// An expression whose children have been traced.
struct Node<'a> {
    expr: &'a Expr,
    children: Vec<(&'a Expr, Flow)>,
    scope: &'a Scope,
}

impl Node<'_> {
    fn type_of(&self, expr: &Expr) -> DataType {
        as_written(expr).get_type(&self.scope.schema).unwrap_or(DataType::Null)
    }

    fn operand(&self, child: &Expr) -> Operand {
        let found = self.children.iter().find(|(known, _)| std::ptr::eq(*known, child));
        Operand::new(found.map(|(_, flow)| flow.clone()).unwrap_or_default(), &self.type_of(child))
    }

    fn operands(&self) -> Vec<Operand> {
        let children = self.children.iter();
        children.map(|(child, flow)| Operand::new(flow.clone(), &self.type_of(child))).collect()
    }
}

impl Tracer<'_> {
    pub(super) fn trace_expr(&mut self, expr: &Expr, scope: &Rc<Scope>) -> Flow {
        let is_typed = |value: &Expr| value.get_type(&scope.schema).is_ok_and(|it| !it.is_string());
        match expr {
            _ if let Some(value) = printed_operand(expr).filter(|value| is_typed(value)) => {
                let Operand { flow, data_type } = self.trace_operand(value, scope);
                let flow = flow.into_text();
                self.usage.record(&flow.values, &Use::Consumed);
                match implicit::is_cast(expr) {
                    true => Flow { cast_from: Some(data_type), is_text: true, ..flow },
                    false => Flow { inputs: flow.inputs, basis: flow.basis, ..Flow::default() },
                }
            }
            Expr::Cast(cast) if implicit::is_cast(expr) => {
                let flow = self.trace_expr(&cast.expr, scope);
                let cast_from = flow.cast_from.or_else(|| cast.expr.get_type(&scope.schema).ok());
                Flow { cast_from, ..flow }
            }
            Expr::Column(column) => scope.find(column).cloned().unwrap_or_default(),
            Expr::OuterReferenceColumn(_, column) => {
                let found = self.outer.iter().rev().find_map(|outer| outer.find(column));
                found.cloned().unwrap_or_default()
            }
            Expr::Alias(alias) => self.trace_expr(&alias.expr, scope),
            Expr::ScalarSubquery(subquery) => self.trace_result(subquery, scope).flow,
            Expr::Exists(exists) => {
                self.trace_subquery(&exists.subquery.subquery, scope);
                Flow::default()
            }
            Expr::InSubquery(test) => {
                self.trace_membership(&test.expr, &test.subquery, Meeting::Equality, scope)
            }
            Expr::SetComparison(test) => {
                let meeting = comparison_of(test.op).unwrap_or(Meeting::Equality);
                self.trace_membership(&test.expr, &test.subquery, meeting, scope)
            }
            _ => self.trace_operation(expr, scope),
        }
    }

    pub(super) fn trace_operand(&mut self, expr: &Expr, scope: &Rc<Scope>) -> Operand {
        let data_type = expr.get_type(&scope.schema).unwrap_or(DataType::Null);
        Operand::new(self.trace_expr(expr, scope), &data_type)
    }

    /// The first column of a subquery.
    fn trace_result(&mut self, subquery: &Subquery, scope: &Rc<Scope>) -> Operand {
        let flow = self.trace_subquery(&subquery.subquery, scope).into_iter().next();
        let field = subquery.subquery.schema().fields().first();
        let data_type = field.map_or(DataType::Null, |field| field.data_type().clone());
        Operand::new(flow.unwrap_or_default(), &data_type)
    }

    fn trace_membership(
        &mut self,
        value: &Expr,
        subquery: &Subquery,
        meeting: Meeting,
        scope: &Rc<Scope>,
    ) -> Flow {
        let operands = [self.trace_operand(value, scope), self.trace_result(subquery, scope)];
        let Flow { inputs, basis, .. } = self.meet(&operands, meeting);
        Flow { inputs, basis, ..Flow::default() }
    }

    fn trace_operation(&mut self, expr: &Expr, scope: &Rc<Scope>) -> Flow {
        let mut children = Vec::new();
        let _ = expr.apply_children(|child| {
            children.push((child, self.trace_expr(child, scope)));
            Ok(TreeNodeRecursion::Continue)
        });
        let all = Flow::union(children.iter().map(|(_, flow)| flow));
        let node = Node { expr, children, scope: scope.as_ref() };
        let values = if all.values.is_empty() { BTreeSet::new() } else { self.classify(&node) };
        if !is_test(expr) {
            self.usage.record(&(&all.values - &values), &Use::Consumed);
        }
        let is_text = all.is_text && !values.is_empty() && node.type_of(expr).is_string();
        Flow { is_chosen: !values.is_empty(), is_text, values, ..all }
    }

    /// Records the uses of traced operands, and returns the columns whose values are passed on.
    fn classify(&mut self, node: &Node<'_>) -> BTreeSet<Origin> {
        let (operands, passed) = (node.operands(), passed_operands(node.expr));
        // A comparison may cast strings to the type of its other side; see `meet`.
        for key in ordered_operands(node.expr).into_iter().filter(|_| !is_test(node.expr)) {
            self.usage.record_order(&node.operand(key).flow);
        }
        let mut meeting = Meeting::Choice;
        match (node.expr, call_parts(node.expr)) {
            (Expr::BinaryExpr(binary), _) => match comparison_of(binary.op) {
                Some(meeting) => drop(self.meet(&operands, meeting)),
                None if binary.op.is_numerical_operators() || binary.op.is_logic_operator() => {
                    self.record_computation(&operands);
                }
                None => {}
            },
            (Expr::InList(_), _) => drop(self.meet(&operands, Meeting::Equality)),
            (Expr::Between(_), _) => drop(self.meet(&operands, Meeting::Range)),
            (Expr::Not(_) | Expr::IsTrue(_) | Expr::IsFalse(_) | Expr::Negative(_), _)
            | (Expr::IsNotTrue(_) | Expr::IsNotFalse(_), _) => self.record_computation(&operands),
            (Expr::Case(case), _) => {
                let tests = case.expr.iter().chain(case.when_then_expr.iter().map(|it| &it.0));
                let tests = Vec::from_iter(tests.map(|test| node.operand(test)));
                match case.expr {
                    Some(_) => drop(self.meet(&tests, Meeting::Equality)),
                    None => self.record_computation(&tests),
                }
                meeting = Meeting::Merge;
            }
            (Expr::Cast(_) | Expr::TryCast(_), _) => match printed_operand(node.expr) {
                Some(_) => return operands[0].flow.values.clone(),
                None => self.usage.record(&operands[0].flow.values, &Use::Cast),
            },
            (_, Some((name, _))) if has_property(name, Property::SearchesList) => {
                self.meet(&operands[..operands.len().min(2)], Meeting::Equality);
            }
            (_, Some((_, args))) => {
                for (idx, (arg, Operand { flow, .. })) in args.iter().zip(&operands).enumerate() {
                    if !flow.values.is_empty()
                        && !passed.contains(&arg)
                        && !node.type_of(arg).is_nested()
                        && !accepts_string(node.expr, idx, &node.scope.schema)
                    {
                        self.usage.record_computation(&flow.values);
                    }
                }
            }
            _ => {}
        }
        self.meet(&Vec::from_iter(passed.into_iter().map(|it| node.operand(it))), meeting).values
    }

    /// Records what operands that need one type mean for each other, and returns their union.
    pub(super) fn meet(&mut self, operands: &[Operand], meeting: Meeting) -> Flow {
        let traced = operands.iter().enumerate().filter(|(_, it)| !it.flow.values.is_empty());
        for (idx, current) in traced {
            let partner_count = if meeting.is_comparison() && idx > 0 { 1 } else { operands.len() };
            let partners = operands.iter().enumerate().take(partner_count);
            for (_, other) in partners.filter(|(at, it)| *at != idx && !it.data_type.is_null()) {
                let (data_type, basis) = (other.data_type.clone(), other.flow.basis);
                let is_traced = !other.flow.values.is_empty();
                if data_type.is_string() && meeting == Meeting::Range {
                    self.usage.record_order(&current.flow);
                } else if !data_type.is_string()
                    && meeting != Meeting::Merge
                    && (current.data_type.is_string() || !is_traced)
                {
                    self.usage.record(&current.flow.values, &Use::Typed);
                }
                let partner = Partner { data_type, meeting, basis, is_traced };
                for origin in &current.flow.values {
                    self.usage.partners.entry(*origin).or_default().insert(partner.clone());
                }
            }
        }
        Flow::union(operands.iter().map(|operand| &operand.flow))
    }

    fn record_computation(&mut self, operands: &[Operand]) {
        operands.iter().for_each(|operand| self.usage.record_computation(&operand.flow.values));
    }
}

/// Whether an expression only compares its operands, or tests them for NULL.
fn is_test(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(binary) => comparison_of(binary.op).is_some(),
        _ => matches!(
            expr,
            Expr::InList(_) | Expr::Between(_) | Expr::IsNull(_) | Expr::IsNotNull(_)
        ),
    }
}

fn comparison_of(op: Operator) -> Option<Meeting> {
    match op {
        Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq => Some(Meeting::Range),
        Operator::NotEq | Operator::IsDistinctFrom => Some(Meeting::Difference),
        op => swath_plan::inspect::compares(op).then_some(Meeting::Equality),
    }
}
