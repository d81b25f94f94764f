//! Lineage of expressions: which operands an expression reads as strings, compares, sorts or
//! returns unchanged.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::expr::{Cast, TryCast};
use datafusion::logical_expr::type_coercion::functions::{UDFCoercionExt, fields_with_udf};
use datafusion::logical_expr::{
    Case, Expr, ExprSchemable, Operator, Subquery, WindowFunctionDefinition, lit,
};
use swath_common::traverse::Traverse;
use swath_functions::cast::implicit::{self, as_written};
use swath_functions::registry::{Property, has_property};
use swath_sql::binder::inferred_types::item_type;

use super::template::prints_as_string;
use super::{Flow, Origin, Partner, Scope, StringOperand, TextSource, Tracer, Use, value_type};

/// How several operands come to need one type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::planner) enum Meeting {
    /// The first is tested for equality with the others.
    Equality,
    /// The first is tested with `<>` or IS DISTINCT FROM.
    Difference,
    /// The first is compared with the others by sort order.
    Range,
    /// A function such as `coalesce` returns one of them. A string becomes a number next to one.
    Choice,
    /// CASE or UNION returns one of them. A number becomes a string next to one.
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

    /// The traced columns whose sort order the result of a call depends on.
    fn find_ordered(&self) -> BTreeSet<Origin> {
        // The children of an aggregate also include its filter and its partition keys.
        let (name, keys, argument_count) = match self.expr {
            Expr::ScalarFunction(call) => (call.name(), &[][..], self.children.len()),
            Expr::AggregateFunction(call) => (call.func.name(), &call.params.order_by[..], 1),
            Expr::WindowFunction(call) => (call.fun.name(), &call.params.order_by[..], 1),
            _ => return BTreeSet::new(),
        };
        let mut ordered: BTreeSet<Origin> =
            keys.iter().flat_map(|key| self.operand(&key.expr).flow.values).collect();
        let is_quantile =
            has_property(name, Property::SortsItems) && has_property(name, Property::PicksItem);
        if is_quantile || has_property(name, Property::ComparesArguments) {
            for (_, flow) in self.children.iter().take(argument_count) {
                ordered.extend(&flow.values);
            }
        }
        ordered
    }

    /// The source of the operands that it returns unchanged, whole or in part.
    fn find_text_source(&self) -> TextSource {
        let pass_on = |(child, flow): &(&Expr, Flow)| {
            let is_nested = || [self.expr, *child].iter().any(|it| self.type_of(it).is_nested());
            match self.expr {
                _ if flow.text_source == TextSource::None => None,
                Expr::Cast(_) | Expr::TryCast(_) | Expr::BinaryExpr(_) => None,
                _ if is_nested() => Some(flow.text_source.into_part()),
                Expr::Case(_) => Some(flow.text_source),
                Expr::ScalarFunction(call) => has_property(call.name(), Property::UnifiesArguments)
                    .then_some(flow.text_source),
                _ => self.returns_argument(child).then_some(flow.text_source),
            }
        };
        self.children.iter().filter_map(pass_on).max().unwrap_or_default()
    }

    /// Whether it puts its operands into a string, whatever their notation is.
    fn only_prints(&self) -> bool {
        let passes_operands = match self.expr {
            Expr::Cast(_) | Expr::TryCast(_) => true,
            Expr::BinaryExpr(binary) => binary.op == Operator::StringConcat,
            Expr::ScalarFunction(call) => {
                matches!(call.name(), "concat" | "concat_ws")
                    || has_property(call.name(), Property::UnifiesArguments)
            }
            _ => false,
        };
        passes_operands && self.type_of(self.expr).is_string()
    }

    /// Whether the call would return strings if its argument were one, as `max` and `lag` do.
    fn returns_argument(&self, argument: &Expr) -> bool {
        let string = lit(ScalarValue::Utf8View(None));
        let replaced = self.expr.clone().map_children(|child| {
            Ok(if child == *argument {
                Transformed::yes(string.clone())
            } else {
                Transformed::no(child)
            })
        });
        item_type(&self.type_of(self.expr)) == item_type(&self.type_of(argument))
            && replaced.data().is_ok_and(|call| item_type(&self.type_of(&call)).is_string())
    }
}

