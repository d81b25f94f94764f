//! Table sampling: TABLESAMPLE and USING SAMPLE as subqueries.
//!
//! Each row draws a random number. A percentage keeps the rows whose number is below it (Bernoulli
//! sampling), and a row count keeps those with the smallest numbers.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Ident, TableFactor, TableSampleKind, TableSampleMethod,
    TableSampleModifier, TableSampleUnit,
};

use super::Rewriter;
use super::limit::first_rows;
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;

/// The column that holds the random number of each row.
const DRAW: &str = "swath_order";

impl Rewriter<'_> {
    /// A table of which a random part is taken: of each row by chance, or so many rows.
    pub(super) fn rewrite_sample(&self, table: &TableFactor) -> Result<TableFactor> {
        let mut whole = table.clone();
        let (name, sample, alias) = match &mut whole {
            TableFactor::Table { name, sample, alias, .. } => {
                (name.0.last().cloned(), sample, alias)
            }
            TableFactor::Derived { sample, alias, .. } => (None, sample, alias),
            _ => {
                return Err(Error::sql("only a table or a subquery can be sampled")
                    .hint("use SELECT .. FROM (SELECT ..) AS t USING SAMPLE 10%"));
            }
        };
        let (
            Some(
                TableSampleKind::BeforeTableAlias(sample)
                | TableSampleKind::AfterTableAlias(sample),
            ),
            alias,
        ) = (sample.take(), alias.take())
        else {
            return Err(Error::sql("the table has no TABLESAMPLE clause"));
        };
        let alias = alias.or_else(|| Some(build::alias(name?.as_ident()?.clone())));
        let wrong = || {
            Error::sql(format!("this form of TABLESAMPLE is not supported: {sample}"))
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("use TABLESAMPLE BERNOULLI (10), or TABLESAMPLE (100 ROWS)")
        };
        let is_by_block = matches!(sample.name, Some(TableSampleMethod::Block));
        let (None, None, false) = (&sample.bucket, &sample.offset, is_by_block) else {
            return Err(wrong());
        };
        let quantity = sample.quantity.as_ref().ok_or_else(wrong)?;
        let mut value: f64 = quantity.value.to_string().parse().map_err(|_| wrong())?;
        let mut by_count = matches!(quantity.unit, Some(TableSampleUnit::Rows));
        if sample.modifier == TableSampleModifier::Sample && quantity.unit.is_none() {
            // ClickHouse's `SAMPLE 0.1` is a share, and `SAMPLE 1000` a number of rows.
            by_count = value > 1.0;
            value *= 100.0;
        }
        if !by_count && !(0.0..=100.0).contains(&value) {
            return Err(wrong());
        }
        let draw = match &sample.seed {
            // The same rows each time: the number depends on the position of the row in its files.
            Some(seed) => {
                self.counts_rows.set(true);
                let row =
                    build::cast(build::row_number(Vec::new(), Vec::new()), DataType::BigInt(None));
                build::call("seeded_random", [Expr::Value(seed.value.clone()), row])
            }
            None => build::call("random", []),
        };
        // The number is a column, because the first rows cannot be kept of rows without columns.
        let drawn =
            build::select_from([build::wildcard(), build::item(draw, Ident::new(DRAW))], whole);
        let columns = build::wildcard_excluding([build::object_name(DRAW)]);
        let mut select = build::select([columns], [build::derived(drawn, None)]);
        let draw = build::identifier(DRAW);
        let query = if by_count {
            first_rows(select, build::sort_key(draw), quantity.value.clone())
        } else {
            let share = build::number(value / 100.0);
            select.selection = Some(build::binary(draw, BinaryOperator::Lt, share));
            build::select_query(select)
        };
        Ok(build::derived(query, alias))
    }
}
