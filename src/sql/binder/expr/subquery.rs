//! Subqueries in expressions, and ANY and ALL.

use std::sync::Arc;

use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{AggregateFunction, Exists, InSubquery, SetQuantifier};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Operator, binary_expr, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_common::units::HIDDEN;
use swath_functions::cast::common_type::Context;
use swath_functions::cast::enums::EnumConversion;
use swath_functions::operators::compares;

use super::enums::comparable;
use super::operators::plan_operator;
use super::unify::Operand;
use super::{searched_case, unsupported_syntax};
use crate::ast::inspect::{arguments, positional};
use crate::binder::plans::{as_subquery, column_at, project};
use crate::binder::relation::Relation;
use crate::binder::scope::Scope;
use crate::binder::set_operation::{field_names, project_as};
use crate::binder::{Binder, Result};
use crate::parser::markers::{LISTED, marker_args};
use crate::types::implicit_casts::string_literal;
use crate::types::logical::{LogicalType, LogicalTypeExt, with_logical_type};

impl Binder<'_> {
    fn bind_column_subquery(&mut self, query: &ast::Query, scope: &Scope<'_>) -> Result<Relation> {
        let rows = self.bind_query(query, Some(scope))?;
        check_one_column(rows.columns.len())?;
        Ok(rows)
    }

    /// The value of IN, ANY or ALL and the rows of its subquery, with one type. If `op` orders
    /// values of an ENUM, they are replaced by their sort keys.
    pub(super) fn bind_members(
        &mut self,
        value: &ast::Expr,
        op: Operator,
        query: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<(Expr, LogicalPlan)> {
        let value = self.bind_expr(value, scope)?;
        let rows = self.bind_column_subquery(query, scope)?;
        let logical_type = rows.columns[0].logical_type.clone();
        let ordered = logical_type.clone().filter(|member_type| {
            !matches!(op, Operator::Eq | Operator::NotEq)
                && (string_literal(&value).is_some()
                    || scope.logical_type_of(&value).as_ref() == Some(member_type))
        });
        let rows = rows.into_rows()?;
        let mut operands = [Operand::new(value, scope), Operand::column(&rows, 0, logical_type)];
        let mut plans = scope.plans();
        plans.push(&rows);
        self.unify_operands(&mut operands, Context::Comparison, "", &plans)?;
        let [value, member] = operands.map(|operand| match &ordered {
            Some(member_type) => member_type.convert_enums(EnumConversion::ToKey, operand.value),
            None => operand.value,
        });
        let names = field_names(&rows);
        Ok((value, project_as(rows, vec![member], &names)?))
    }

    pub(super) fn bind_scalar_subquery(
        &mut self,
        query: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let rows = self.bind_column_subquery(query, scope)?;
        let logical_type = rows.columns[0].logical_type.clone();
        let value = Expr::ScalarSubquery(as_subquery(rows.into_rows()?));
        Ok(with_logical_type(value, logical_type.as_ref()))
    }

    pub(super) fn bind_exists(
        &mut self,
        query: &ast::Query,
        negated: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let subquery = as_subquery(self.bind_query(query, Some(scope))?.into_rows()?);
        Ok(Expr::Exists(Exists { subquery, negated }))
    }

    pub(super) fn bind_in_subquery(
        &mut self,
        value: &ast::Expr,
        query: &ast::Query,
        negated: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let (value, rows) = self.bind_members(value, Operator::Eq, query, scope)?;
        let subquery = as_subquery(rows);
        Ok(Expr::InSubquery(InSubquery { expr: Box::new(value), subquery, negated }))
    }

    /// The form of a row comparison that fits the columns of its subquery, which are in scope.
    pub(super) fn bind_by_row_shape(
        &mut self,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let [on_fields, on_struct] = arguments(call) else { return Err(unsupported_syntax(call)) };
        let form = if scope.input.visible().count() == 1 { on_struct } else { on_fields };
        self.bind_expr(positional(form).ok_or_else(|| unsupported_syntax(call))?, scope)
    }

    /// `ARRAY(SELECT ..)`: the rows in their order, or an empty list.
    pub(super) fn bind_array_subquery(
        &mut self,
        query: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let rows = self.bind_column_subquery(query, scope)?;
        let list = AggregateFunction::new_udf(
            self.state.udaf("array_agg")?,
            vec![column_at(&rows.plan, 0)],
            false,
            None,
            rows.sort_keys(),
            None,
        );
        let plan = LogicalPlan::Aggregate(Aggregate::try_new(
            Arc::new(rows.plan),
            Vec::new(),
            vec![Expr::AggregateFunction(list)],
        )?);
        let list = self.call_builtin(
            "coalesce",
            vec![column_at(&plan, 0), self.call_builtin("make_array", Vec::new())?],
        )?;
        let subquery = as_subquery(project(plan, vec![list.alias(format!("{HIDDEN}list"))])?);
        let logical_type = rows.columns[0].logical_type.clone().map(LogicalType::into_list);
        Ok(with_logical_type(Expr::ScalarSubquery(subquery), logical_type.as_ref()))
    }

    /// `value op ANY (..)` or `value op ALL (..)`, of a subquery or a list.
    pub(super) fn bind_quantified(
        &mut self,
        value: &ast::Expr,
        op: &ast::BinaryOperator,
        quantifier: SetQuantifier,
        set: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let operator = plan_operator(op)?;
        let opposite = operator
            .negate()
            .filter(|_| compares(op))
            .ok_or_else(|| Error::unsupported(format!("`{op}` with ANY or ALL")))?;
        if let ast::Expr::Subquery(query) = set {
            return self.compare_with_subquery(value, operator, quantifier, query, scope);
        }
        let value = self.bind_expr(value, scope)?;
        // ALL holds if the opposite comparison holds for no element.
        let is_all = quantifier == SetQuantifier::All;
        let exists = match marker_args(set, LISTED).as_deref() {
            // `x IN list` only asks what the list contains.
            Some([list]) => {
                let list = self.bind_expr(list, scope)?;
                self.list_contains(&list, &value, scope)?
            }
            _ => {
                let list = self.bind_expr(set, scope)?;
                if let Some(array) = string_literal(&list) {
                    return self.compare_with_elements(value, op, is_all, array, scope);
                }
                self.any_element(value, if is_all { opposite } else { operator }, list, scope)?
            }
        };
        Ok(if is_all { Expr::Not(Box::new(exists)) } else { exists })
    }

    /// `value op ANY (list)`. Without a match it is unknown if the value or an element is NULL.
    fn any_element(
        &self,
        value: Expr,
        op: Operator,
        list: Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let mut operands = [list, value];
        self.unify_with_items("array_has", &mut operands, scope)?;
        let [list, value] = match op {
            Operator::Eq | Operator::NotEq => operands,
            _ => comparable(operands, scope),
        };
        let of_list = |function: &str| self.call_builtin(function, vec![list.clone()]);
        let compare = |extreme: &str| -> Result<Expr> {
            Ok(binary_expr(value.clone(), op, of_list(extreme)?))
        };
        let has_match = match op {
            Operator::Eq => self.call_with_casts(
                self.state.udf("array_has")?,
                vec![list.clone(), value.clone()],
                scope,
            )?,
            Operator::Lt | Operator::LtEq => compare("array_max")?,
            Operator::Gt | Operator::GtEq => compare("array_min")?,
            _ => compare("array_min")?.or(compare("array_max")?),
        };
        let known_count = self.call_builtin("array_length", vec![of_list("array_compact")?])?;
        let are_known = value.clone().is_not_null().and(known_count.eq(of_list("array_length")?));
        let is_empty = of_list("array_length")?.eq(lit(0_u64));
        Ok(searched_case([(has_match, lit(true)), (are_known.or(is_empty), lit(false))], None))
    }
}

pub(in crate::binder) fn check_one_column(count: usize) -> Result<()> {
    if count == 1 {
        return Ok(());
    }
    Err(Error::sql("subquery must return only one column")
        .with_code(ErrorCode::SyntaxError)
        .hint("to return several values, build a struct: {'a': a, 'b': b}")
        .into())
}
