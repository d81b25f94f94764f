//! Late materialization: a top-N over wide Parquet files, of all rows or of each group, reads the
//! remaining columns only for the rows that it returns. The operator is in
//! [`swath_exec::late_materialization`].

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::config::ConfigOptions;
use datafusion::common::stats::ColumnStatistics;
use datafusion::common::{Result, ScalarValue, Statistics};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::projection::{ProjectionExpr, ProjectionExprs};
use datafusion::physical_expr::utils::{collect_columns, conjunction};
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};
use parquet::arrow::RowNumber;
use swath_exec::late_materialization::{LateColumns, LateMaterializationExec, LateOrder};
use swath_exec::partitioned_top_n::PartitionedTopNExec;
use swath_exec::{Expr, column_indices, remap_columns, substitute_columns};
use swath_formats::file_bundle::{FileBundle, count_members, scanned_files};
use swath_formats::file_source::FilePlan;
use swath_formats::parquet::Footer;

use crate::rule::OperatorRule;
use crate::thresholds::Threshold;
use crate::tree::Plan;

/// More rows than this lie in so many pages that nothing is saved.
const COUNT_MAX: usize = 256;
/// The tasks of a top-N of each group must together keep at most one in this many rows.
const ROWS_PER_KEPT_ROW_MIN: usize = 8;
/// The deferred columns must have at least this size in all files, estimated from the first, ...
const REST_LEN_MIN_BYTES: Threshold = Threshold::new(1 << 20);
/// ... and be this many times as large as the sort and filter columns.
const REST_SHARE_MIN: u64 = 2;
/// The columns that identify a row.
const FILE: &str = "swath_file";
const ROW: &str = "swath_row";

/// The rule. It runs before exchanges are inserted, and before the dynamic filter of a top-N is
/// pushed into the scan.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "late_materialization", replacement };

fn replacement(plan: &Plan, config: &ConfigOptions) -> Result<Option<Plan>> {
    if let Some(top) = plan.downcast_ref::<PartitionedTopNExec>().filter(|it| !it.is_final()) {
        return defer_for_groups(top, config.execution.target_partitions);
    }
    match plan.downcast_ref::<SortExec>() {
        Some(sort) if sort.fetch().is_some_and(|count| count <= COUNT_MAX) => defer_for_sort(sort),
        _ => Ok(None),
    }
}

fn defer_for_sort(sort: &SortExec) -> Result<Option<Plan>> {
    let keys = Vec::from_iter(sort.expr().iter().map(|key| Arc::clone(&key.expr)));
    let Some((keyed, late)) = split_scan(sort.input(), &keys)? else { return Ok(None) };
    let order = sort.expr().iter().enumerate();
    let order = order.map(|(nth, key)| PhysicalSortExpr::new(key_column(nth), key.options));
    let Some(input) = LexOrdering::new(order) else { return Ok(None) };
    let first = SortExec::new(input.clone(), keyed).with_fetch(sort.fetch());
    let order = LateOrder { input, output: sort.expr().clone() };
    Ok(Some(Arc::new(LateMaterializationExec::new(Arc::new(first), Some(order), Arc::new(late)))))
}

fn defer_for_groups(top: &PartitionedTopNExec, task_count: usize) -> Result<Option<Plan>> {
    let (input, key_count) = (top.children()[0], top.keys().len());
    let keys = [top.keys(), std::slice::from_ref(&top.order().expr)].concat();
    let Some((keyed, late)) = split_scan(input, &keys)? else { return Ok(None) };
    if !keeps_few_rows(top, task_count)? {
        return Ok(None);
    }
    let order = PhysicalSortExpr::new(key_column(key_count), top.order().options);
    let keys = (0..key_count).map(key_column).collect();
    let first = PartitionedTopNExec::new(keyed, keys, order, top.limit(), false);
    Ok(Some(Arc::new(LateMaterializationExec::new(Arc::new(first), None, Arc::new(late)))))
}

/// Whether statistics show that the groups have many more rows than are kept of them.
fn keeps_few_rows(top: &PartitionedTopNExec, task_count: usize) -> Result<bool> {
    let known =
        StatisticsContext::new().compute(top.children()[0].as_ref(), &StatisticsArgs::new())?;
    let distinct_count = |key: &Expr| {
        let column = known.column_statistics.get(key.downcast_ref::<Column>()?.index())?;
        let bounds = column.min_value.get_value().zip(column.max_value.get_value());
        // A stored count may be that of one row group, so the bounds of integers come first.
        let range = bounds.filter(|(min, _)| min.data_type().is_integer());
        let range = range.and_then(|(min, max)| max.distance(min));
        range.map(|it| it.saturating_add(1)).or_else(|| column.distinct_count.get_value().copied())
    };
    let kept_of_each = top.limit().count * task_count * ROWS_PER_KEPT_ROW_MIN;
    let mut counts = top.keys().iter().map(distinct_count);
    let rows_min = counts.try_fold(kept_of_each, |product, count| product.checked_mul(count?));
    Ok(rows_min.zip(known.num_rows.get_value()).is_some_and(|(min, rows)| min <= *rows))
}

