//! Expressions. Each kind of syntax is dispatched to the module for its topic.
//!
//! A bound expression contains aggregates, window calls and `unnest` in place; the SELECT moves
//! them into plan nodes. It has its final type: only the casts that a signature or an arithmetic
//! operator declares are left to DataFusion's analyzer.

mod access;
mod aggregate;
mod arguments;
mod call;
mod date_differences;
mod enums;
mod field_text;
pub mod inferred_types;
mod json;
mod lambda;
mod names;
mod number_strings;
mod numbered_columns;
mod operators;
mod overloads;
mod quantified;
mod string_literals;
mod subquery;
mod type_errors;
pub(super) mod unify;
mod window;
mod written;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::expr::SetQuantifier;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult};
use datafusion::logical_expr::{Case, Expr, cast, lit, try_cast};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::traverse::Traverse;
use swath_functions::cast::common_type::Context;
use swath_functions::cast::from_string::bytea_call;
use swath_functions::datetime::units::{cast_fine_constant, keep_nanos};

pub(super) use self::aggregate::{OuterAggregate, is_count_of_rows};
pub(super) use self::enums::sortable;
pub(super) use self::names::{AliasUses, Resolved, column_not_found, volatile_alias_error};
pub(super) use self::subquery::check_one_column;
use super::scope::{Input, Outer, Scope};
use super::{Binder, Interrupt, Result, recurse};
use crate::built_in;
use crate::desugar::{Budget, Functions, rewrite_expr};
use crate::types::explicit_casts::{check_no_time_from_number, explicit_cast};
use crate::types::json_conversion::SqlType;
use crate::types::logical::{LogicalType, LogicalTypeExt};
use crate::types::postgres_literals::{holds_strings, names_bytea, with_dimensions};
use crate::types::{implicit_casts, type_names};

