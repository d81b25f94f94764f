use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::LogicalPlan;
use insta::assert_snapshot;
use swath_common::traverse::TraverseSubqueries;
use swath_plan::cte_marker::{Marker, Sharing};
use swath_testing::rules::before_and_after;

use super::{SharedCte, optimize};
use crate::PlanTarget;
use crate::passes::Passes;
use crate::testing::tester;

const TOTALS: &str = "SELECT customer_id AS id, sum(quantity) AS total, max(code) AS code
                      FROM sales GROUP BY customer_id";
const SELF_JOIN: &str = "SELECT a.id FROM c AS a JOIN c AS b ON a.id = b.id";

/// Marks the CTE `c` as our binder does, and optimizes the query. Returns its plan before and after
/// that, and the shared CTEs.
fn share(
    cte: &str,
    query: &str,
    sharing: Sharing,
    target: PlanTarget,
) -> (LogicalPlan, LogicalPlan, Vec<SharedCte>) {
    let tester = tester();
    let mark = |node: LogicalPlan| match &node {
        LogicalPlan::SubqueryAlias(alias) if alias.alias.table() == "c" => {
            let marked = Marker { id: 1, sharing }.mark(alias.input.as_ref().clone())?;
            node.with_new_exprs(Vec::new(), vec![marked]).map(Transformed::yes)
        }
        _ => Ok(Transformed::no(node)),
    };
    let bound = tester.bind(&format!("WITH c AS ({cte}) {query}"));
    let before = bound.transform_up_deep(mark).data().expect("a plan");
    let passes = Passes { target, cache: None };
    let (after, shared) = optimize(before.clone(), &passes, tester.state()).expect("a plan");
    (before, after, shared)
}

fn rewrite(cte: &str, query: &str) -> String {
    let (before, after, shared) = share(cte, query, Sharing::Optional, PlanTarget::Local);
    let [shared] = &shared[..] else { panic!("{} CTEs are shared in\n{after}", shared.len()) };
    format!("{}\n-- shared\n{}", before_and_after(&before, &after), shared.plan)
}

fn is_shared(cte: &str, query: &str, sharing: Sharing, target: PlanTarget) -> bool {
    let (_, _, shared) = share(cte, query, sharing, target);
    !shared.is_empty()
}

#[test]
fn an_aggregate_is_computed_once_with_the_columns_that_are_read() {
    let query = "SELECT id FROM c WHERE total = (SELECT max(total) FROM c)";
    assert_snapshot!(rewrite(TOTALS, query), @r"
    -- before
    Projection: c.id
      Filter: c.total = (<subquery>)
        Subquery:
          Projection: max(c.total)
            Aggregate: groupBy=[[]], aggr=[[max(c.total)]]
              SubqueryAlias: c
                SubqueryAlias: __swath_repeated_cte_1
                  Projection: sales.customer_id AS id, sum(sales.quantity) AS total, max(sales.code) AS code
                    Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum(sales.quantity), max(sales.code)]]
                      TableScan: sales
        SubqueryAlias: c
          SubqueryAlias: __swath_repeated_cte_1
            Projection: sales.customer_id AS id, sum(sales.quantity) AS total, max(sales.code) AS code
              Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum(sales.quantity), max(sales.code)]]
                TableScan: sales
    -- after
    SubqueryAlias: c
      Projection: __swath_hidden_shared_cte_1.__swath_hidden_column0 AS id
        Filter: __swath_hidden_shared_cte_1.__swath_hidden_column1 = (<subquery>)
          Subquery:
            Aggregate: groupBy=[[]], aggr=[[max(c.total)]]
              SubqueryAlias: c
                Projection: __swath_hidden_shared_cte_1.__swath_hidden_column1 AS total
                  TableScan: __swath_hidden_shared_cte_1 projection=[__swath_hidden_column1]
          TableScan: __swath_hidden_shared_cte_1 projection=[__swath_hidden_column0, __swath_hidden_column1]
    -- shared
    SubqueryAlias: __swath_hidden_shared_cte_1
      Projection: __swath_repeated_cte_1.id AS __swath_hidden_column0, __swath_repeated_cte_1.total AS __swath_hidden_column1
        SubqueryAlias: __swath_repeated_cte_1
          Projection: sales.customer_id AS id, sum(sales.quantity) AS total
            Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum(sales.quantity)]]
              TableScan: sales projection=[customer_id, quantity]
    ");
}