fn key_name(nth: usize) -> String {
    format!("swath_key_{nth}")
}

fn key_column(nth: usize) -> Expr {
    Arc::new(Column::new(&key_name(nth), nth))
}

/// The filters and projections between a top-N and its scan, over the output columns of the scan.
struct Chain<'a> {
    scan: &'a FileScanConfig,
    source: &'a ParquetSource,
    filters: Vec<Expr>,
    columns: Vec<Expr>,
}

impl<'a> Chain<'a> {
    /// `None` unless the plan only filters and projects one Parquet scan.
    fn from_plan(plan: &'a Plan) -> Result<Option<Self>> {
        if let Some(filter) = plan.downcast_ref::<FilterExec>() {
            let Some(mut chain) = Chain::from_plan(filter.input())? else { return Ok(None) };
            if filter.fetch().is_some() {
                return Ok(None);
            }
            chain.filters.push(substitute_columns(filter.predicate(), &chain.columns)?);
            if let Some(kept) = filter.projection().as_ref() {
                chain.columns = kept.iter().map(|idx| Arc::clone(&chain.columns[*idx])).collect();
            }
            return Ok(Some(chain));
        }
        if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            let Some(mut chain) = Chain::from_plan(projection.input())? else { return Ok(None) };
            let columns = projection
                .expr()
                .iter()
                .map(|column| substitute_columns(&column.expr, &chain.columns));
            chain.columns = columns.collect::<Result<_>>()?;
            return Ok(Some(chain));
        }
        let Some(scan) = plan.downcast_ref::<DataSourceExec>() else { return Ok(None) };
        let Some((scan, source)) = scan.downcast_to_file_source::<ParquetSource>() else {
            return Ok(None);
        };
        let is_plain = scan.limit.is_none() && source.table_schema().virtual_columns().is_empty();
        if !is_plain || source.parquet_file_reader_factory().is_none() {
            return Ok(None);
        }
        let fields = plan.schema();
        let columns = fields.fields().iter().enumerate();
        let columns = columns.map(|(idx, field)| Arc::new(Column::new(field.name(), idx)) as Expr);
        Ok(Some(Chain { scan, source, filters: Vec::new(), columns: columns.collect() }))
    }
}

/// A plan of only the `keys` of `input` with the file index and the row number, and the way to read
/// all its columns from those. `None` if that saves little.
fn split_scan(input: &Plan, keys: &[Expr]) -> Result<Option<(Plan, LateColumns)>> {
    let Some(chain) = Chain::from_plan(input)? else { return Ok(None) };
    let keys = keys.iter().map(|key| substitute_columns(key, &chain.columns));
    let keys = keys.collect::<Result<Vec<Expr>>>()?;
    let all = chain.filters.iter().chain(&keys).chain(&chain.columns);
    if all.clone().any(is_volatile) {
        return Ok(None);
    }
    let early = column_indices(chain.filters.iter().chain(&keys));
    let output = column_indices(&chain.columns);
    if !saves_decoding(&chain, &early, &output) {
        return Ok(None);
    }
    let Some((files, groups)) = number_files(chain.scan) else { return Ok(None) };
    // The first scan finds the top rows.
    let narrow = build_scan(&chain, &early, true)?.map(|builder| builder.with_file_groups(groups));
    let Some(narrow) = narrow else { return Ok(None) };
    let mut plan: Plan = DataSourceExec::from_data_source(narrow.build());
    if !chain.filters.is_empty() {
        let filters = chain.filters.iter().map(|filter| remap_columns(filter, &early));
        let filters = filters.collect::<Result<Vec<Expr>>>()?;
        plan = Arc::new(FilterExec::try_new(conjunction(filters), plan)?);
    }
    let mut columns = Vec::with_capacity(keys.len() + 2);
    for (nth, key) in keys.iter().enumerate() {
        columns.push(ProjectionExpr { expr: remap_columns(key, &early)?, alias: key_name(nth) });
    }
    for (nth, name) in [FILE, ROW].into_iter().enumerate() {
        let expr = Arc::new(Column::new(name, early.len() + nth));
        columns.push(ProjectionExpr { expr, alias: name.to_string() });
    }
    let keyed = ProjectionExec::try_new(columns, plan)?;
    // The second scan reads their output columns.
    let Some(wide) = build_scan(&chain, &output, false)? else { return Ok(None) };
    let columns = chain.columns.iter().map(|column| remap_columns(column, &output));
    let late = LateColumns {
        scan: wide.with_file_groups(Vec::new()).build(),
        files,
        columns: columns.collect::<Result<_>>()?,
        schema: input.schema(),
    };
    Ok(Some((Arc::new(keyed), late)))
}

