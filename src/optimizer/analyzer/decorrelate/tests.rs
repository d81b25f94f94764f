use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::AnalyzerRule;
use insta::assert_snapshot;
use swath_testing::rules::assert_unchanged;

use super::Decorrelate;
use crate::testing::tester;

fn decorrelate(plan: LogicalPlan) -> Result<LogicalPlan> {
    Decorrelate.analyze(plan, &ConfigOptions::default())
}

/// No plan with such a subquery runs without this rule, so each test states the rows.
#[track_caller]
fn rewrite(sql: &str, rows: &str) -> String {
    let tester = tester();
    assert_eq!(tester.rows(&tester.bind(sql)), rows);
    tester.rewrite(tester.bind(sql), decorrelate)
}

#[test]
fn an_aggregate_is_computed_for_each_value_of_the_domain() {
    let sql =
        "SELECT n.id, (SELECT count(*) FROM products p WHERE p.id < n.id) AS c FROM nations n";
    assert_snapshot!(rewrite(sql, "1,0|2,1"), @r"
    -- before
    Projection: n.id, (<subquery>) AS c
      Subquery:
        Projection: count(Int64(1)) AS count(*)
          Aggregate: groupBy=[[]], aggr=[[count(Int64(1))]]
            Filter: p.id < outer_ref(n.id)
              SubqueryAlias: p
                TableScan: products
      SubqueryAlias: n
        TableScan: nations
    -- after
    Projection: n.id, __swath_hidden_value2 AS c
      Left Join:  Filter: n.id IS NOT DISTINCT FROM __swath_hidden_outer1_0
        SubqueryAlias: n
          TableScan: nations
        Projection: count(*) AS __swath_hidden_value2, __swath_hidden_outer1_0
          Projection: count(Int64(1)) AS count(*), __swath_hidden_outer1_0
            Projection: CASE WHEN __swath_hidden_outer1_0found IS NULL THEN Int64(0) ELSE count(Int64(1)) END AS count(Int64(1)), __swath_hidden_outer1_0
              Left Join:  Filter: __swath_hidden_outer1_0 IS NOT DISTINCT FROM __swath_hidden_outer1_0_same
                Distinct:
                  Projection: n.id AS __swath_hidden_outer1_0
                    SubqueryAlias: n
                      TableScan: nations
                Projection: count(Int64(1)), __swath_hidden_outer1_0 AS __swath_hidden_outer1_0_same, Boolean(true) AS __swath_hidden_outer1_0found
                  Aggregate: groupBy=[[__swath_hidden_outer1_0]], aggr=[[count(Int64(1))]]
                    Filter: p.id < __swath_hidden_outer1_0
                      Cross Join:
                        SubqueryAlias: p
                          TableScan: products
                        Distinct:
                          Projection: n.id AS __swath_hidden_outer1_0
                            SubqueryAlias: n
                              TableScan: nations
    ");
}

#[test]
fn a_limit_becomes_a_rank() {
    let sql = "SELECT n.id, l.id FROM nations n,
               LATERAL (SELECT p.id FROM products p WHERE p.id > n.id ORDER BY p.id LIMIT 1) l";
    assert_snapshot!(rewrite(sql, "1,2|2,4"), @r"
    -- before
    Projection: n.id, l.id
      Cross Join:
        SubqueryAlias: n
          TableScan: nations
        SubqueryAlias: l
          Subquery:
            Limit: skip=0, fetch=1
              Sort: p.id ASC NULLS LAST
                Projection: p.id
                  Filter: p.id > outer_ref(n.id)
                    SubqueryAlias: p
                      TableScan: products
    -- after
    Projection: n.id, l.id
      Projection: n.id, n.name, l.id
        Inner Join:  Filter: n.id IS NOT DISTINCT FROM __swath_hidden_outer1_0
          SubqueryAlias: n
            TableScan: nations
          Projection: l.id, l.__swath_hidden_key3__swath_hidden_outer1_0 AS __swath_hidden_outer1_0
            SubqueryAlias: l
              Projection: p.id, __swath_hidden_outer1_0 AS __swath_hidden_key3__swath_hidden_outer1_0
                Projection: p.id, __swath_hidden_outer1_0
                  Filter: __swath_hidden_place2 > UInt64(0) AND __swath_hidden_place2 <= UInt64(1)
                    WindowAggr: windowExpr=[[row_number() PARTITION BY [__swath_hidden_outer1_0] ORDER BY [p.id ASC NULLS LAST] ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW AS __swath_hidden_place2]]
                      Projection: p.id, __swath_hidden_outer1_0
                        Filter: p.id > __swath_hidden_outer1_0
                          Cross Join:
                            SubqueryAlias: p
                              TableScan: products
                            Distinct:
                              Projection: n.id AS __swath_hidden_outer1_0
                                SubqueryAlias: n
                                  TableScan: nations
    ");
}

#[test]
fn exists_keeps_its_outer_references_in_one_filter() {
    let sql = "SELECT n.id FROM nations n WHERE EXISTS (
                   SELECT 1 FROM products p WHERE p.id > n.id HAVING count(*) = 2)";
    assert_snapshot!(rewrite(sql, "1"), @r"
    -- before
    Projection: n.id
      Filter: EXISTS (<subquery>)
        Subquery:
          Projection: Int64(1)
            Filter: count(Int64(1)) = Int64(2)
              Aggregate: groupBy=[[]], aggr=[[count(Int64(1))]]
                Filter: p.id > outer_ref(n.id)
                  SubqueryAlias: p
                    TableScan: products
        SubqueryAlias: n
          TableScan: nations
    -- after
    Projection: n.id
      Filter: EXISTS (<subquery>)
        Subquery:
          Projection: __swath_hidden_item2_0
            Filter: outer_ref(n.id) IS NOT DISTINCT FROM __swath_hidden_item2_1
              Projection: Int64(1) AS __swath_hidden_item2_0, __swath_hidden_outer1_0 AS __swath_hidden_item2_1
                Projection: Int64(1), __swath_hidden_outer1_0
                  Filter: count(Int64(1)) = Int64(2)
                    Projection: CASE WHEN __swath_hidden_outer1_0found IS NULL THEN Int64(0) ELSE count(Int64(1)) END AS count(Int64(1)), __swath_hidden_outer1_0
                      Left Join:  Filter: __swath_hidden_outer1_0 IS NOT DISTINCT FROM __swath_hidden_outer1_0_same
                        Distinct:
                          Projection: n.id AS __swath_hidden_outer1_0
                            SubqueryAlias: n
                              TableScan: nations
                        Projection: count(Int64(1)), __swath_hidden_outer1_0 AS __swath_hidden_outer1_0_same, Boolean(true) AS __swath_hidden_outer1_0found
                          Aggregate: groupBy=[[__swath_hidden_outer1_0]], aggr=[[count(Int64(1))]]
                            Filter: p.id > __swath_hidden_outer1_0
                              Cross Join:
                                SubqueryAlias: p
                                  TableScan: products
                                Distinct:
                                  Projection: n.id AS __swath_hidden_outer1_0
                                    SubqueryAlias: n
                                      TableScan: nations
        SubqueryAlias: n
          TableScan: nations
    ");
}

#[test]
fn subqueries_follow_three_valued_logic() {
    let tester = tester();
    let cases = [
        ("p.id IN (SELECT customer_id FROM imports)", "1,true|2,NULL|4,NULL"),
        ("p.id NOT IN (SELECT id FROM nations)", "1,false|2,false|4,true"),
        ("p.id IN (SELECT customer_id FROM imports i WHERE i.id <= p.id)", "1,true|2,false|4,NULL"),
        ("EXISTS (SELECT 1 FROM nations n WHERE n.id > p.id)", "1,true|2,false|4,false"),
        ("(SELECT count(*) FROM sales WHERE product_id = p.id)", "1,4|2,2|4,0"),
        ("(SELECT count(*) FROM nations WHERE p.label IS NULL)", "1,0|2,0|4,2"),
        ("(SELECT name FROM nations n WHERE n.id = p.id)", "1,Peru|2,Chad|4,NULL"),
    ];
    for (subquery, rows) in cases {
        let sql = format!("SELECT p.id, {subquery} AS value FROM products p");
        assert_eq!(tester.rows(&tester.bind(&sql)), rows, "{sql}");
    }
}

#[test]
fn simple_subqueries_are_left_to_datafusion() {
    let tester = tester();
    let queries = [
        "SELECT id FROM nations",
        "SELECT id FROM nations WHERE id = (SELECT max(id) FROM products)",
        "SELECT n.id FROM nations n WHERE EXISTS (SELECT 1 FROM customers WHERE nation_id = n.id)",
        "SELECT n.id FROM nations n WHERE n.id IN (SELECT c.id FROM customers c)",
        "SELECT n.id FROM nations n
         WHERE n.id < (SELECT max(c.id) FROM customers c WHERE c.nation_id = n.id)",
        "SELECT l.name FROM nations n, LATERAL (SELECT c.name FROM customers c WHERE c.id = n.id) l",
    ];
    for sql in queries {
        assert_unchanged(tester.bind(sql), decorrelate);
    }
}

#[test]
fn a_domain_has_only_the_outer_rows_that_pass_the_filter() {
    let first = "SELECT p.id FROM products p WHERE p.id > n.id ORDER BY p.id LIMIT 1";
    for (from, rows) in [
        (format!(", LATERAL ({first}) l WHERE n.id > 1 AND l.id > 0"), "2"),
        (format!("LEFT JOIN LATERAL ({first}) l ON true, LATERAL ({first}) m WHERE n.id > 1"), "2"),
        (format!("WHERE n.id > 1 AND ({first}) = 4"), "2"),
    ] {
        let plans = rewrite(&format!("SELECT n.id FROM nations n {from}"), rows);
        let lines =
            Vec::from_iter(plans.split("-- after").last().expect("a plan").lines().map(str::trim));
        assert!(lines.contains(&"TableScan: nations"), "{plans}");
        for scan in lines.windows(3).filter(|lines| lines[2] == "TableScan: nations") {
            assert_eq!(scan[0], "Filter: n.id > Int64(1)", "{plans}");
        }
    }
}
