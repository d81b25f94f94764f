use datafusion::common::Result;
use datafusion::common::tree_node::TransformedResult;
use datafusion::logical_expr::LogicalPlan;
use insta::assert_snapshot;
use swath_testing::rules::assert_unchanged;

use crate::testing::tester;

fn reorder(plan: LogicalPlan) -> Result<LogicalPlan> {
    super::rewrite(plan).data()
}

#[track_caller]
fn rewrite(sql: &str) -> String {
    let tester = tester();
    let before = tester.optimize(sql);
    // A second run must keep the order, or the optimizer would never reach a fixed point.
    assert_unchanged(reorder(before.clone()).expect("a plan"), reorder);
    tester.rewrite(before, reorder)
}

#[track_caller]
fn check_unchanged(sql: &str) {
    assert_unchanged(tester().optimize(sql), reorder);
}

#[test]
fn dimensions_are_joined_before_the_fact_table() {
    let sql = "SELECT quantity FROM sales
               JOIN customers ON customer_id = customers.id
               JOIN nations ON nation_id = nations.id
               WHERE nations.name = 'Peru'";
    assert_snapshot!(rewrite(sql), @r#"
    -- before
    Projection: sales.quantity
      Inner Join: customers.nation_id = nations.id
        Projection: sales.quantity, customers.nation_id
          Inner Join: sales.customer_id = customers.id
            TableScan: sales projection=[customer_id, quantity]
            TableScan: customers projection=[id, nation_id]
        Projection: nations.id
          Filter: nations.name = Utf8("Peru")
            TableScan: nations projection=[id, name]
    -- after
    Projection: sales.quantity
      Projection: sales.quantity, customers.nation_id, nations.id
        Inner Join: customers.id = sales.customer_id
          Inner Join: nations.id = customers.nation_id
            Projection: nations.id
              Filter: nations.name = Utf8("Peru")
                TableScan: nations projection=[id, name]
            TableScan: customers projection=[id, nation_id]
          TableScan: sales projection=[customer_id, quantity]
    "#);
}

#[test]
fn equal_columns_allow_a_join_that_was_not_written() {
    let sql = "SELECT name, label FROM sales
               JOIN customers ON customer_id = customers.id
               JOIN products ON customer_id = products.id
               WHERE label = 'tea'";
    assert_snapshot!(rewrite(sql), @r#"
    -- before
    Projection: customers.name, products.label
      Inner Join: sales.customer_id = products.id
        Projection: sales.customer_id, customers.name
          Inner Join: sales.customer_id = customers.id
            TableScan: sales projection=[customer_id]
            TableScan: customers projection=[id, name]
        Filter: products.label = Utf8("tea")
          TableScan: products projection=[id, label]
    -- after
    Projection: customers.name, products.label
      Projection: sales.customer_id, customers.name, products.id, products.label
        Inner Join: products.id = sales.customer_id
          Inner Join: products.id = customers.id
            Filter: products.label = Utf8("tea")
              TableScan: products projection=[id, label]
            TableScan: customers projection=[id, name]
          TableScan: sales projection=[customer_id]
    "#);
}

#[test]
fn a_semi_join_reduces_its_input_before_the_other_joins() {
    let sql = "SELECT quantity FROM customers JOIN sales ON customer_id = customers.id
               WHERE nation_id IN (SELECT id FROM nations WHERE name = 'Peru')";
    assert_snapshot!(rewrite(sql), @r#"
    -- before
    Projection: sales.quantity
      LeftSemi Join: customers.nation_id = __correlated_sq_1.id
        Projection: customers.nation_id, sales.quantity
          Inner Join: customers.id = sales.customer_id
            TableScan: customers projection=[id, nation_id]
            TableScan: sales projection=[customer_id, quantity]
        SubqueryAlias: __correlated_sq_1
          Projection: nations.id
            Filter: nations.name = Utf8("Peru")
              TableScan: nations projection=[id, name]
    -- after
    Projection: sales.quantity
      Projection: customers.nation_id, sales.quantity
        Inner Join: customers.id = sales.customer_id
          LeftSemi Join: customers.nation_id = __correlated_sq_1.id
            TableScan: customers projection=[id, nation_id]
            SubqueryAlias: __correlated_sq_1
              Projection: nations.id
                Filter: nations.name = Utf8("Peru")
                  TableScan: nations projection=[id, name]
          TableScan: sales projection=[customer_id, quantity]
    "#);
}

#[test]
fn a_condition_on_two_inputs_follows_them() {
    let sql = "SELECT quantity FROM sales
               JOIN customers ON customer_id = customers.id AND quantity > nation_id
               JOIN nations ON nation_id = nations.id
               WHERE nations.name = 'Peru'";
    assert_snapshot!(rewrite(sql), @r#"
    -- before
    Projection: sales.quantity
      Inner Join: customers.nation_id = nations.id
        Projection: sales.quantity, customers.nation_id
          Inner Join: sales.customer_id = customers.id Filter: sales.quantity > customers.nation_id
            TableScan: sales projection=[customer_id, quantity]
            TableScan: customers projection=[id, nation_id]
        Projection: nations.id
          Filter: nations.name = Utf8("Peru")
            TableScan: nations projection=[id, name]
    -- after
    Projection: sales.quantity
      Projection: sales.quantity, customers.nation_id, nations.id
        Inner Join: customers.id = sales.customer_id Filter: sales.quantity > customers.nation_id
          Inner Join: nations.id = customers.nation_id
            Projection: nations.id
              Filter: nations.name = Utf8("Peru")
                TableScan: nations projection=[id, name]
            TableScan: customers projection=[id, nation_id]
          TableScan: sales projection=[customer_id, quantity]
    "#);
}

#[test]
fn a_good_order_stays() {
    check_unchanged(
        "SELECT quantity FROM nations
         JOIN customers ON nation_id = nations.id
         JOIN sales ON customer_id = customers.id
         WHERE nations.name = 'Peru'",
    );
}

#[test]
fn an_input_without_statistics_keeps_the_order() {
    check_unchanged(
        "SELECT imports.id FROM imports
         JOIN customers ON customer_id = customers.id
         JOIN nations ON nation_id = nations.id
         WHERE nations.name = 'Peru'",
    );
}

#[test]
fn only_deterministic_inner_equijoins_move() {
    let joins = [
        "LEFT JOIN customers ON customer_id = customers.id",
        "FULL JOIN customers ON customer_id = customers.id",
        "JOIN customers ON customer_id IS NOT DISTINCT FROM customers.id",
        "JOIN customers ON customer_id = customers.id AND quantity + nation_id > random()",
    ];
    for join in joins {
        check_unchanged(&format!(
            "SELECT quantity FROM sales {join}
             JOIN nations ON nation_id = nations.id WHERE nations.name = 'Peru'"
        ));
    }
}
