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
    /// A string keeps all parts of its time too, and dropped nanoseconds give a warning.
    Lossless,
    /// The result only has to compare like the value: with timestamps in nanoseconds, or with
    /// decimals as a DOUBLE.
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

    /// The mode for casting one of several values to their common type. `has_float` tells whether
    /// one of them is a REAL or a DOUBLE.
    pub fn choose(
        value: &Expr,
        [given, common]: [&DataType; 2],
        context: Context,
        has_float: bool,
    ) -> Mode {
        let is_double = decoded(given).is_string() && *common == DataType::Float64;
        let has_times = common.is_temporal() || common.is_nested();
        match context {
            Context::Comparison if is_double && !has_float => Mode::Compared,
            _ if !has_times => Mode::Plain,
            Context::Comparison if has_nanos(common) => match extent_of(value) < Extent::Unknown {
                true => Mode::Plain,
                false => Mode::Compared,
            },
            Context::Comparison if !has_nanos(given) => Mode::Plain,
            // The common type was chosen for these.
            _ if value.as_literal().is_some() || is_fine_literal(value) => Mode::Plain,
            _ => Mode::Lossless,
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
