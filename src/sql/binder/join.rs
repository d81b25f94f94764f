//! Joins: ON, USING, NATURAL and POSITIONAL.

use std::collections::HashSet;

use datafusion::common::Column;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use swath_common::error::{Error, ErrorCode};
use swath_functions::cast::common_type::Context;
use swath_plan::outer_refs::outer_columns;

use super::expr::unify::Operand;
use super::identifiers::name_parts;
use super::lateral::{as_lateral_subquery, inline_lateral};
use super::plans::{add_columns, filter_rows, join_plans, last_column};
use super::scope::{Input, Outer, Scope, ScopeColumn, Visibility};
use super::{Binder, Interrupt, Result, error_at};
use crate::ast::build;
use crate::ast::inspect::text_in;
use crate::parser::markers::POSITIONAL;

/// The right side of a join.
pub(super) struct RightSide {
    pub(super) input: Input,
    /// Whether it refers to the left side.
    pub(super) is_lateral: bool,
}

/// Both sides of a join, for binding its condition.
pub(super) struct Sides {
    pub(super) left: LogicalPlan,
    pub(super) right: LogicalPlan,
    /// Its plan is a cross join until the condition is known.
    pub(super) both: Input,
}

impl Sides {
    pub(super) fn new(left: Input, right: Input) -> Result<Self> {
        let (left_plan, right_plan) = (left.plan.clone(), right.plan.clone());
        let product = join_plans(left_plan.clone(), right_plan.clone(), JoinType::Inner, None)?;
        Ok(Sides { left: left_plan, right: right_plan, both: left.combine(right, product) })
    }

    pub(super) fn join(self, kind: JoinType, condition: Option<Expr>) -> Result<Input> {
        let Sides { left, right, mut both } = self;
        let condition = condition.or_else(|| (kind != JoinType::Inner).then(|| lit(true)));
        both.plan = join_plans(left, right, kind, condition)?;
        if matches!(
            kind,
            JoinType::LeftSemi | JoinType::LeftAnti | JoinType::RightSemi | JoinType::RightAnti
        ) {
            let kept: HashSet<Column> = both.plan.schema().columns().into_iter().collect();
            both.columns_mut().retain(|column| {
                column.expr.column_refs().into_iter().all(|used| kept.contains(used))
            });
        }
        Ok(both)
    }
}