/// Whether the columns that are not needed to sort or filter are large enough to defer.
fn saves_decoding(chain: &Chain<'_>, early: &[usize], output: &[usize]) -> bool {
    let Some(projection) = chain.source.projection() else { return false };
    let read = |indices: &[usize]| -> Vec<String> {
        let exprs = indices.iter().filter_map(|idx| projection.iter().nth(*idx));
        let columns = exprs.flat_map(|column| collect_columns(&column.expr));
        columns.map(|column| column.name().to_string()).collect()
    };
    let (early, output) = (read(early), read(output));
    let Some(footer) = first_footer(chain.scan) else { return false };
    let entries = chain.scan.file_groups.iter().flat_map(FileGroup::iter);
    let file_count = entries.map(count_members).sum::<usize>() as u64;
    let rest = output.iter().filter(|name| !early.contains(name));
    let rest_len = footer.compressed_len(rest) * file_count;
    let early_len = footer.compressed_len(&early) * file_count;
    rest_len >= (REST_LEN_MIN_BYTES.get() as u64).max(early_len * REST_SHARE_MIN)
}

/// The footer of the first file, which is enough to estimate the sizes of columns.
fn first_footer(config: &FileScanConfig) -> Option<Footer> {
    let names = Vec::from_iter(config.file_schema().fields().iter().map(|it| it.name().clone()));
    scanned_files(config).next()?.extension::<FilePlan>()?.footer(Some(&names)).ok()
}

/// The files of a scan, each with its index as an additional partition value: as a list, and in
/// their groups.
fn number_files(scan: &FileScanConfig) -> Option<(Vec<PartitionedFile>, Vec<FileGroup>)> {
    let (mut files, mut count) = (Vec::new(), 0_u32);
    let groups = scan.file_groups.iter().map(|group| {
        let group = group.files().iter().map(|file| {
            let mut file = file.clone();
            let first = count;
            count = count.checked_add(u32::try_from(count_members(&file)).ok()?)?;
            match file.extension::<FileBundle>().cloned() {
                Some(FileBundle { file_count, member }) => {
                    let member = Arc::new(move |idx: usize| {
                        let mut file = member(idx);
                        file.partition_values.push(ScalarValue::from(first + idx as u32));
                        file
                    });
                    file = file.with_extension(FileBundle { file_count, member });
                }
                None => file.partition_values.push(ScalarValue::from(first)),
            }
            if let Some(statistics) = &mut file.statistics {
                let statistics: &mut Statistics = Arc::make_mut(statistics);
                statistics.column_statistics.push(ColumnStatistics::new_unknown());
            }
            files.push(file.clone());
            Some(file)
        });
        group.collect::<Option<Vec<_>>>().map(FileGroup::new)
    });
    let groups = groups.collect::<Option<Vec<_>>>()?;
    Some((files, groups))
}

/// A scan of some output columns of the original one, plus the file index and row number.
fn build_scan(
    chain: &Chain<'_>,
    columns: &[usize],
    is_filtered: bool,
) -> Result<Option<FileScanConfigBuilder>> {
    let known = chain.source.table_schema();
    let mut constants = known.table_partition_cols().to_vec();
    constants.push(Arc::new(Field::new(FILE, DataType::UInt32, false)));
    let row = Field::new(ROW, DataType::Int64, false).with_extension_type(RowNumber);
    let schema = TableSchema::builder(Arc::clone(known.file_schema()))
        .with_table_partition_cols(constants)
        .with_virtual_columns(vec![Arc::new(row)])
        .build();
    let width = schema.table_schema().fields().len();
    let (Some(projection), Some(readers)) =
        (chain.source.projection(), chain.source.parquet_file_reader_factory())
    else {
        return Ok(None);
    };
    let projection: Vec<ProjectionExpr> = projection.iter().cloned().collect();
    let mut wanted: Vec<ProjectionExpr> =
        columns.iter().map(|idx| projection[*idx].clone()).collect();
    for (name, idx) in [(FILE, width - 2), (ROW, width - 1)] {
        let expr = Arc::new(Column::new(name, idx));
        wanted.push(ProjectionExpr { expr, alias: name.to_string() });
    }
    let mut source = ParquetSource::new(schema.clone())
        .with_table_parquet_options(chain.source.table_parquet_options().clone())
        .with_parquet_file_reader_factory(Arc::clone(readers));
    if let Some(filter) = chain.source.filter().filter(|_| is_filtered) {
        source = source.with_predicate(filter);
    }
    let Some(source) = source.try_pushdown_projection(&ProjectionExprs::new(wanted))? else {
        return Ok(None);
    };
    let unknown = Statistics::new_unknown(schema.table_schema());
    let builder = FileScanConfigBuilder::from(chain.scan.clone())
        .with_source(source)
        .with_statistics(unknown);
    Ok(Some(builder))
}
