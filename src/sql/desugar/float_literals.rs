//! Floating-point literals: a number with an exponent is a DOUBLE, and so are the decimals in a
//! column of VALUES that contains doubles. DataFusion would make that column a DECIMAL(30, 15),
//! which holds neither 1e-20 nor 1e30.

use std::collections::{BTreeMap, HashSet};

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, DataType as SqlType, DictionaryField, ExactNumberInfo, Expr,
    SelectItem, Value, Values,
};

use super::syntax::text_in;
use super::{Rewriter, has};
use crate::sql::ast::build;

impl Rewriter<'_> {
    /// Converts the decimals in each column of VALUES that also has doubles, or lists of them.
    pub(crate) fn coerce_values(&self, values: &mut Values) {
        let width = values.rows.first().map_or(0, |row| row.content.len());
        if values.rows.len() < 2 {
            return;
        }
        for column in 0..width {
            let cells = values.rows.iter_mut().filter_map(|row| row.content.get_mut(column));
            self.coerce_cells(cells.collect());
        }
    }

    fn coerce_cells(&self, mut cells: Vec<&mut Expr>) {
        if !cells.iter().any(|cell| has(&**cell, is_decimal)) {
            return;
        }
        // Cells that differ only in their digits are asked about once.
        let mut shapes = HashSet::new();
        let candidates = cells.iter().filter(|cell| {
            has(&***cell, may_be_double)
                && shapes.insert(cell.to_string().replace(|c: char| c.is_ascii_digit(), ""))
        });
        let candidates: Vec<Expr> = candidates.map(|cell| (**cell).clone()).collect();
        if let Some(target) = candidates.iter().find_map(|cell| self.double_type_of(cell)) {
            for cell in cells.iter_mut().filter(|cell| has(&***cell, is_decimal)) {
                if !make_double(cell) {
                    **cell = build::cast((**cell).clone(), target.clone());
                }
            }
            return;
        }
        // Each field of struct literals is a column of its own.
        let mut columns: BTreeMap<&str, Vec<&mut Expr>> = BTreeMap::new();
        for cell in cells {
            let Expr::Dictionary(fields) = cell else { continue };
            for DictionaryField { key, value } in fields {
                columns.entry(key.value.as_str()).or_default().push(value.as_mut());
            }
        }
        columns.into_values().for_each(|cells| self.coerce_cells(cells));
    }

    /// DOUBLE for a floating-point value, and a list of DOUBLE for a list of them.
    fn double_type_of(&self, value: &Expr) -> Option<SqlType> {
        let mut data_type = SqlType::Double(ExactNumberInfo::None);
        if is_double(value) {
            return Some(data_type);
        }
        let item = SelectItem::UnnamedExpr(build::call("typeof", [value.clone()]));
        let query = build::select_query(build::select([item], []));
        // A value that cannot stand alone is left to the planner.
        let names = (self.lookups.values)(self.in_context(query)).ok()?;
        let mut name = text_in(names.first()?)?;
        while let Some(element) = name.strip_suffix("[]") {
            name = element;
            data_type = SqlType::Array(ArrayElemTypeDef::SquareBracket(Box::new(data_type), None));
        }
        ["DOUBLE", "REAL"].contains(&name).then_some(data_type)
    }
}

fn may_be_double(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(_) | Expr::BinaryOp { op: BinaryOperator::Divide, .. })
        || is_double(expr)
}

/// Whether an expression is a literal with a decimal point, or a cast to DECIMAL.
fn is_decimal(expr: &Expr) -> bool {
    match expr {
        Expr::Value(value) => matches!(&value.value, Value::Number(text, _) if text.contains('.')),
        Expr::Cast { data_type, .. } => {
            matches!(data_type, SqlType::Decimal(_) | SqlType::Dec(_) | SqlType::Numeric(_))
        }
        _ => false,
    }
}

fn is_double(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(expr) | Expr::UnaryOp { expr, .. } => is_double(expr),
        Expr::Cast { data_type, .. } => matches!(
            data_type,
            SqlType::Double(_)
                | SqlType::DoublePrecision
                | SqlType::Float(_)
                | SqlType::Float4
                | SqlType::Float8
                | SqlType::Float32
                | SqlType::Float64
                | SqlType::Real
        ),
        _ => false,
    }
}

/// Turns a decimal literal into the nearest double; returns false for other expressions.
fn make_double(expr: &mut Expr) -> bool {
    match expr {
        Expr::Nested(expr) | Expr::UnaryOp { expr, .. } => make_double(expr),
        Expr::Value(value) => {
            let Value::Number(text, _) = &value.value else { return false };
            *expr = double(text);
            true
        }
        _ => false,
    }
}

/// A number as a double.
pub(crate) fn double(text: &str) -> Expr {
    build::cast(build::text(text), SqlType::Double(ExactNumberInfo::None))
}
