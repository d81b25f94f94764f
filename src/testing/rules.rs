//! Tests of one logical rule: its plan before and after, over a small star schema.
//!
//! Each table has a few rows, with NULLs and repeated keys, and the statistics of a much larger
//! one. So a rule decides as it would on real data, and both plans still run at once.
//!
//! | Table | Claimed rows | Columns |
//! |---|--:|---|
//! | `sales` | 10,000,000 | `id`, `customer_id`, `product_id`, `quantity`, `code` |
//! | `customers` | 10,000 | `id`, `name`, `nation_id` |
//! | `products` | 1,000 | `id`, `label` |
//! | `nations` | 25 | `id`, `name` |
//! | `imports` | unknown | `id`, `customer_id` |

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{Result, Statistics};
use datafusion::datasource::{MemTable, TableType};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_plan::{ExecutionPlan, collect};
use datafusion::prelude::SessionContext;

use crate::{block_on, rows_of};

struct Definition {
    name: &'static str,
    row_count: Option<usize>,
    /// Each column with the number of distinct values that it claims.
    columns: &'static [(&'static str, usize)],
    rows: &'static str,
}

const TABLES: [Definition; 5] = [
    Definition {
        name: "sales",
        row_count: Some(10_000_000),
        columns: &[
            ("id", 10_000_000),
            ("customer_id", 10_000),
            ("product_id", 1_000),
            ("quantity", 50),
            ("code", 100),
        ],
        rows: "(1, 1, 1, 5, '7'), (2, 1, 2, 3, '8'), (3, 2, 1, NULL, '7'), (4, 2, 2, 8, NULL),
               (5, NULL, 1, 2, '9'), (6, 9, 3, 4, '7'), (7, 1, 1, 5, '8')",
    },
    Definition {
        name: "customers",
        row_count: Some(10_000),
        columns: &[("id", 10_000), ("name", 10_000), ("nation_id", 25)],
        rows: "(1, 'Ann', 1), (2, 'Bo', 2), (2, 'Bo', 2), (3, 'Cy', 1), (NULL, 'Di', NULL)",
    },
    Definition {
        name: "products",
        row_count: Some(1_000),
        columns: &[("id", 1_000), ("label", 1_000)],
        rows: "(1, 'tea'), (2, 'jam'), (4, NULL)",
    },
    Definition {
        name: "nations",
        row_count: Some(25),
        columns: &[("id", 25), ("name", 25)],
        rows: "(1, 'Peru'), (2, 'Chad')",
    },
    Definition {
        name: "imports",
        row_count: None,
        columns: &[("id", 0), ("customer_id", 0)],
        rows: "(1, 1), (2, 3), (3, NULL)",
    },
];

/// Plans statements over the tables, and applies a rule to them.
pub struct RuleTester {
    state: SessionState,
}

impl RuleTester {
    /// `context` supplies the functions, and the other rules that a plan needs in order to run.
    pub fn new(context: &SessionContext) -> Self {
        for definition in &TABLES {
            let table = block_on(ClaimedTable::create(definition)).expect(definition.name);
            context.register_table(definition.name, Arc::new(table)).expect("a new name");
        }
        RuleTester { state: context.state() }
    }

    /// The state with which statements are planned.
    pub fn state(&self) -> &SessionState {
        &self.state
    }

    /// The plan of a query as DataFusion binds it, before any rule.
    pub fn bind(&self, sql: &str) -> LogicalPlan {
        block_on(self.state.create_logical_plan(sql)).expect(sql)
    }

    /// The plan of a query after the rules of the context.
    pub fn optimize(&self, sql: &str) -> LogicalPlan {
        self.state.optimize(&self.bind(sql)).expect(sql)
    }

    /// Runs a plan with the rules of the context. The rows are sorted, and separated by `|`.
    pub fn rows(&self, plan: &LogicalPlan) -> String {
        let physical = block_on(self.state.create_physical_plan(plan)).expect("a physical plan");
        let batches = block_on(collect(physical, self.state.task_ctx())).expect("rows");
        let mut rows: Vec<String> = rows_of(&batches).iter().map(|row| row.join(",")).collect();
        rows.sort();
        rows.join("|")
    }

    /// Shows a plan before and after a rule, which must change it and keep its columns and rows.
    #[track_caller]
    pub fn rewrite(
        &self,
        before: LogicalPlan,
        rule: impl FnOnce(LogicalPlan) -> Result<LogicalPlan>,
    ) -> String {
        let after = rule(before.clone()).expect("the rule succeeds");
        let shown = before_and_after(&before, &after);
        assert!(before != after, "the rule did not fire:\n{before}");
        let same_columns = before.schema().has_equivalent_names_and_types(after.schema());
        assert!(same_columns.is_ok(), "{same_columns:?}\n{shown}");
        assert_eq!(self.rows(&before), self.rows(&after), "{shown}");
        shown
    }
}

/// Checks that a rule does not fire.
#[track_caller]
pub fn assert_unchanged(
    before: LogicalPlan,
    rule: impl FnOnce(LogicalPlan) -> Result<LogicalPlan>,
) {
    let after = rule(before.clone()).expect("the rule succeeds");
    assert!(before == after, "the rule fired:\n{}", before_and_after(&before, &after));
}

/// Two plans, for a snapshot.
pub fn before_and_after(before: &LogicalPlan, after: &LogicalPlan) -> String {
    format!("-- before\n{before}\n-- after\n{after}")
}

/// A table in memory whose statistics are those of its [`Definition`].
#[derive(Debug)]
struct ClaimedTable {
    rows: MemTable,
    statistics: Option<Statistics>,
}

impl ClaimedTable {
    async fn create(definition: &Definition) -> Result<Self> {
        let names: Vec<&str> = definition.columns.iter().map(|(name, _)| *name).collect();
        let sql = format!("SELECT * FROM (VALUES {}) t({})", definition.rows, names.join(", "));
        let batches = SessionContext::new().sql(&sql).await?.collect().await?;
        let schema = batches[0].schema();
        let statistics = definition.row_count.map(|row_count| {
            let mut statistics = Statistics::new_unknown(&schema);
            statistics.num_rows = Precision::Inexact(row_count);
            for (column, (_, count)) in
                statistics.column_statistics.iter_mut().zip(definition.columns)
            {
                column.distinct_count = Precision::Inexact(*count);
            }
            statistics
        });
        Ok(ClaimedTable { rows: MemTable::try_new(schema, vec![batches])?, statistics })
    }
}

#[async_trait]
impl TableProvider for ClaimedTable {
    fn schema(&self) -> SchemaRef {
        self.rows.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn statistics(&self) -> Option<Statistics> {
        self.statistics.clone()
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.rows.scan(state, projection, filters, limit).await
    }
}
