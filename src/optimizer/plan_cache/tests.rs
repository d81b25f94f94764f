//! Which plans share an entry, and that a reused plan equals one that is optimized by itself.

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::Int32Type;
use datafusion::prelude::{DataFrame, SessionContext};
use swath_testing::block_on;

use super::*;
use crate::PlanTarget;

struct Tester {
    context: SessionContext,
    cache: PlanCache,
}

impl Tester {
    fn new() -> Self {
        let mut context = SessionContext::new();
        swath_functions::register(&mut context);
        let tester = Tester { context, cache: PlanCache::default() };
        tester.run("CREATE TABLE t (n INT, s VARCHAR, x DOUBLE) AS VALUES (1, 'a', 0.5)");
        tester
    }

    fn run(&self, sql: &str) {
        block_on(self.context.sql(sql)).expect("the statement runs");
    }

    /// Returns whether the plan of a query was added, or `None` if it may not be cached.
    fn is_new(&self, sql: &str) -> Option<bool> {
        let state = self.context.state();
        let bound = block_on(state.create_logical_plan(sql)).expect("the query binds");
        let (passes, count) = (Passes { target: PlanTarget::Local, cache: None }, self.len());
        let settings = Arc::clone(self.context.state_ref().read().config_options());
        let cached = self.cache.optimize(&bound, &passes, &state, &settings)?;
        assert_eq!(cached, passes.optimize(&state, bound).expect("it is optimized"), "{sql}");
        Some(self.len() > count)
    }

    fn len(&self) -> usize {
        self.cache.0.lock().entries().len()
    }
}

#[test]
fn plans_that_differ_only_in_their_parameters_share_an_entry() {
    for (first, second, is_shared) in [
        ("n = 1", "n = 2", true),
        ("s = 'a' AND n < 5", "s = 'b' AND n < 7", true),
        ("n BETWEEN 1 AND 2", "n BETWEEN 3 AND 9", true),
        ("n = CAST('1' AS BIGINT)", "n = arrow_cast(2, 'Int16')", false),
        ("n = CAST('1' AS BIGINT)", "n = CAST('2' AS BIGINT)", true),
        ("n = arrow_cast(1, 'Int16')", "n = arrow_cast(2, 'Int16')", true),
        ("n = 1", "n < 1", false),
        ("n = 1", "n = NULL", false),
        ("n = 1", "n = 5000000000", false),
        ("n = 1", "n = 1.5", false),
        ("x = 0.5", "x = 1.5", false),
    ] {
        let tester = Tester::new();
        assert_eq!(tester.is_new(&format!("SELECT s FROM t WHERE {first}")), Some(true));
        let is_new = tester.is_new(&format!("SELECT s FROM t WHERE {second}"));
        assert_eq!(is_new, Some(!is_shared), "{first}, {second}");
    }
}

#[test]
fn a_computed_column_has_parameters_if_it_has_a_name() {
    for (first, second, is_shared) in [
        ("CAST('1.5' AS DOUBLE) AS y", "CAST('2.5' AS DOUBLE) AS y", true),
        ("x + 1.5 AS y", "x + 2.5 AS y", true),
        ("x + 1.5", "x + 2.5", false),
    ] {
        let tester = Tester::new();
        assert_eq!(tester.is_new(&format!("SELECT {first} FROM t")), Some(true));
        assert_eq!(tester.is_new(&format!("SELECT {second} FROM t")), Some(!is_shared), "{first}");
    }
}

#[test]
fn the_number_of_a_hidden_table_is_not_part_of_the_key() {
    let tester = Tester::new();
    let state = tester.context.state();
    let settings = Arc::clone(state.config_options());
    let passes = Passes { target: PlanTarget::Local, cache: None };
    for number in 1..4 {
        let name = format!("{}{number}", swath_common::units::HIDDEN);
        tester.run(&format!("CREATE TABLE {name} (n INT) AS VALUES ({number})"));
        let sql = format!("SELECT frame.n FROM {name} AS frame WHERE n > 0");
        let bound = block_on(state.create_logical_plan(&sql)).expect("the query binds");
        let plan = tester.cache.optimize(&bound, &passes, &state, &settings).expect("it is kept");
        let rows = block_on(DataFrame::new(state.clone(), plan).collect()).expect("it runs");
        assert_eq!(rows[0].column(0).as_primitive::<Int32Type>().values(), &[number]);
    }
    assert_eq!(tester.len(), 1);
}

#[test]
fn other_columns_or_settings_need_another_entry_and_other_rows_do_not() {
    for (change, is_new) in [
        ("CREATE OR REPLACE TABLE t (n INT, s VARCHAR, x DOUBLE) AS VALUES (2, 'b', 1.5)", false),
        ("CREATE OR REPLACE TABLE t (s VARCHAR, n INT, x DOUBLE) AS VALUES ('b', 2, 1.5)", true),
        ("CREATE OR REPLACE TABLE t (n BIGINT, s VARCHAR, x DOUBLE) AS VALUES (2, 'b', 1.5)", true),
        ("SET datafusion.execution.time_zone = '+09:00'", true),
    ] {
        let tester = Tester::new();
        assert_eq!(tester.is_new("SELECT s FROM t WHERE n = 1"), Some(true));
        tester.run(change);
        assert_eq!(tester.is_new("SELECT s FROM t WHERE n = 1"), Some(is_new), "{change}");
    }
}

#[test]
fn a_plan_that_depends_on_more_than_its_key_is_not_kept() {
    let tester = Tester::new();
    for sql in [
        "SELECT now() FROM t",
        "SELECT random() FROM t",
        "SELECT repeat('a', 5) FROM t",
        "SELECT n FROM t WHERE n IN (SELECT n FROM t)",
        "SELECT * FROM range(3)",
        "SELECT a.n FROM t a JOIN t b USING (n) JOIN t c USING (n)",
    ] {
        assert_eq!(tester.is_new(sql), None, "{sql}");
    }
}

#[test]
fn the_least_recently_used_plan_makes_room() {
    let tester = Tester::new();
    let query = |count: usize| format!("SELECT n FROM t LIMIT {count}");
    for count in 2..2 * PLANS_MAX {
        tester.is_new(&query(1));
        tester.is_new(&query(count));
    }
    assert_eq!(tester.len(), PLANS_MAX);
    let oldest = || tester.cache.0.lock().entries()[0].key.hash;
    let before = oldest();
    tester.is_new(&query(1));
    assert_eq!(oldest(), before);
    tester.is_new(&query(2));
    assert_ne!(oldest(), before);
}
