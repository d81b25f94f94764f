//! Binds each use of a field such as `$1,200` to its value or its text. A cast to a string stands
//! for the text (`swath_plan::field_text`). Order always uses the value.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::logical_expr::{Case, Expr, ExprSchemable, LogicalPlan, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::traverse::Traverse;
use swath_functions::annotation;
use swath_functions::cast::common_type::Context;
use swath_functions::cast::from_string::cast_constant;
use swath_functions::cast::implicit;
use swath_functions::registry::{Property, has_property};
use swath_plan::field_text::{ValueSource, find_sources, reads_as_string, text_type};

use super::unify::Operand;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::locations::fields::{Fields, find_fields};

impl Binder<'_> {
    /// Whether a value over the columns of `rows` has text.
    pub(in crate::binder) fn has_text(&self, value: &Expr, rows: &[&LogicalPlan]) -> bool {
        self.requests.has_text_fields.get()
            && find_fields(&find_sources(value, rows, &self.anchors)).iter().any(|it| it.has_text())
    }

    /// `nullif(field, string)`, which keeps the value even if it compares the text.
    pub(super) fn nullify_field(&self, args: &[Expr], scope: &Scope<'_>) -> Result<Option<Expr>> {
        let [value, other] = args else { return Ok(None) };
        if !self.has_text(value, &scope.plans()) || !scope.type_of(other)?.is_string() {
            return Ok(None);
        }
        let test =
            self.apply_operator(value.clone(), &ast::BinaryOperator::Eq, other.clone(), scope)?;
        Ok(Some(super::searched_case([(test.is_not_true(), value.clone())], None)))
    }

    /// Prepares operands for unification, if fields meet strings: parses the literals in the
    /// notation of the fields, or else replaces the fields by their text.
    pub(super) fn choose_readings(
        &self,
        operands: &mut [Operand],
        context: Context,
        rows: &[&LogicalPlan],
    ) {
        if !self.requests.has_text_fields.get() {
            return;
        }
        let (mut fields, mut strings) = (Vec::<(usize, Fields)>::new(), Vec::new());
        for (idx, operand) in operands.iter().enumerate() {
            // The sides of a set operation may have columns of the same name.
            let rows = Vec::from_iter(rows.get(idx).into_iter().chain(rows).copied());
            let sources = find_sources(&operand.value, &rows, &self.anchors);
            match operand.is_string() && !operand.is_json() {
                true => strings.push((idx, string_literals(&sources))),
                false => fields.push((idx, find_fields(&sources))),
            }
        }
        fields.retain(|(_, found)| !found.is_empty());
        let Some((first, _)) = fields.first() else { return };
        let (data_type, is_compared) =
            (operands[*first].data_type.clone(), context == Context::Comparison);
        let all = || fields.iter().flat_map(|(_, found)| found);
        let parse = |text: &str| {
            let value = all().find_map(|field| field.parse(text))?;
            let standard = cast_constant(&ScalarValue::from(text), &value.data_type());
            (standard.as_ref() != Some(&value)).then_some(value)
        };
        let is_value = |idx: usize, text: &str| {
            data_type.is_numeric() && text.trim().parse::<f64>().is_ok()
                || cast_constant(&ScalarValue::from(text), &data_type).is_some()
                || operands[idx].list_type.is_none()
                    && (is_compared || operands[idx].value.as_literal().is_some())
                    && parse(text).is_some()
        };
        let has_labels = strings.iter().any(|(idx, literals)| {
            literals.as_ref().is_none_or(|all| !all.iter().all(|text| is_value(*idx, text)))
        });
        let are_codes = fields.len() + strings.len() == operands.len()
            && (is_compared || !strings.is_empty())
            && all().all(|field| field.is_code());
        let reads_text = (has_labels || are_codes)
            && !self.requests.operands.is_ordering
            && !(is_compared && all().all(|field| field.is_padded_key()));
        if reads_text && all().any(|field| field.has_text()) {
            for (idx, _) in &fields {
                let operand = &mut operands[*idx];
                let target = text_type(operand.list_type.as_ref().unwrap_or(&operand.data_type));
                operand.replace(DataType::Utf8View, |value| implicit::cast(value, target));
            }
            return;
        }
        for (idx, literals) in strings {
            let parsed = literals.into_iter().flatten().filter_map(|it| Some((parse(&it)?, it)));
            replace_literals(&mut operands[idx], parsed.collect(), is_compared);
        }
    }
}

/// All values, if they are literals.
pub(super) fn string_literals(sources: &[ValueSource<'_>]) -> Option<BTreeSet<String>> {
    let mut literals = BTreeSet::new();
    for source in sources {
        let ValueSource::Literal(value) = source else { return None };
        literals.extend(value.try_as_str().flatten().map(str::to_string));
    }
    Some(literals)
}

/// Replaces some strings of an operand by the values that they were parsed to.
fn replace_literals(operand: &mut Operand, parsed: Vec<(ScalarValue, String)>, is_compared: bool) {
    let standard =
        |value: &ScalarValue| lit(value.cast_to(&DataType::Utf8).unwrap_or_else(|_| value.clone()));
    match (&parsed[..], operand.value.as_literal().is_some(), is_compared) {
        ([(value, _)], true, true) => operand.replace(DataType::Utf8, |_| standard(value)),
        ([(value, text)], true, false) => {
            let parsed = annotation::with_text(lit(value.clone()), lit(text));
            operand.replace(value.data_type(), |_| parsed);
        }
        ([_, ..], false, true) if operand.list_type.is_none() => {
            let branches =
                parsed.iter().map(|(value, text)| (Box::new(lit(text)), Box::new(standard(value))));
            let written = Some(Box::new(operand.value.clone()));
            operand.value = Expr::Case(Case::new(written.clone(), branches.collect(), written));
        }
        _ => {}
    }
}

/// Casts those of `fields` that an operation reads as strings.
pub(super) fn cast_string_operands(
    expr: Expr,
    fields: &[&Expr],
    scope: &Scope<'_>,
) -> Result<Expr> {
    let cast = expr.transform_up(|part| {
        let mut are_strings = Vec::new();
        part.apply_children(|child| {
            let position = are_strings.len();
            are_strings
                .push(fields.contains(&child) && reads_as_string(&part, position, scope.schema()));
            Ok(TreeNodeRecursion::Continue)
        })?;
        let mut are_strings = are_strings.into_iter();
        part.map_children(|child| {
            if are_strings.next() != Some(true) {
                return Ok(Transformed::no(child));
            }
            let target = text_type(&child.get_type(scope.schema())?);
            Ok(Transformed::yes(implicit::cast(child, target)))
        })
    });
    Ok(cast?.data)
}

/// Whether an operation compares its operands by their order.
pub(super) fn is_ordering(syntax: &ast::Expr) -> bool {
    use ast::BinaryOperator::{Gt, GtEq, Lt, LtEq};
    match syntax {
        ast::Expr::BinaryOp { op, .. }
        | ast::Expr::AnyOp { compare_op: op, .. }
        | ast::Expr::AllOp { compare_op: op, .. } => matches!(op, Gt | GtEq | Lt | LtEq),
        ast::Expr::Function(call) => {
            has_property(&call.name.to_string().to_lowercase(), Property::ComparesArguments)
        }
        _ => matches!(syntax, ast::Expr::Between { .. }),
    }
}
