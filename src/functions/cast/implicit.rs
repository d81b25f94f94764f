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
    /// A number becomes a string only because a column of strings is beside it.
    Printed,
}

impl Mode {
    /// The name of the target field, which is empty in other casts.
    fn mark(self) -> &'static str {
        match self {
            Mode::Plain => "implicit",
            Mode::Lossless => "lossless",
            Mode::Compared => "compared",
            Mode::Printed => "printed",
        }
    }

    pub fn cast(self, value: Expr, target: DataType) -> Expr {
        let field = Arc::new(Field::new(self.mark(), target, true));
        Expr::Cast(Cast::new_from_field(Box::new(value), field))
    }

    /// `None` if the expression is no implicit cast.
    pub fn from_cast(expr: &Expr) -> Option<Mode> {
        let Expr::Cast(cast) = expr else { return None };
        let mut modes = [Mode::Plain, Mode::Lossless, Mode::Compared, Mode::Printed].into_iter();
        modes.find(|mode| cast.field.name() == mode.mark())
    }
}

/// Chooses the modes of the casts of several values to their common type.
#[derive(Debug, Clone, Copy)]
pub struct Modes {
    pub context: Context,
    has_float: bool,
    /// Whether numbers get [`Mode::Printed`]. Beside a label such as `'n/a'`, strings are intended.
    pub prints_numbers: bool,
}

impl Modes {
    pub fn new<'e>(
        values: impl Iterator<Item = (&'e Expr, &'e DataType)>,
        context: Context,
    ) -> Self {
        let [mut has_float, mut has_number, mut has_strings, mut has_label] = [false; 4];
        for (value, data_type) in values {
            has_float |= decoded(data_type).is_floating();
            has_number |= decoded(data_type).is_numeric();
            match value.as_literal().and_then(|literal| literal.try_as_str()?) {
                Some(text) => has_label |= text.parse::<f64>().is_err(),
                None => has_strings |= decoded(data_type).is_string(),
            }
        }
        let prints_numbers =
            context == Context::Branches && has_number && has_strings && !has_label;
        Modes { context, has_float, prints_numbers }
    }

    pub fn choose(self, value: &Expr, given: &DataType, common: &DataType) -> Mode {
        let is_double = decoded(given).is_string() && *common == DataType::Float64;
        match self.context {
            _ if self.prints_numbers && decoded(given).is_numeric() => Mode::Printed,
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