impl Binder<'_> {
    pub(super) fn bind_expr(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        self.bind_operand(scope, |binder| {
            if binder.environment.checks_operations {
                binder.bind_checked(syntax, scope)
            } else {
                binder.bind_plain_form(syntax, scope)
            }
        })
    }

    /// Binds an expression, or what it stands for if it is shorthand or a composed function.
    fn bind_plain_form(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        // A repeated grouping key keeps its meaning, although aliases may hide the columns in it.
        if let Some(key) =
            scope.aliases_hide_all_but.into_iter().flatten().find(|key| key.syntax == Some(syntax))
            && scope.parameters.is_empty()
        {
            return Ok(key.expr.clone());
        }
        if let Some(budget) = &mut self.budget {
            budget.count_node()?;
        }
        match syntax {
            ast::Expr::BinaryOp {
                op: ast::BinaryOperator::And | ast::BinaryOperator::Or, ..
            } => self.bind_operation(syntax, scope),
            _ => recurse(|| self.bind_rewritten(syntax, scope)),
        }
    }

    fn bind_rewritten(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let Some(plain) = rewrite_expr(syntax, Functions(self.state))?.map(Box::new) else {
            return self.resolve_overload(syntax, scope);
        };
        let is_outermost = self.budget.is_none();
        self.budget.get_or_insert(Budget::new(self.statement.survey().size.written_count));
        let bound = self.bind_expr(&plain, scope);
        if is_outermost {
            self.budget = None;
        }
        match bound {
            Err(Interrupt::Invalid(error)) => Err(built_in::blame_alias(syntax, error).into()),
            other => other,
        }
    }

    fn bind_operation(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let expr = recurse(|| match syntax {
            // Chains of operators are deep, so they avoid the large frame of `bind_node`.
            ast::Expr::BinaryOp {
                left,
                op: op @ (ast::BinaryOperator::And | ast::BinaryOperator::Or),
                right,
            } => {
                let (left, right) =
                    (self.bind_condition(left, scope)?, self.bind_condition(right, scope)?);
                Ok(if *op == ast::BinaryOperator::And { left.and(right) } else { left.or(right) })
            }
            ast::Expr::BinaryOp { left, op, right } => {
                let (left, right) = (self.bind_expr(left, scope)?, self.bind_expr(right, scope)?);
                self.apply_operator(left, op, right, scope)
            }
            other => self.bind_node(other, scope),
        })?;
        let mut has_parameter = false;
        expr.apply_children(|operand| {
            has_parameter |= matches!(operand, Expr::Placeholder(_));
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(if has_parameter { expr.infer_placeholder_types(scope.schema())?.0 } else { expr })
    }

    pub(super) fn bind_exprs<'q>(
        &mut self,
        exprs: impl IntoIterator<Item = &'q ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        exprs.into_iter().map(|expr| self.bind_expr(expr, scope)).collect()
    }

    /// Binds an operand whose operation does not accept dictionaries.
    fn bind_decoded(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let mut value = self.bind_expr(syntax, scope)?;
        implicit_casts::decode(&mut value, scope.schema());
        json::read_variant(&mut value, scope);
        Ok(value)
    }

    /// Binds an expression that has no table of its own.
    pub(super) fn bind_constant(&mut self, syntax: &ast::Expr, outer: Outer<'_>) -> Result<Expr> {
        self.bind_expr(syntax, &Scope::new(&Input::empty(), outer))
    }

    pub(super) fn bind_condition(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let value = self.bind_test(syntax, scope)?;
        Ok(self.resolve_condition(value, &DataType::Int64, scope))
    }

    /// The operand of a test such as IS TRUE.
    fn bind_truth_value(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let value = self.bind_test(syntax, scope)?;
        Ok(self.resolve_condition(value, &DataType::Boolean, scope))
    }

    /// The condition of WHEN or FILTER, where the analyzer casts strings.
    fn bind_test(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        Ok(implicit_casts::to_condition(self.bind_decoded(syntax, scope)?, scope.schema()))
    }

    fn bind_node(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        use ast::Expr as Sql;
        match syntax {
            Sql::Nested(inner) => self.bind_expr(inner, scope),
            Sql::Identifier(name) => Ok(self.bind_name(std::slice::from_ref(name), scope)?.expr),
            Sql::CompoundIdentifier(parts) => Ok(self.bind_name(parts, scope)?.expr),
            Sql::CompoundFieldAccess { root, access_chain } => {
                self.bind_access(root, access_chain, scope)
            }
            Sql::TypedString(typed) => {
                self.bind_cast(&Sql::Value(typed.value.clone()), &typed.data_type, None, scope)
            }
            Sql::Value(_) | Sql::Interval(_) => self.bind_literal(syntax),
            Sql::UnaryOp { op: ast::UnaryOperator::Minus, expr }
                if matches!(**expr, Sql::Value(_)) =>
            {
                self.bind_literal(syntax)
            }
            Sql::UnaryOp { op, expr } => self.bind_unary(*op, expr, scope),
            Sql::Cast { kind, expr, data_type, format: None, array: false } => {
                self.bind_cast(expr, data_type, Some(kind), scope)
            }
            Sql::Function(call) => enums::in_enum_order(self.bind_call(call, scope)?, scope, Ok),
            Sql::Case { operand, conditions, else_result, .. } => {
                self.bind_case(operand.as_deref(), conditions, else_result.as_deref(), scope)
            }
            Sql::Subquery(query) => self.bind_scalar_subquery(query, scope),
            Sql::Exists { subquery, negated } => self.bind_exists(subquery, *negated, scope),
            Sql::InSubquery { expr, subquery, negated } => {
                self.bind_in_subquery(expr, subquery, *negated, scope)
            }
            Sql::AnyOp { left, compare_op, right, .. } => {
                self.bind_quantified(left, compare_op, SetQuantifier::Any, right, scope)
            }
            Sql::AllOp { left, compare_op, right } => {
                self.bind_quantified(left, compare_op, SetQuantifier::All, right, scope)
            }
            Sql::Array(_)
            | Sql::Tuple(_)
            | Sql::Struct { .. }
            | Sql::Dictionary(_)
            | Sql::Map(_) => self.bind_constructor(syntax, scope),
            Sql::Extract { .. }
            | Sql::Substring { .. }
            | Sql::Position { .. }
            | Sql::Overlay { .. }
            | Sql::Trim { .. }
            | Sql::Ceil { .. }
            | Sql::Floor { .. } => self.bind_keyword_call(syntax, scope),
            _ => self.bind_predicate(syntax, scope),
        }
    }

    /// A literal or a parameter. DataFusion reads all but the most common ones.
    fn bind_literal(&self, syntax: &ast::Expr) -> Result<Expr> {
        if let ast::Expr::Value(literal) = syntax {
            match &literal.value {
                ast::Value::SingleQuotedString(text) => return Ok(lit(text)),
                ast::Value::Number(digits, _) if let Ok(integer) = digits.parse::<i64>() => {
                    return Ok(lit(integer));
                }
                _ => {}
            }
        }
        let literal = ast::ExprWithAlias { expr: syntax.clone(), alias: None };
        Ok(self.state.create_logical_expr_from_sql_expr(literal, &DFSchema::empty())?)
    }

    /// `kind` is `None` for a typed literal.
    fn bind_cast(
        &mut self,
        value: &ast::Expr,
        sql_type: &ast::DataType,
        kind: Option<&ast::CastKind>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        if !self.cast_types.contains_key(sql_type) {
            let planned = type_names::plan_type(sql_type.clone(), self.state)?;
            self.cast_types.insert(sql_type.clone(), planned);
        }
        let mut target = self.cast_types[sql_type].clone();
        let value = self.bind_expr(value, scope)?;
        let value = self.quote_json_leaves(value, sql_type, scope)?;
        let is_try = matches!(kind, Some(ast::CastKind::TryCast | ast::CastKind::SafeCast));
        // A cast to TIMESTAMP is the way to drop nanoseconds, because TIMESTAMP_NS keeps them.
        let keeps_nanos = type_names::has_open_precision(sql_type);
        let is_literal = kind.is_none() && matches!(sql_type, ast::DataType::Timestamp(None, _));
        if (is_literal || keeps_nanos)
            && let Some(constant) = cast_fine_constant(&value, &target)
        {
            return Ok(constant);
        }
        if keeps_nanos && let Ok(given) = scope.type_of(&value) {
            target = keep_nanos(&given, target);
        }
        let logical = LogicalType::from_sql(sql_type);
        let value =
            scope.convert_json(value, SqlType { arrow: &target, logical: logical.as_ref() })?;
        let target = with_dimensions(&value, target, scope.schema());
        if names_bytea(sql_type) && holds_strings(&value, scope.schema()) {
            return Ok(bytea_call(value, &target, is_try)?);
        }
        if let Some(logical) = logical {
            check_no_time_from_number(&scope.type_of(&value).unwrap_or(DataType::Null), &target)?;
            let strings = if is_try { try_cast(value, target) } else { cast(value, target) };
            return Ok(logical.cast(strings, is_try, self.state)?);
        }
        Ok(explicit_cast(value, target, is_try, scope.schema())?)
    }

    fn bind_case(
        &mut self,
        operand: Option<&ast::Expr>,
        branches: &[ast::CaseWhen],
        otherwise: Option<&ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let mut operand = self.bind_exprs(operand, scope)?.pop();
        let mut conditions = Vec::new();
        for ast::CaseWhen { condition, .. } in branches {
            conditions.push(match &operand {
                Some(_) => self.bind_expr(condition, scope)?,
                None => self.bind_test(condition, scope)?,
            });
        }
        if let Some(operand) = &mut operand {
            self.unify_compared([operand].into_iter().chain(&mut conditions), scope)?;
        }
        let mut results =
            self.bind_exprs(branches.iter().map(|branch| &branch.result).chain(otherwise), scope)?;
        self.unify(&mut results, Context::Branches, "`CASE`", scope)?;
        let otherwise = results.pop_if(|_| otherwise.is_some()).map(Box::new);
        let branches = conditions.into_iter().map(Box::new).zip(results.into_iter().map(Box::new));
        Ok(Expr::Case(Case::new(operand.map(Box::new), branches.collect(), otherwise)))
    }

    /// Offers an expression to the session's planners, which choose functions for operators and
    /// syntax.
    fn ask_planners<T>(
        &self,
        mut raw: T,
        ask: impl Fn(&dyn ExprPlanner, T) -> datafusion::common::Result<PlannerResult<T>>,
    ) -> Result<PlannerResult<T>> {
        for planner in self.state.expr_planners() {
            raw = match ask(planner.as_ref(), raw)? {
                PlannerResult::Original(declined) => declined,
                planned => return Ok(planned),
            };
        }
        Ok(PlannerResult::Original(raw))
    }

    /// [`Self::ask_planners`], for syntax that has no other meaning.
    fn plan_with<T>(
        &self,
        raw: T,
        ask: impl Fn(&dyn ExprPlanner, T) -> datafusion::common::Result<PlannerResult<T>>,
    ) -> Result<Expr> {
        match self.ask_planners(raw, ask)? {
            PlannerResult::Planned(expr) => Ok(expr),
            PlannerResult::Original(_) => {
                Err(Error::internal("no planner accepts the expression").into())
            }
        }
    }
}

/// `CASE WHEN .. THEN .. ELSE otherwise END`
pub(super) fn searched_case(
    branches: impl IntoIterator<Item = (Expr, Expr)>,
    otherwise: Option<Expr>,
) -> Expr {
    let branches =
        branches.into_iter().map(|(condition, result)| (Box::new(condition), Box::new(result)));
    Expr::Case(Case::new(None, branches.collect(), otherwise.map(Box::new)))
}

fn unsupported_syntax(syntax: &impl std::fmt::Display) -> Interrupt {
    Error::unsupported(format!("`{syntax}`"))
        .hint("remove it or use an equivalent function; .functions lists them")
        .into()
}
