//! Pruning while a scan runs: dynamic filters rule out files and row groups that planning could
//! not.

use std::sync::Arc;

use datafusion::common::pruning::PrunableStatistics;
use datafusion::common::{ScalarValue, Statistics};
use datafusion::datasource::physical_plan::FileSource;
use datafusion::physical_expr::utils::{Guarantee, LiteralGuarantee};
use datafusion::physical_expr_common::physical_expr::snapshot_generation;
use datafusion::physical_optimizer::pruning::{PruningPredicate, PruningPredicateBuilder};
use swath_formats::parquet::Footer;
use swath_formats::parquet::decode::FlatColumn;

use super::SelectiveParquetSource;
use super::program::Program;

/// A longer IN list is not looked up in Bloom filters.
const BLOOM_VALUES_MAX: usize = 64;

/// The pruning predicate for the current values of the dynamic filters.
#[derive(Default)]
pub(super) struct Pruner {
    generation: Option<u64>,
    predicate: Option<Arc<PruningPredicate>>,
}

impl Pruner {
    /// The same `Arc` is returned until a dynamic filter changes.
    pub(super) fn current(
        &mut self,
        source: &SelectiveParquetSource,
    ) -> Option<&Arc<PruningPredicate>> {
        let filter = source.pruning.as_ref()?;
        let generation = Some(snapshot_generation(filter));
        if std::mem::replace(&mut self.generation, generation) != generation {
            let schema = Arc::clone(source.table_schema().table_schema());
            self.predicate =
                PruningPredicateBuilder::new().with_file_schema(schema).build(Arc::clone(filter));
        }
        self.predicate.as_ref()
    }

    /// Whether a file with these statistics has no row that passes.
    pub(super) fn rules_out(
        &mut self,
        source: &SelectiveParquetSource,
        statistics: &Arc<Statistics>,
    ) -> bool {
        self.current(source).is_some_and(|predicate| {
            let statistics = PrunableStatistics::new(
                vec![Arc::clone(statistics)],
                Arc::clone(predicate.schema()),
            );
            predicate.prune(&statistics).is_ok_and(|may_match| may_match == [false])
        })
    }
}

/// The row groups of a file that the latest pruning predicate allows.
#[derive(Default)]
pub(super) struct Survivors(Option<(Arc<PruningPredicate>, Vec<bool>)>);

impl Survivors {
    pub(super) fn contains(
        &mut self,
        predicate: &Arc<PruningPredicate>,
        footer: &Footer,
        group: usize,
    ) -> bool {
        self.0.take_if(|(known, _)| !Arc::ptr_eq(known, predicate));
        self.0
            .get_or_insert_with(|| (Arc::clone(predicate), footer.surviving_row_groups(predicate)))
            .1[group]
    }
}

/// The columns that the filter compares with a few constants, and those constants.
pub(super) fn required_values(program: &Program) -> Vec<(FlatColumn, Vec<ScalarValue>)> {
    let guarantees = program.required.iter().flat_map(LiteralGuarantee::analyze);
    guarantees
        .filter(|found| {
            found.guarantee == Guarantee::In && found.literals.len() <= BLOOM_VALUES_MAX
        })
        .filter_map(|found| {
            let is_named =
                |idx: usize| program.input_schema.field(idx).name() == found.column.name();
            let column = program.file_columns().find(|(idx, _)| is_named(*idx))?.1.as_flat()?;
            let has_its_type =
                found.literals.iter().all(|value| value.data_type() == *column.data_type());
            has_its_type.then(|| (column.clone(), found.literals.into_iter().collect()))
        })
        .collect()
}