impl Tracer<'_> {
    pub(super) fn trace_expr(&mut self, expr: &Expr, scope: &Rc<Scope>) -> Flow {
        match expr {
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
            Expr::Literal(value, _) => {
                let text = value.try_as_str().flatten().map(str::to_string);
                let literals = (text.is_some() || value.is_null()).then(|| Vec::from_iter(text));
                Flow { literals, ..Flow::default() }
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
        let keeps_literals = match expr {
            Expr::Cast(_) => true,
            Expr::ScalarFunction(call) => has_property(call.name(), Property::UnifiesArguments),
            _ => false,
        };
        let node = Node { expr, children, scope: scope.as_ref() };
        let (ordered, values) = match all.values.is_empty() {
            true => (BTreeSet::new(), BTreeSet::new()),
            false => (node.find_ordered(), self.classify(&node)),
        };
        self.usage.record(&ordered, &Use::Ordered);
        let mut ranked = &(&ordered | &all.ranked) & &values;
        if !all.ranked.is_empty() && node.only_prints() {
            ranked.extend(&all.ranked);
        } else {
            self.usage.record_inspection(&all);
        }
        if !is_test(expr) {
            self.usage.record(&(&all.values - &values), &Use::Consumed);
        }
        let literals = all.literals.filter(|_| keeps_literals);
        let text_source = node.find_text_source();
        Flow { is_chosen: !values.is_empty(), values, ranked, literals, text_source, ..all }
    }

    /// Records the uses of traced operands, and returns the columns whose values are passed on.
    fn classify(&mut self, node: &Node<'_>) -> BTreeSet<Origin> {
        match node.expr {
            Expr::BinaryExpr(binary) => match comparison_of(binary.op) {
                Some(meeting) => drop(self.meet(&node.operands(), meeting)),
                None if reads_strings(binary.op) => self.read_all_as_strings(node),
                None => self.record_computation(node),
            },
            Expr::Like(_) | Expr::SimilarTo(_) => self.read_all_as_strings(node),
            Expr::InList(_) => drop(self.meet(&node.operands(), Meeting::Equality)),
            Expr::Between(_) => drop(self.meet(&node.operands(), Meeting::Range)),
            Expr::Not(_)
            | Expr::Negative(_)
            | Expr::IsTrue(_)
            | Expr::IsFalse(_)
            | Expr::IsNotTrue(_)
            | Expr::IsNotFalse(_) => self.record_computation(node),
            Expr::Case(case) => return self.classify_case(node, case),
            Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
                let (operand, target) = (node.operand(expr), item_type(field.data_type()));
                if target.is_string() && operand.data_type.is_string() {
                    return operand.flow.values;
                } else if target.is_string() || target.is_binary() {
                    self.read_as_string(node, expr);
                } else {
                    self.usage.record(&operand.flow.values, &Use::Cast);
                }
            }
            Expr::ScalarFunction(call) => {
                return self.classify_scalar(node, call.func.as_ref(), &call.args);
            }
            Expr::AggregateFunction(call) => {
                let values = self.classify_aggregate(node, call.func.as_ref(), &call.params.args);
                return if self.tracing.stops_at_aggregates { BTreeSet::new() } else { values };
            }
            Expr::WindowFunction(call) => {
                return match &call.fun {
                    WindowFunctionDefinition::AggregateUDF(function) => {
                        self.classify_aggregate(node, function.as_ref(), &call.params.args)
                    }
                    WindowFunctionDefinition::WindowUDF(function) => {
                        // `lag` and `lead` return either a value or their default.
                        if let [value, _, default] = &call.params.args[..] {
                            let operands = [node.operand(value), node.operand(default)];
                            return self.meet(&operands, Meeting::Choice).values;
                        }
                        self.classify_aggregate(node, function.as_ref(), &call.params.args)
                    }
                };
            }
            _ => {}
        }
        BTreeSet::new()
    }

    fn classify_case(&mut self, node: &Node<'_>, case: &Case) -> BTreeSet<Origin> {
        let tests = case.expr.iter().chain(case.when_then_expr.iter().map(|(when, _)| when));
        let tests: Vec<Operand> = tests.map(|test| node.operand(test)).collect();
        if case.expr.is_some() {
            self.meet(&tests, Meeting::Equality);
        } else {
            tests.iter().for_each(|test| self.usage.record_computation(&test.flow.values));
        }
        let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
        let results: Vec<Operand> = results.map(|result| node.operand(result)).collect();
        self.meet(&results, Meeting::Merge).values
    }

    fn classify_scalar(
        &mut self,
        node: &Node<'_>,
        function: &impl UDFCoercionExt,
        args: &[Expr],
    ) -> BTreeSet<Origin> {
        let name = function.name();
        if has_property(name, Property::UnifiesArguments) {
            return self.meet(&node.operands(), Meeting::Choice).values;
        }
        if has_property(name, Property::SearchesList) {
            let operands = node.operands();
            self.meet(&operands[..operands.len().min(2)], Meeting::Equality);
            return BTreeSet::new();
        }
        let template = node.children.first().and_then(|(_, flow)| flow.literals.as_ref()?.first());
        let result = node.type_of(node.expr);
        let mut values = BTreeSet::new();
        for (idx, (arg, flow)) in node.children.iter().enumerate() {
            if flow.values.is_empty() {
                continue;
            }
            let given = node.type_of(arg);
            if given.is_nested() {
                // A list function returns items of the list, or joins them into a string.
                if item_type(&result) == item_type(&given) {
                    values.extend(&flow.values);
                } else if result.is_string() {
                    self.usage.record(&flow.values, &Use::MergedWithString);
                }
                continue;
            }
            let is_string = match idx.checked_sub(1) {
                // Without a format, `to_date(x)` and its like convert any value.
                None => {
                    has_property(name, Property::ReadsString)
                        && (args.len() > 1 || !(result.is_temporal() || name == "to_unixtime"))
                }
                Some(position) => {
                    template.is_some_and(|template| prints_as_string(name, template, position))
                }
            };
            match is_string {
                true => self.read_as_string(node, arg),
                false => self.classify_argument(node, function, args, idx),
            }
        }
        values
    }

    fn classify_aggregate(
        &mut self,
        node: &Node<'_>,
        function: &impl UDFCoercionExt,
        args: &[Expr],
    ) -> BTreeSet<Origin> {
        let mut values = BTreeSet::new();
        for (idx, arg) in args.iter().enumerate() {
            let origins = node.operand(arg).flow.values;
            if origins.is_empty() {
                continue;
            }
            match node.returns_argument(arg) {
                true => values.extend(origins),
                false => self.classify_argument(node, function, args, idx),
            }
        }
        values
    }

    /// Asks the signature of a function whether it takes one argument as a string.
    fn classify_argument(
        &mut self,
        node: &Node<'_>,
        function: &impl UDFCoercionExt,
        args: &[Expr],
        idx: usize,
    ) {
        let field = |data_type: DataType| Arc::new(Field::new("", data_type, true));
        let mut fields: Vec<FieldRef> = args.iter().map(|arg| field(node.type_of(arg))).collect();
        let is_coerced_to_string = |fields: &[FieldRef]| {
            Some(fields_with_udf(fields, function).ok()?.get(idx)?.data_type().is_string())
        };
        let as_given = is_coerced_to_string(&fields);
        fields[idx] = field(DataType::Utf8View);
        match (as_given, is_coerced_to_string(&fields)) {
            (Some(true) | None, Some(true)) => self.read_as_string(node, &args[idx]),
            (_, Some(true)) => {}
            _ => self.usage.record_computation(&node.operand(&args[idx]).flow.values),
        }
    }

    /// Records what operands that need one type mean for each other, and returns their union.
    pub(super) fn meet(&mut self, operands: &[Operand], meeting: Meeting) -> Flow {
        let is_comparison = meeting.is_comparison();
        for (idx, current) in operands.iter().enumerate() {
            if is_comparison {
                self.usage.record_inspection(&current.flow);
            }
            if current.flow.values.is_empty() {
                continue;
            }
            let partner_count = if is_comparison && idx > 0 { 1 } else { operands.len() };
            let partners = operands.iter().enumerate().take(partner_count);
            for (_, other) in
                partners.filter(|(at, other)| *at != idx && !other.data_type.is_null())
            {
                let literals = other.flow.literals.iter().flatten().filter(|_| is_comparison);
                let comparisons = literals.cloned().map(Use::ComparedWithLiteral);
                for how in comparisons.chain(uses_next_to(current, other, meeting)) {
                    self.usage.record(&current.flow.values, &how);
                }
                let (data_type, basis) = (other.data_type.clone(), other.flow.basis);
                let is_traced = !other.flow.values.is_empty();
                let partner = Partner { data_type, meeting, basis, is_traced };
                for origin in &current.flow.values {
                    self.usage.partners.entry(*origin).or_default().insert(partner.clone());
                }
            }
        }
        Flow::union(operands.iter().map(|operand| &operand.flow))
    }

    fn record_computation(&mut self, node: &Node<'_>) {
        node.children.iter().for_each(|(_, flow)| self.usage.record_computation(&flow.values));
    }

    fn read_all_as_strings(&mut self, node: &Node<'_>) {
        node.children.iter().for_each(|(child, _)| self.read_as_string(node, child));
    }

    fn read_as_string(&mut self, node: &Node<'_>, child: &Expr) {
        let Operand { flow: Flow { values: origins, ranked, .. }, data_type } = node.operand(child);
        if origins.is_empty() || data_type.is_string() {
            return;
        }
        if node.type_of(child).is_nested() {
            return self.usage.record(&origins, &Use::MergedWithString);
        }
        let is_printed = origins.is_subset(&ranked) && node.only_prints();
        let how = if is_printed { Use::PrintedAfterRanking } else { Use::String };
        self.usage.record(&origins, &how);
        let (operation, operand) = (node.expr.clone(), child.clone());
        self.usage.string_operands.push(StringOperand { operation, operand, origins });
    }
}

