//! Implicit casts in bound plans. They are marked, because they differ from those that a statement
//! writes: they never round a string, and they say nothing about how a column of a text file is
//! meant. The analyzer removes the mark (`optimizer/analyzer/string_casts.rs`).

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::{Cast, Expr};

use super::common_type::Context;
use super::table::decoded;
use crate::datetime::units::{Extent, extent_of, has_nanos, is_fine_literal};

/// What an implicit cast does with a value that its target does not hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mode {
    /// A number in a string is not rounded.
    Plain,
    /// A string keeps all parts of its time too.
    Lossless,
    /// The result only has to compare like the value: with timestamps in nanoseconds, for
    /// equality with those in microseconds, or with decimals as a DOUBLE.
    Compared,
}

impl Mode {
    /// The name of the target field, which is empty in other casts.
    fn mark(self) -> &'static str {
        match self {
            Mode::Plain => "implicit",
            Mode::Lossless => "lossless",
            Mode::Compared => "compared",
        }
    }

    pub fn cast(self, value: Expr, target: DataType) -> Expr {
        let field = Arc::new(Field::new(self.mark(), target, true));
        Expr::Cast(Cast::new_from_field(Box::new(value), field))
    }

    /// `None` if the expression is no implicit cast.
    pub fn from_cast(expr: &Expr) -> Option<Mode> {
        let Expr::Cast(cast) = expr else { return None };
        let mut modes = [Mode::Plain, Mode::Lossless, Mode::Compared].into_iter();
        modes.find(|mode| cast.field.name() == mode.mark())
    }
}

/// Chooses the modes of the casts of several values to their common type.
#[derive(Debug, Clone, Copy)]
pub struct Modes {
    pub context: Context,
    has_float: bool,
}

impl Modes {
    pub fn new<'e>(mut types: impl Iterator<Item = &'e DataType>, context: Context) -> Self {
        Modes { context, has_float: types.any(|it| decoded(it).is_floating()) }
    }

    pub fn choose(self, value: &Expr, given: &DataType, common: &DataType) -> Mode {
        let is_double = decoded(given).is_string() && *common == DataType::Float64;
        match self.context {
            Context::Comparison if is_double && !self.has_float => Mode::Compared,
            _ if !common.is_temporal() && !common.is_nested() => Mode::Plain,
            Context::Comparison if has_nanos(common) => match extent_of(value) < Extent::Unknown {
                true => Mode::Plain,
                false => Mode::Compared,
            },
            Context::Comparison if !has_nanos(given) => Mode::Plain,
            // The common type was chosen for these.
            _ if is_fine_literal(value) => Mode::Plain,
            _ if value.as_literal().is_some() && !has_nanos(given) => Mode::Plain,
            Context::Comparison if extent_of(value) != Extent::Near => Mode::Compared,
            _ => Mode::Lossless,
        }
    }
}

pub fn cast(value: Expr, target: DataType) -> Expr {
    Mode::Plain.cast(value, target)
}

pub fn is_cast(expr: &Expr) -> bool {
    Mode::from_cast(expr).is_some()
}

/// A value without the implicit casts around it.
pub fn as_written(value: &Expr) -> &Expr {
    match value {
        Expr::Cast(cast) if is_cast(value) => as_written(&cast.expr),
        other => other,
    }
}
