//! Min/max pruning: skips the files, row groups and byte ranges in which no row can match a filter.
//!
//! It also converts the zone maps of CSV files to DataFusion statistics.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, UInt64Array};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::common::pruning::{PrunableStatistics, PruningStatistics};
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ColumnStatistics, Statistics, ToDFSchema};
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::physical_expr::conjunction;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_optimizer::pruning::{PruningPredicate, PruningPredicateBuilder};
use datafusion::scalar::ScalarValue;
use swath_common::traverse::contains_subquery;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::zone_map::{ColumnBounds, Zone, ZoneMap};
use swath_formats::parquet::Footer;

/// Finds the files, row groups and byte ranges in which no row can match a filter.
pub(crate) struct FilePruner {
    predicate: Arc<PruningPredicate>,
    schema: SchemaRef,
    names: HashMap<String, String>,
}

impl FilePruner {
    /// A pruner for filters over the columns of `schema`, or `None` if min/max statistics cannot
    /// decide them. `names` maps columns to their names in zone maps. A column without one, such as
    /// a partition key, has no statistics there.
    pub(crate) fn from_filters(
        state: &dyn Session,
        filters: &[Expr],
        schema: &SchemaRef,
        names: HashMap<String, String>,
    ) -> Result<Option<Self>> {
        let df_schema = Arc::clone(schema).to_dfschema()?;
        let filters = filters
            .iter()
            .filter(|filter| !filter.is_volatile() && !contains_subquery(filter))
            .map(|filter| state.create_physical_expr(unnormalize_col(filter.clone()), &df_schema))
            .collect::<Result<Vec<_>>>()?;
        let builder = PruningPredicateBuilder::new().with_file_schema(Arc::clone(schema));
        let predicate = builder.build(conjunction(filters));
        Ok(predicate.map(|predicate| FilePruner { predicate, schema: Arc::clone(schema), names }))
    }

    #[cfg(feature = "delta")]
    pub(crate) fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// The positions in the table of the columns that the filters refer to.
    pub(crate) fn columns(&self) -> Vec<usize> {
        collect_columns(self.predicate.orig_expr()).iter().map(|column| column.index()).collect()
    }

    /// Which files may have matching rows, given their statistics over some columns of the table.
    pub(crate) fn surviving_files(
        &self,
        mut statistics: Vec<Arc<Statistics>>,
        schema: &SchemaRef,
    ) -> Vec<bool> {
        for column in collect_columns(self.predicate.orig_expr()) {
            if let Ok(idx) = schema.index_of(column.name()) {
                type_unknown_bounds(&mut statistics, idx);
            }
        }
        self.prune(&PrunableStatistics::new(statistics, Arc::clone(schema)))
    }

    /// Which containers may have matching rows.
    pub(crate) fn prune(&self, statistics: &dyn PruningStatistics) -> Vec<bool> {
        self.predicate.prune(statistics).unwrap_or_else(|_| vec![true; statistics.num_containers()])
    }

    /// Which row groups must be read.
    pub(crate) fn surviving_row_groups(&self, footer: &Footer) -> Vec<bool> {
        footer.surviving_row_groups(&self.predicate)
    }

    /// Which ranges must be read.
    pub(crate) fn survivors(&self, zone_map: &ZoneMap) -> Vec<bool> {
        self.prune(&RangeStatistics { ranges: &zone_map.ranges, pruner: self })
    }
}

/// Makes the unknown bounds of a column typed NULLs. The bounds of all files must form one array,
/// or none of them is used.
fn type_unknown_bounds(files: &mut [Arc<Statistics>], column: usize) {
    let known = files.iter().find_map(|it| it.column_statistics.get(column)?.min_value.get_value());
    let Some(null) = known.and_then(|it| ScalarValue::try_new_null(&it.data_type()).ok()) else {
        return;
    };
    let is_unknown = |bound: &Precision<ScalarValue>| bound.is_exact() != Some(true);
    for file in files {
        let bounds = file.column_statistics.get(column);
        if bounds
            .is_some_and(|bounds| is_unknown(&bounds.min_value) || is_unknown(&bounds.max_value))
        {
            let bounds = &mut Arc::make_mut(file).column_statistics[column];
            for bound in [&mut bounds.min_value, &mut bounds.max_value]
                .into_iter()
                .filter(|it| is_unknown(it))
            {
                *bound = Precision::Exact(null.clone());
            }
        }
    }
}

struct RangeStatistics<'a> {
    ranges: &'a [Zone],
    pruner: &'a FilePruner,
}

impl RangeStatistics<'_> {
    fn bounds(
        &self,
        column: &Column,
        pick: impl Fn((ScalarValue, ScalarValue)) -> ScalarValue,
    ) -> Option<ArrayRef> {
        let data_type = self.pruner.schema.field_with_name(&column.name).ok()?.data_type();
        let name = self.pruner.names.get(&column.name)?;
        let unknown = ScalarValue::try_from(data_type).ok()?;
        let values = self.ranges.iter().map(|range| {
            let bounds = range.columns.get(name);
            bounds.and_then(|bounds| bounds.scalars(data_type)).map_or(unknown.clone(), &pick)
        });
        ScalarValue::iter_to_array(values).ok()
    }
}

impl PruningStatistics for RangeStatistics<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bounds(column, |(low, _)| low)
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bounds(column, |(_, high)| high)
    }

    fn num_containers(&self) -> usize {
        self.ranges.len()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let data_type = self.pruner.schema.field_with_name(&column.name).ok()?.data_type();
        let name = self.pruner.names.get(&column.name)?;
        let counts = self.ranges.iter().map(|range| {
            let bounds = range.columns.get(name)?;
            bounds.scalars(data_type).map(|_| bounds.null_count)
        });
        Some(Arc::new(counts.collect::<UInt64Array>()))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let counts = self.ranges.iter().map(|range| Some(range.row_count));
        Some(Arc::new(counts.collect::<UInt64Array>()))
    }

    fn contained(&self, _column: &Column, _values: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}

/// Exact statistics of a file, one for each of the columns.
pub(crate) fn statistics<'a>(
    zone_map: &ZoneMap,
    columns: impl Iterator<Item = &'a ColumnSpec>,
) -> Statistics {
    let column_statistics = columns
        .map(|column| column_statistics(&zone_map.ranges, column).unwrap_or_default())
        .collect();
    Statistics {
        num_rows: Precision::Exact(zone_map.row_count() as usize),
        total_byte_size: Precision::Absent,
        column_statistics,
    }
}

fn column_statistics(ranges: &[Zone], column: &ColumnSpec) -> Option<ColumnStatistics> {
    let (name, data_type) = (column.zone_map_key(), &column.data_type);
    let of = |range: &Zone| -> Option<ColumnBounds> {
        let bounds = range.columns.get(&name)?.clone();
        bounds.scalars(data_type).map(|_| bounds)
    };
    // An empty range has no bounds, and does not make those of the file unknown.
    let mut filled = ranges.iter().filter(|range| range.row_count > 0);
    let first = of(filled.next()?)?;
    let all = filled.try_fold(first, |joined, range| Some(joined.merge(of(range)?)))?;
    let (low, high) = all.scalars(data_type)?;
    Some(ColumnStatistics {
        null_count: Precision::Exact(all.null_count as usize),
        min_value: Precision::Exact(low),
        max_value: Precision::Exact(high),
        ..ColumnStatistics::default()
    })
}
