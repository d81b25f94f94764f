use insta::assert_snapshot;
use swath_testing::rules::assert_unchanged;

use super::aggregate_before_joins;
use crate::testing::tester;

const JOINED: &str = "sales JOIN customers ON customer_id = customers.id";

#[track_caller]
fn rewrite(sql: &str) -> String {
    let tester = tester();
    tester.rewrite(tester.optimize(sql), aggregate_before_joins)
}

#[track_caller]
fn check_unchanged(sql: &str) {
    assert_unchanged(tester().optimize(sql), aggregate_before_joins);
}

/// One customer is there twice, so its state is merged twice.
#[test]
fn facts_are_aggregated_by_the_join_key() {
    let sql = format!("SELECT name, sum(quantity), count(*) FROM {JOINED} GROUP BY name");
    assert_snapshot!(rewrite(&sql), @r"
    -- before
    Projection: customers.name, sum(sales.quantity), count(Int64(1)) AS count(*)
      Aggregate: groupBy=[[customers.name]], aggr=[[sum(sales.quantity), count(Int64(1))]]
        Projection: sales.quantity, customers.name
          Inner Join: sales.customer_id = customers.id
            TableScan: sales projection=[customer_id, quantity]
            TableScan: customers projection=[id, name]
    -- after
    Projection: customers.name, sum(sales.quantity), count(Int64(1)) AS count(*)
      Projection: customers.name AS name, eager result 0 AS sum(sales.quantity), eager result 1 AS count(Int64(1))
        Aggregate: groupBy=[[customers.name]], aggr=[[sum_merge(eager state 0) AS eager result 0, count_merge(eager state 1) AS eager result 1]]
          Projection: eager state 0, eager state 1, customers.name
            Inner Join: sales.customer_id = customers.id
              Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum_state(sales.quantity) AS eager state 0, count_state(Int64(1)) AS eager state 1]]
                TableScan: sales projection=[customer_id, quantity]
              TableScan: customers projection=[id, name]
    ");
}

#[test]
fn the_aggregate_moves_below_several_joins() {
    let sql = format!(
        "SELECT nations.name, max(quantity) FROM {JOINED}
         JOIN nations ON nation_id = nations.id GROUP BY nations.name"
    );
    assert_snapshot!(rewrite(&sql), @r"
    -- before
    Aggregate: groupBy=[[nations.name]], aggr=[[max(sales.quantity)]]
      Projection: sales.quantity, nations.name
        Inner Join: customers.nation_id = nations.id
          Projection: sales.quantity, customers.nation_id
            Inner Join: sales.customer_id = customers.id
              TableScan: sales projection=[customer_id, quantity]
              TableScan: customers projection=[id, nation_id]
          TableScan: nations projection=[id, name]
    -- after
    Projection: nations.name AS name, eager result 0 AS max(sales.quantity)
      Aggregate: groupBy=[[nations.name]], aggr=[[max_merge(eager state 0) AS eager result 0]]
        Projection: eager state 0, nations.name
          Inner Join: customers.nation_id = nations.id
            Aggregate: groupBy=[[customers.nation_id]], aggr=[[max_state(sales.quantity) AS eager state 0]]
              Projection: sales.quantity, customers.nation_id
                Inner Join: sales.customer_id = customers.id
                  TableScan: sales projection=[customer_id, quantity]
                  TableScan: customers projection=[id, nation_id]
            TableScan: nations projection=[id, name]
    ");
}

#[test]
fn a_string_with_few_values_is_a_key() {
    let sql = "SELECT label, sum(quantity) FROM sales
               JOIN products ON code = (products.id + 6)::VARCHAR GROUP BY label";
    let shown = rewrite(sql);
    assert!(shown.contains("Aggregate: groupBy=[[sales.code]]"), "{shown}");
}

#[test]
fn an_outer_join_keeps_the_aggregate_above_it() {
    for kind in ["LEFT", "RIGHT", "FULL"] {
        check_unchanged(&format!(
            "SELECT name, count(quantity) FROM sales
             {kind} JOIN customers ON customer_id = customers.id GROUP BY name"
        ));
    }
}

#[test]
fn calls_that_cannot_be_split_stay() {
    let calls = [
        // The join may drop the rows for which it fails.
        "sum(code::BIGINT)",
        "sum(quantity * nation_id)",
        "sum(DISTINCT quantity), max(product_id), count(DISTINCT code)",
        "sum(quantity + random())",
        "array_agg(quantity ORDER BY sales.id)",
    ];
    for calls in calls {
        check_unchanged(&format!("SELECT name, {calls} FROM {JOINED} GROUP BY name"));
    }
    check_unchanged(&format!("SELECT name, sum(quantity) FROM {JOINED} GROUP BY ROLLUP (name)"));
}

#[test]
fn an_aggregate_stays_if_splitting_does_not_pay() {
    let queries = [
        // The group key is as cheap as the join key.
        format!("SELECT nation_id, sum(quantity) FROM {JOINED} GROUP BY nation_id"),
        // The join key is unique.
        "SELECT name, sum(quantity) FROM sales JOIN customers USING (id) GROUP BY name".into(),
        // The input is small.
        "SELECT nations.name, max(customers.id) FROM customers
         JOIN nations ON nation_id = nations.id GROUP BY nations.name"
            .into(),
        // The size is unknown.
        "SELECT name, max(imports.id) FROM imports
         JOIN customers ON customer_id = customers.id GROUP BY name"
            .into(),
    ];
    for sql in queries {
        check_unchanged(&sql);
    }
}