impl Binder<'_> {
    pub(super) fn bind_join(
        &mut self,
        mut left: Input,
        join: &ast::Join,
        outer: Outer<'_>,
    ) -> Result<Input> {
        use ast::JoinOperator as Kind;
        let mut right = self.bind_right_side(&left, &join.relation, &[], outer)?;
        self.mark_padded_sides(&mut left, &mut right.input, &join.join_operator)?;
        let (kind, constraint) = match &join.join_operator {
            Kind::Join(by) | Kind::Inner(by) | Kind::CrossJoin(by) => (JoinType::Inner, by),
            Kind::Left(by) | Kind::LeftOuter(by) => (JoinType::Left, by),
            Kind::Right(by) | Kind::RightOuter(by) => (JoinType::Right, by),
            Kind::FullOuter(by) => (JoinType::Full, by),
            Kind::Semi(by) | Kind::LeftSemi(by) => (JoinType::LeftSemi, by),
            Kind::Anti(by) | Kind::LeftAnti(by) => (JoinType::LeftAnti, by),
            Kind::RightSemi(by) => (JoinType::RightSemi, by),
            Kind::RightAnti(by) => (JoinType::RightAnti, by),
            Kind::CrossApply => (JoinType::Inner, &ast::JoinConstraint::None),
            Kind::OuterApply => (JoinType::Left, &ast::JoinConstraint::None),
            Kind::AsOf { .. } if right.is_lateral => return Err(lateral_not_allowed()),
            Kind::AsOf { match_condition, .. } if text_in(match_condition) == Some(POSITIONAL) => {
                return self.join_by_position(left, right.input);
            }
            Kind::AsOf { match_condition, constraint } => {
                return self.bind_asof_join(left, right.input, match_condition, constraint, outer);
            }
            _ => return Err(Error::unsupported(format!("`{}`", join.to_string().trim())).into()),
        };
        self.join(left, right, kind, constraint, outer)
    }

    pub(super) fn bind_right_side(
        &mut self,
        left: &Input,
        table: &ast::TableFactor,
        joins: &[ast::Join],
        outer: Outer<'_>,
    ) -> Result<RightSide> {
        use ast::TableFactor::{Derived, Function, UNNEST};
        let is_explicit =
            matches!(table, Derived { lateral: true, .. } | Function { .. } | UNNEST { .. });
        let scope = Scope { is_implicit_lateral: !is_explicit, ..Scope::new(left, outer) };
        let reference_count = self.outer_reference_count;
        let first = self.bind_table(table, Some(&scope))?;
        let input =
            joins.iter().try_fold(first, |left, join| self.bind_join(left, join, Some(&scope)))?;
        let is_lateral = self.outer_reference_count != reference_count
            && outer_columns(&input.plan)?.iter().any(|column| scope.schema().has_column(column));
        Ok(RightSide { input, is_lateral })
    }

    pub(super) fn join(
        &mut self,
        mut left: Input,
        right: RightSide,
        kind: JoinType,
        constraint: &ast::JoinConstraint,
        outer: Outer<'_>,
    ) -> Result<Input> {
        let RightSide { input: mut right, is_lateral } = right;
        let mut inlined = None;
        if is_lateral {
            if matches!(
                kind,
                JoinType::Right | JoinType::Full | JoinType::RightSemi | JoinType::RightAnti
            ) {
                return Err(lateral_not_allowed());
            }
            let takes_all = matches!(constraint, ast::JoinConstraint::None)
                || *constraint == ast::JoinConstraint::On(build::boolean(true));
            if kind == JoinType::Inner || kind == JoinType::Left && takes_all {
                inlined = inline_lateral(&left.plan, &mut right, kind == JoinType::Left)?;
            }
        }
        let keys = self.merge_keys(&mut left, &mut right, kind, constraint)?;
        if let Some(plan) = inlined {
            let mut both = left.combine(right, plan);
            let condition =
                self.bind_join_condition(constraint, keys, &Scope::new(&both, outer))?;
            both.plan = filter_rows(both.plan, condition)?;
            return Ok(both);
        }
        if is_lateral {
            right.plan = as_lateral_subquery(right.plan)?;
        }
        let sides = Sides::new(left, right)?;
        let condition =
            self.bind_join_condition(constraint, keys, &Scope::new(&sides.both, outer))?;
        sides.join(kind, condition)
    }

    pub(super) fn bind_join_condition(
        &mut self,
        constraint: &ast::JoinConstraint,
        keys: Vec<(Expr, Expr)>,
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        if let ast::JoinConstraint::On(condition) = constraint {
            return self.bind_row_condition(condition, "ON", scope).map(Some);
        }
        let equalities = keys
            .into_iter()
            .map(|(left, right)| self.apply_operator(left, &ast::BinaryOperator::Eq, right, scope));
        Ok(conjunction(equalities.collect::<Result<Vec<_>>>()?))
    }

    /// Merges the columns of USING or NATURAL, and returns them in pairs. A merged column takes the
    /// place of the left one, and its value from the side that has the row.
    pub(super) fn merge_keys(
        &self,
        left: &mut Input,
        right: &mut Input,
        kind: JoinType,
        constraint: &ast::JoinConstraint,
    ) -> Result<Vec<(Expr, Expr)>> {
        let mut names: Vec<Ident> = match constraint {
            ast::JoinConstraint::Using(names) => {
                names.iter().map(|name| using_column(name, left, right)).collect::<Result<_>>()?
            }
            ast::JoinConstraint::Natural => {
                let is_shared = |name: &Ident| {
                    right
                        .find(&[], name)
                        .iter()
                        .any(|at| right.columns()[*at].visibility == Visibility::Visible)
                };
                left.visible().map(|column| build::name(&column.name)).filter(is_shared).collect()
            }
            ast::JoinConstraint::On(_) | ast::JoinConstraint::None => Vec::new(),
        };
        if matches!(constraint, ast::JoinConstraint::Natural) && names.is_empty() {
            return Err(Error::sql("the tables of the NATURAL JOIN have no common column")
                .hint("to join columns with different names: JOIN ... ON a.x = b.y")
                .hint("for every pair of rows: CROSS JOIN")
                .into());
        }
        let mut seen = HashSet::new();
        names.retain(|name| seen.insert(name.value.to_lowercase()));
        let mut keys = Vec::new();
        for name in &names {
            let (&[in_left, ..], &[in_right, ..]) =
                (&left.find(&[], name)[..], &right.find(&[], name)[..])
            else {
                let error = Error::sql(format!(
                    "column `{}` in USING does not exist on both sides of the join",
                    name.value
                ));
                return Err(error_at(
                    error
                        .with_code(ErrorCode::UndefinedColumn)
                        .hint("to join columns with different names: ON a.x = b.y"),
                    name,
                ));
            };
            let (left_column, other) =
                (left.columns()[in_left].clone(), right.columns()[in_right].expr.clone());
            keys.push((left_column.expr.clone(), other.clone()));
            let expr = match kind {
                // Only one side remains.
                JoinType::LeftSemi
                | JoinType::LeftAnti
                | JoinType::RightSemi
                | JoinType::RightAnti => continue,
                JoinType::Right => Some(other),
                JoinType::Full => {
                    let mut operands = [
                        Operand::new(left_column.expr.clone(), &Scope::new(left, None)),
                        Operand::new(other, &Scope::new(right, None)),
                    ];
                    let plans = [&left.plan, &right.plan];
                    self.unify_operands(&mut operands, Context::Arguments, "`USING`", &plans)?;
                    // `coalesce` repeats its arguments, so nested calls would grow exponentially.
                    let values = operands.into_iter().flat_map(|side| match side.value {
                        Expr::ScalarFunction(call) if call.name() == "coalesce" => call.args,
                        other => vec![other],
                    });
                    Some(self.call_builtin("coalesce", values.collect())?)
                }
                _ => None,
            };
            right.columns_mut()[in_right].visibility = Visibility::Qualified;
            if let Some(expr) = expr {
                left.columns_mut()[in_left].visibility = Visibility::Qualified;
                left.columns_mut()
                    .insert(in_left, ScopeColumn { table: None, expr, ..left_column });
            }
        }
        Ok(keys)
    }

    /// POSITIONAL JOIN, as a full join on row numbers. The result keeps its row number as its last
    /// column for the next such join, because a join does not keep the order of rows.
    fn join_by_position(&self, mut left: Input, mut right: Input) -> Result<Input> {
        const JOINED: &str = "joined_position";
        let is_numbered = |side: &Input| {
            side.plan
                .schema()
                .fields()
                .last()
                .is_some_and(|last| *last.name() == side.helper_name(JOINED))
        };
        if left.qualifiers.len() > 1 && !is_numbered(&left) {
            return Err(Error::sql("POSITIONAL JOIN cannot follow another kind of join")
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("move the other join into a subquery with an ORDER BY")
                .into());
        }
        for side in [&mut left, &mut right] {
            if is_numbered(side) {
                continue;
            }
            side.plan = self.number_rows(
                side.plan.clone(),
                Vec::new(),
                side.order.clone(),
                &side.helper_name("position"),
            )?;
        }
        let (left_number, other) = (last_column(&left.plan), last_column(&right.plan));
        let position = self.call_builtin("coalesce", vec![left_number.clone(), other.clone()])?;
        let mut both =
            Sides::new(left, right)?.join(JoinType::Full, Some(left_number.eq(other)))?;
        let position = position.alias(both.helper_name(JOINED));
        both.plan = add_columns(both.plan, vec![position])?;
        both.order = vec![last_column(&both.plan).sort(true, false)];
        Ok(both)
    }
}

fn lateral_not_allowed() -> Interrupt {
    Error::sql("the right side of this join cannot refer to its left side")
        .hint("use an INNER or LEFT join")
        .into()
}

/// The column that a name in USING stands for. A qualifier must be a table of the join.
fn using_column(name: &ast::ObjectName, left: &Input, right: &Input) -> Result<Ident> {
    let mut qualifier = name_parts(name);
    let column = qualifier.pop().ok_or_else(|| Error::sql("USING requires names of columns"))?;
    let has_column = |side: &Input| !side.find(&qualifier, &column).is_empty();
    if qualifier.is_empty() || has_column(left) || has_column(right) {
        return Ok(column);
    }
    let error = Error::sql(format!("`{name}` in USING is not a column of the joined tables"))
        .with_code(ErrorCode::UndefinedColumn)
        .hint("to join on a field of a struct: ON a.s.x = b.s.x");
    Err(error_at(error, &column))
}