#[test]
fn the_shared_plan_keeps_the_rows_that_any_reader_needs() {
    let query = "SELECT total FROM c WHERE id < 5 UNION ALL SELECT total FROM c WHERE id > 7";
    assert_snapshot!(rewrite(TOTALS, query), @r"
    -- before
    Union
      Projection: c.total
        Filter: c.id < Int64(5)
          SubqueryAlias: c
            SubqueryAlias: __swath_repeated_cte_1
              Projection: sales.customer_id AS id, sum(sales.quantity) AS total, max(sales.code) AS code
                Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum(sales.quantity), max(sales.code)]]
                  TableScan: sales
      Projection: c.total
        Filter: c.id > Int64(7)
          SubqueryAlias: c
            SubqueryAlias: __swath_repeated_cte_1
              Projection: sales.customer_id AS id, sum(sales.quantity) AS total, max(sales.code) AS code
                Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum(sales.quantity), max(sales.code)]]
                  TableScan: sales
    -- after
    Union
      SubqueryAlias: c
        Projection: __swath_hidden_shared_cte_1.__swath_hidden_column1 AS total
          Filter: __swath_hidden_shared_cte_1.__swath_hidden_column0 < Int64(5)
            TableScan: __swath_hidden_shared_cte_1 projection=[__swath_hidden_column0, __swath_hidden_column1], partial_filters=[__swath_hidden_shared_cte_1.__swath_hidden_column0 < Int64(5)]
      SubqueryAlias: c
        Projection: __swath_hidden_shared_cte_1.__swath_hidden_column1 AS total
          Filter: __swath_hidden_shared_cte_1.__swath_hidden_column0 > Int64(7)
            TableScan: __swath_hidden_shared_cte_1 projection=[__swath_hidden_column0, __swath_hidden_column1], partial_filters=[__swath_hidden_shared_cte_1.__swath_hidden_column0 > Int64(7)]
    -- shared
    SubqueryAlias: __swath_hidden_shared_cte_1
      Projection: __swath_repeated_cte_1.id AS __swath_hidden_column0, __swath_repeated_cte_1.total AS __swath_hidden_column1
        SubqueryAlias: __swath_repeated_cte_1
          Projection: sales.customer_id AS id, sum(sales.quantity) AS total
            Aggregate: groupBy=[[sales.customer_id]], aggr=[[sum(sales.quantity)]]
              Filter: sales.customer_id < Int64(5) OR sales.customer_id > Int64(7)
                TableScan: sales projection=[customer_id, quantity]
    ");
}

#[test]
fn a_cte_is_shared_only_if_that_is_cheaper() {
    let cases = [
        (TOTALS, SELF_JOIN, true),
        ("SELECT x.id FROM customers x JOIN nations n ON nation_id = n.id", SELF_JOIN, true),
        // One reference.
        (TOTALS, "SELECT id FROM c", false),
        // Nothing is saved.
        ("SELECT id FROM sales WHERE quantity > 1", SELF_JOIN, false),
        // Too many rows to keep.
        ("SELECT s.id FROM sales s JOIN products p ON product_id = p.id", SELF_JOIN, false),
    ];
    for (cte, query, expected) in cases {
        let found = is_shared(cte, query, Sharing::Optional, PlanTarget::Local);
        assert_eq!(found, expected, "{cte}: {query}");
    }
}

#[test]
fn materialized_is_honored_for_several_references() {
    let cte = "SELECT id FROM sales WHERE quantity > 1";
    assert!(is_shared(cte, SELF_JOIN, Sharing::Requested, PlanTarget::Local));
    assert!(!is_shared(cte, "SELECT id FROM c", Sharing::Requested, PlanTarget::Local));
}

#[test]
fn a_plain_plan_shares_only_what_could_vary() {
    let cases = [
        (TOTALS, false),
        ("SELECT id FROM sales WHERE random() < 0.5", true),
        ("SELECT id FROM sales LIMIT 3", true),
    ];
    for (cte, expected) in cases {
        let found = is_shared(cte, SELF_JOIN, Sharing::Optional, PlanTarget::Plain);
        assert_eq!(found, expected, "{cte}");
    }
}