/// What it means for the values of one operand that they meet those of another.
fn uses_next_to(operand: &Operand, other: &Operand, meeting: Meeting) -> Vec<Use> {
    match (operand.data_type.is_string(), other.data_type.is_string(), &other.flow.literals) {
        (true, true, _) if meeting == Meeting::Range => vec![Use::Ordered],
        (true, true, None) if meeting.is_comparison() => vec![Use::ComparedWithString],
        (true, true, _) => Vec::new(),
        (true, false, None)
            if other.data_type == DataType::Boolean && other.flow.values.is_empty() =>
        {
            vec![Use::Typed, Use::Boolean]
        }
        (false, false, Some(literals)) if meeting == Meeting::Choice => {
            literals.iter().cloned().map(Use::Literal).chain([Use::Typed]).collect()
        }
        (_, false, _) if meeting == Meeting::Merge => Vec::new(),
        // Two converted columns can both be read as strings.
        (false, false, _) if !other.flow.values.is_empty() => Vec::new(),
        (_, false, _) => vec![Use::Typed],
        (false, true, _) if meeting == Meeting::Merge && !operand.data_type.is_temporal() => {
            vec![Use::MergedWithString]
        }
        (false, true, Some(literals)) => literals.iter().cloned().map(Use::Literal).collect(),
        (false, true, None) if meeting == Meeting::Merge => vec![Use::MergedWithString],
        (false, true, None) => vec![Use::ComparedWithString],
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

fn reads_strings(op: Operator) -> bool {
    matches!(
        op,
        Operator::StringConcat
            | Operator::LikeMatch
            | Operator::ILikeMatch
            | Operator::NotLikeMatch
            | Operator::NotILikeMatch
            | Operator::RegexMatch
            | Operator::RegexIMatch
            | Operator::RegexNotMatch
            | Operator::RegexNotIMatch
    )
}
