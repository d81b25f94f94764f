//! Logical types: SQL types whose values are Arrow strings, and nested types that contain them. The
//! binder tracks them beside the plan, so they work in string functions and arrive as strings.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, lit};
pub(crate) use swath_common::logical_type::{KEY, VALUE};
pub use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_functions::annotation;
use swath_functions::cast::enums::EnumConversion;
use swath_functions::cast::json_uuid::{JSON, NORMALIZE_UUID, TRY_JSON, TRY_UUID, UUID};
use swath_functions::json::variant;

use super::implicit_casts::string_literal;

/// The expressions that convert a value to a logical type, or declare that it has one.
pub trait LogicalTypeExt: Sized {
    /// Applies a conversion to each ENUM within a value of this type, or within lists of such
    /// values.
    fn convert_enums(&self, conversion: EnumConversion, value: Expr) -> Expr;

    /// Applies a function of [`variant`] to each VARIANT in the same way.
    fn convert_variants(&self, function: &str, value: Expr) -> Expr;

    /// Validates and normalizes strings, as casts and assignments do. With `is_try`, invalid ones
    /// become NULL.
    fn convert(&self, value: Expr, is_try: bool, state: &SessionState) -> Result<Expr>;

    /// Converts strings, and declares the type.
    fn cast(&self, value: Expr, is_try: bool, state: &SessionState) -> Result<Expr>;

    /// Normalizes the strings that a value has where this type has UUIDs.
    fn normalize_uuids(&self, value: Expr, state: &SessionState) -> Result<Expr>;

    /// Declares that a value has this type.
    fn annotate(&self, value: Expr) -> Expr;

    /// The type that [`Self::annotate`] has declared.
    fn from_annotation(value: &Expr) -> Option<Self>;
}

impl LogicalTypeExt for LogicalType {
    fn convert_enums(&self, conversion: EnumConversion, value: Expr) -> Expr {
        self.leaves().into_iter().fold(value, |value, (path, leaf)| match leaf {
            Self::Enum(labels) => conversion.apply(value, &path, labels),
            _ => value,
        })
    }

    fn convert_variants(&self, function: &str, value: Expr) -> Expr {
        let variants = self.leaves().into_iter().filter(|(_, leaf)| **leaf == Self::Variant);
        variants.fold(value, |value, (path, _)| variant::call(function, value, &path))
    }

    fn convert(&self, value: Expr, is_try: bool, state: &SessionState) -> Result<Expr> {
        let (json, uuid, labels) = match is_try {
            true => (TRY_JSON, TRY_UUID, EnumConversion::TryCheck),
            false => (JSON, UUID, EnumConversion::Check),
        };
        let value = convert_leaves(self, (Self::Json, json), value, state)?;
        let value = convert_leaves(self, (Self::Uuid, uuid), value, state)?;
        Ok(self.convert_enums(labels, self.convert_variants(variant::NORMALIZE, value)))
    }

    fn cast(&self, value: Expr, is_try: bool, state: &SessionState) -> Result<Expr> {
        Ok(self.annotate(self.convert(value, is_try, state)?))
    }

    fn normalize_uuids(&self, value: Expr, state: &SessionState) -> Result<Expr> {
        convert_leaves(self, (Self::Uuid, NORMALIZE_UUID), value, state)
    }

    fn annotate(&self, value: Expr) -> Expr {
        let encoded = serde_json::json!(self).to_string();
        annotation::function().call(vec![value, lit(annotation::TYPE), lit(0_i64), lit(encoded)])
    }

    fn from_annotation(value: &Expr) -> Option<Self> {
        let (_, args) = annotation::parts(value, annotation::TYPE)?;
        serde_json::from_str(string_literal(args.last()?)?).ok()
    }
}

fn convert_leaves(
    target: &LogicalType,
    (kind, function): (LogicalType, &str),
    mut value: Expr,
    state: &SessionState,
) -> Result<Expr> {
    for (path, _) in target.leaves().into_iter().filter(|(_, leaf)| **leaf == kind) {
        value = state.udf(function)?.call(vec![value, lit(serde_json::json!(path).to_string())]);
    }
    Ok(value)
}

/// Converts the columns of a plan to the types that a reader declares. Files with invalid JSON or
/// UUIDs remain readable.
pub(crate) fn convert_columns(
    plan: LogicalPlan,
    types: &[Option<LogicalType>],
    state: &SessionState,
) -> Result<LogicalPlan> {
    if types.iter().all(Option::is_none) {
        return Ok(plan);
    }
    let mut columns = Vec::new();
    for (position, column) in plan.schema().columns().into_iter().enumerate() {
        let name = column.name.clone();
        columns.push(match types.get(position) {
            Some(Some(logical_type)) => {
                let value = logical_type.normalize_uuids(Expr::Column(column), state)?;
                let value = logical_type.convert_variants(variant::NORMALIZE, value);
                logical_type.convert_enums(EnumConversion::Check, value).alias(name)
            }
            _ => Expr::Column(column),
        });
    }
    Projection::try_new(columns, Arc::new(plan)).map(LogicalPlan::Projection)
}

/// Declares the logical type of a value, if it has one.
pub(crate) fn with_logical_type(value: Expr, logical_type: Option<&LogicalType>) -> Expr {
    match logical_type {
        Some(declared) => declared.annotate(value),
        None => value,
    }
}
