//! TABLESAMPLE and USING SAMPLE.
//!
//! Each row draws a random number. A percentage keeps the rows whose number is below it (Bernoulli
//! sampling), and a row count keeps those with the smallest numbers.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{cast, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};

use super::plans::{add_columns, filter_rows, last_column, limit_rows, sort_rows};
use super::scope::Input;
use super::{Binder, Result};

enum Size<'q> {
    Rows(&'q ast::Expr),
    Fraction(f64),
}

impl Binder<'_> {
    pub(super) fn bind_sample(
        &mut self,
        mut input: Input,
        sample: &ast::TableSample,
    ) -> Result<Input> {
        let size = sample_size(sample).ok_or_else(|| {
            Error::sql(format!("this form of TABLESAMPLE is not supported: {sample}"))
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("use TABLESAMPLE BERNOULLI (10), or TABLESAMPLE (100 ROWS)")
        })?;
        let mut plan = std::mem::take(&mut input.plan);
        let draw = match &sample.seed {
            // The same rows each time: the number depends on the position of the row.
            Some(seed) => {
                plan = self.number_rows(
                    plan,
                    Vec::new(),
                    input.order.clone(),
                    &input.helper_name("row"),
                )?;
                let seed = self.bind_constant(&ast::Expr::Value(seed.value.clone()), None)?;
                self.call_builtin(
                    "seeded_random",
                    vec![seed, cast(last_column(&plan), DataType::Int64)],
                )?
            }
            None => self.call_builtin("random", Vec::new())?,
        };
        let plan = add_columns(plan, vec![draw.alias(input.helper_name("draw"))])?;
        let draw = last_column(&plan);
        input.plan = match size {
            Size::Fraction(fraction) => filter_rows(plan, Some(draw.lt(lit(fraction))))?,
            Size::Rows(count) => {
                input.order = vec![draw.sort(true, false)];
                limit_rows(
                    sort_rows(plan, input.order.clone()),
                    None,
                    Some(self.bind_row_count(count, None)?),
                )
            }
        };
        Ok(input)
    }
}

fn sample_size(sample: &ast::TableSample) -> Option<Size<'_>> {
    if sample.name == Some(ast::TableSampleMethod::Block) {
        return None;
    }
    let quantity = sample.quantity.as_ref()?;
    let value: f64 = quantity.value.to_string().parse().ok()?;
    // ClickHouse's `SAMPLE 0.1` is a fraction, and `SAMPLE 1000` a number of rows.
    let fraction = match (&quantity.unit, sample.modifier == ast::TableSampleModifier::Sample) {
        (None, true) if value <= 1.0 => value,
        (None, true) | (Some(ast::TableSampleUnit::Rows), _) => {
            return Some(Size::Rows(&quantity.value));
        }
        _ => value / 100.0,
    };
    (0.0..=1.0).contains(&fraction).then_some(Size::Fraction(fraction))
}
