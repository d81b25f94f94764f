//! Filter pushdown: the conditions that select the same rows on the server as here.
//!
//! These compare a column with constants. Floats are not compared, because of NaN and -0.0, and
//! strings only for equality, because their order depends on a collation.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::arrow::temporal_conversions::{date32_to_datetime, timestamp_us_to_datetime};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

use super::connection::quote_text;
use super::table::Column;
use super::types::Encoding;

/// 0001-01-01 to 9999-12-31, which both systems write alike.
const PLAIN_DAYS: std::ops::RangeInclusive<i64> = -719_162..=2_932_896;
const DAY_MICROS: i64 = 86_400_000_000;

pub(crate) struct Filters<'a> {
    pub(crate) columns: &'a [Column],
    pub(crate) is_utf8: bool,
}

impl Filters<'_> {
    /// The SQL of a condition, which is true, false or NULL for the same rows.
    pub(crate) fn translate(&self, condition: &Expr) -> Option<String> {
        let null_test =
            |value: &Expr, test: &str| Some(format!("{} {test}", self.column(value)?.sent_value()));
        match condition {
            Expr::BinaryExpr(BinaryExpr {
                left,
                op: op @ (Operator::And | Operator::Or),
                right,
            }) => Some(format!("({} {op} {})", self.translate(left)?, self.translate(right)?)),
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                self.compare(left, *op, right).or_else(|| self.compare(right, op.swap()?, left))
            }
            Expr::Not(inner) => Some(format!("(NOT {})", self.translate(inner)?)),
            Expr::IsNull(value) => null_test(value, "IS NULL"),
            Expr::IsNotNull(value) => null_test(value, "IS NOT NULL"),
            Expr::InList(test) if !test.list.is_empty() => {
                let column = self.column(&test.expr)?;
                let items = test.list.iter().map(|item| self.constant(column, item));
                let items = items.collect::<Option<Vec<_>>>()?.join(", ");
                let is_member = equality(column, &format!("IN ({items})"));
                Some(if test.negated { format!("(NOT {is_member})") } else { is_member })
            }
            _ => {
                let column = self.column(condition)?;
                (column.kind.encoding == Encoding::Boolean).then(|| column.alias.clone())
            }
        }
    }

    fn column(&self, expr: &Expr) -> Option<&Column> {
        let name = &expr.try_as_col()?.name;
        self.columns.iter().find(|column| column.name == *name)
    }

    fn compare(&self, column: &Expr, op: Operator, constant: &Expr) -> Option<String> {
        use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        let column = self.column(column)?;
        let constant = self.constant(column, constant)?;
        match op {
            Eq => Some(equality(column, &format!("= {constant}"))),
            NotEq => Some(format!("(NOT {})", equality(column, &format!("= {constant}")))),
            Lt | LtEq | Gt | GtEq if column.kind.encoding != Encoding::Text => {
                Some(format!("{} {op} {constant}", column.sent_value()))
            }
            _ => None,
        }
    }

    fn constant(&self, column: &Column, constant: &Expr) -> Option<String> {
        let value = constant.as_literal().filter(|value| !value.is_null())?;
        let data_type = value.data_type();
        match (&column.kind.encoding, value) {
            (Encoding::Boolean, ScalarValue::Boolean(_)) => Some(value.to_string()),
            (Encoding::Int16 | Encoding::Int32 | Encoding::Int64, _) if data_type.is_integer() => {
                Some(value.to_string())
            }
            (Encoding::Decimal { .. }, ScalarValue::Decimal128(Some(digits), _, scale)) => {
                Some(format!("{digits}e{}", -i32::from(*scale)))
            }
            (Encoding::Date, ScalarValue::Date32(Some(days)))
                if PLAIN_DAYS.contains(&(*days).into()) =>
            {
                Some(format!("DATE '{}'", date32_to_datetime(*days)?.date()))
            }
            (_, ScalarValue::TimestampMicrosecond(Some(micros), _))
                if PLAIN_DAYS.contains(&micros.div_euclid(DAY_MICROS)) =>
            {
                let time = timestamp_us_to_datetime(*micros)?;
                match (&column.kind.encoding, data_type) {
                    (Encoding::Timestamp, DataType::Timestamp(TimeUnit::Microsecond, None)) => {
                        Some(format!("TIMESTAMP '{time}'"))
                    }
                    (Encoding::TimestampTz, DataType::Timestamp(_, Some(_))) => {
                        Some(format!("TIMESTAMPTZ '{time}+00'"))
                    }
                    _ => None,
                }
            }
            (Encoding::Text, _) => {
                let text = value.try_as_str()??;
                (!text.contains('\0') && (self.is_utf8 || text.is_ascii()))
                    .then(|| quote_text(text))
            }
            (Encoding::Uuid, _) => value.try_as_str()?.filter(|it| is_uuid(it)).map(quote_text),
            _ => None,
        }
    }
}

/// The first test of a string can use an index. The second is exact under any collation.
fn equality(column: &Column, test: &str) -> String {
    let name = column.sent_value();
    if column.kind.encoding == Encoding::Text {
        format!("({name} {test} AND {name} COLLATE \"C\" {test})")
    } else {
        format!("{name} {test}")
    }
}

/// Whether a string is a UUID as we print it.
fn is_uuid(text: &str) -> bool {
    text.len() == 36
        && text.bytes().enumerate().all(|(position, byte)| match position {
            8 | 13 | 18 | 23 => byte == b'-',
            _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
        })
}
