//! Tests of one operator: it runs on batches in memory, and must give the rows of DataFusion's.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Float64Array, Int64Array, RecordBatch, StringArray, StringViewArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNode;
use datafusion::datasource::MemTable;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::physical_plan::{ExecutionPlan, collect_partitioned, displayable};
use datafusion::prelude::{SessionConfig, SessionContext};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::{block_on, rows_of};

/// A physical plan.
pub type Plan = Arc<dyn ExecutionPlan>;

/// The rows of a table, as the batches of each partition.
#[derive(Clone)]
pub struct Input(Vec<Vec<RecordBatch>>);

impl Input {
    /// Random rows in batches of uneven sizes, some of them empty. `id` numbers the rows. The other
    /// columns have NULLs, and about `distinct_count` values:
    ///
    /// | Column | Values |
    /// |---|---|
    /// | `small` | Consecutive integers around zero |
    /// | `wide` | Integers from the whole range of `BIGINT` |
    /// | `float` | Quarters, whose sums are exact in any order |
    /// | `text`, `view`, `dictionary` | Short strings and long ones with one prefix, in three encodings |
    /// | `decimal`, `day` | Decimals and dates |
    pub fn random(
        seed: u64,
        row_count: usize,
        distinct_count: i64,
        partition_count: usize,
    ) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let rows = random_rows(&mut random, row_count, distinct_count);
        let mut partitions = vec![vec![rows.slice(0, 0)]; partition_count];
        let mut start = 0;
        while start < row_count {
            let len = random.random_range(0..=row_count.div_ceil(5)).min(row_count - start);
            partitions[random.random_range(0..partition_count)].push(rows.slice(start, len));
            start += len;
        }
        Input(partitions)
    }

    /// An operator that returns the rows.
    pub fn scan(&self) -> Plan {
        MemorySourceConfig::try_new_exec(&self.0, self.0[0][0].schema(), None).expect("a scan")
    }

    /// DataFusion's plan for a query over the rows, which are the table `t`.
    pub fn plan(&self, sql: &str) -> Plan {
        let config = SessionConfig::new().with_target_partitions(self.0.len());
        let context = SessionContext::new_with_config(config);
        let table = MemTable::try_new(self.0[0][0].schema(), self.0.clone()).expect("a table");
        context.register_table("t", Arc::new(table)).expect("a new name");
        block_on(async { context.sql(sql).await?.create_physical_plan().await }).expect(sql)
    }
}

fn random_rows(random: &mut StdRng, row_count: usize, distinct_count: i64) -> RecordBatch {
    let mut numbers = || -> Vec<Option<i64>> {
        let number = |_| {
            let number = random.random_range(0..distinct_count) - distinct_count / 2;
            random.random_ratio(9, 10).then_some(number)
        };
        (0..row_count).map(number).collect()
    };
    fn each<T, A: FromIterator<Option<T>>>(numbers: Vec<Option<i64>>, value: fn(i64) -> T) -> A {
        numbers.into_iter().map(|number| number.map(value)).collect()
    }
    let string = |number: i64| match number.rem_euclid(3) {
        _ if number == 0 => String::new(),
        0 => format!("a prefix that no word holds, {number}"),
        _ => format!("é{number}"),
    };
    let converted = |array: ArrayRef, to: DataType| cast(&array, &to).expect("a cast");
    let integers = |numbers: Vec<Option<i64>>| Arc::new(Int64Array::from(numbers)) as ArrayRef;
    let dictionary = DataType::Dictionary(DataType::Int32.into(), DataType::Utf8.into());
    let spread = |number: i64| number.wrapping_mul(0x5851_F42D_4C95_7F2D);
    let columns: [(&str, ArrayRef); 9] = [
        ("id", Arc::new(Int64Array::from_iter_values(0..row_count as i64))),
        ("small", converted(integers(numbers()), DataType::Int32)),
        ("wide", Arc::new(each::<_, Int64Array>(numbers(), spread))),
        ("float", Arc::new(each::<_, Float64Array>(numbers(), |number| number as f64 / 4.0))),
        ("text", Arc::new(each::<_, StringArray>(numbers(), string))),
        ("view", Arc::new(each::<_, StringViewArray>(numbers(), string))),
        ("dictionary", converted(Arc::new(each::<_, StringArray>(numbers(), string)), dictionary)),
        ("decimal", converted(integers(numbers()), DataType::Decimal128(24, 2))),
        ("day", converted(integers(numbers()), DataType::Date32)),
    ];
    let fields = columns.into_iter().map(|(name, array)| (name, array, name != "id"));
    RecordBatch::try_from_iter_with_nullable(fields).expect("equal lengths")
}

/// What must be equal in the output of two operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compare {
    /// The rows, in any order and partition.
    Rows,
    /// The rows of each partition, in their order.
    RowsInOrder,
}

/// Runs our plan under each configuration, and compares its rows with those of DataFusion's plan.
/// An operator can run only once, so `theirs` builds that plan and `replace` turns it into ours.
/// Returns the number of configurations under which our plan spilled.
#[track_caller]
pub fn compare_with_datafusion(
    theirs: impl Fn() -> Plan,
    replace: impl Fn(Plan) -> Plan,
    configs: &[(&str, SessionConfig)],
    compare: Compare,
) -> usize {
    let oracle = theirs();
    let expected = run(&oracle, SessionConfig::new(), compare);
    let mut spill_count = 0;
    for (name, config) in configs {
        let ours = replace(theirs());
        assert_eq!(ours.schema(), oracle.schema());
        let found = run(&ours, config.clone(), compare);
        let mut positions = 0..found.len().max(expected.len());
        if let Some(idx) = positions.find(|idx| found.get(*idx) != expected.get(*idx)) {
            let plan = displayable(ours.as_ref()).indent(true);
            panic!(
                "with {name}, row {idx} is {:?} instead of {:?} ({} rows instead of {})\n{plan}",
                found.get(idx),
                expected.get(idx),
                found.len(),
                expected.len(),
            );
        }
        let spilled = |node: &Plan| Ok(node.metrics().and_then(|it| it.spilled_rows()) > Some(0));
        spill_count += usize::from(ours.exists(spilled).expect("it cannot fail"));
    }
    spill_count
}

/// The rows of a plan. If their order counts, each starts with the number of its partition.
fn run(plan: &Plan, config: SessionConfig, compare: Compare) -> Vec<Vec<String>> {
    let context = SessionContext::new_with_config(config).task_ctx();
    let partitions = block_on(collect_partitioned(Arc::clone(plan), context)).expect("rows");
    let mut rows = Vec::new();
    for (partition, batches) in partitions.iter().enumerate() {
        for mut row in rows_of(batches) {
            if compare == Compare::RowsInOrder {
                row.insert(0, format!("partition {partition}"));
            }
            rows.push(row);
        }
    }
    if compare == Compare::Rows {
        rows.sort();
    }
    rows
}
