//! The window operator against DataFusion's, for each kind of function, frame and key.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::physical_plan::sorts::sort::SortExec;
use swath_testing::operators::{Compare, Input, Plan, compare_with_datafusion};

use super::{HashWindowExec, OutputOrder, Window, calls};
use crate::testing::configs;

fn input() -> Input {
    Input::random(1, 150, 9, 2)
}

/// DataFusion's window operator in the plan of a query.
fn window_operator(input: &Input, calls: &str, window: &str) -> Plan {
    let calls = Vec::from_iter(calls.split(';').map(|call| format!("{call} OVER w")));
    let sql = format!("SELECT id, {} FROM t WINDOW w AS ({window})", calls.join(", "));
    let mut plan = input.plan(&sql);
    while calls::window_calls(plan.as_ref()).is_empty() {
        plan = Arc::clone(plan.children()[0]);
    }
    plan
}

/// Our operator with its kernels. It needs no sort below it.
fn replace(theirs: Plan) -> Plan {
    let window = Window::from_plan(&theirs).expect("a supported window");
    let without_sort = |node: Plan| {
        Ok(match node.downcast_ref::<SortExec>() {
            Some(sort) if !window.partition_by().is_empty() => {
                Transformed::yes(Arc::clone(sort.input()))
            }
            _ => Transformed::no(node),
        })
    };
    let input = Arc::clone(theirs.children()[0]).transform_down(without_sort).data();
    Arc::new(HashWindowExec::new(window, input.expect("a plan"), OutputOrder::Unspecified))
}

/// Compares calls, separated by `;`, over one window. Returns how often our operator spilled.
#[track_caller]
fn check(input: &Input, calls: &str, window: &str) -> usize {
    let theirs = || window_operator(input, calls, window);
    compare_with_datafusion(theirs, replace, &configs(), Compare::Rows)
}

const RANKS: &str = "rank(); dense_rank(); percent_rank(); cume_dist()";
const AGGREGATES: &str = "count(wide); sum(small); sum(float); sum(decimal); min(text); max(day)";

#[test]
fn ranks_follow_each_type_of_key() {
    let input = input();
    let columns = ["small", "wide", "float", "text", "view", "decimal", "day"];
    for pair in columns.windows(2) {
        for direction in ["ASC NULLS LAST", "DESC NULLS FIRST"] {
            let window = format!("PARTITION BY {} ORDER BY {} {direction}", pair[0], pair[1]);
            assert_eq!(check(&input, RANKS, &window), 1, "{window}");
        }
    }
    check(&input, RANKS, "PARTITION BY dictionary, small ORDER BY day DESC NULLS LAST, view");
    check(&input, RANKS, "ORDER BY small NULLS FIRST");
}

#[test]
fn functions_find_other_rows() {
    let input = input();
    let window = "PARTITION BY small ORDER BY day, id";
    check(&input, "row_number(); ntile(4); lag(text); lead(wide, 2, 7); lag(float, -1)", window);
    let calls = "first_value(view); last_value(day); nth_value(wide, 2)";
    check(&input, calls, window);
    check(&input, calls, &format!("{window} ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING"));
}

#[test]
fn aggregates_follow_each_frame() {
    let input = input();
    let bounds = [
        "UNBOUNDED PRECEDING AND CURRENT ROW",
        "CURRENT ROW AND UNBOUNDED FOLLOWING",
        "2 PRECEDING AND 1 FOLLOWING",
        "3 PRECEDING AND 2 PRECEDING",
        "1 FOLLOWING AND 100 FOLLOWING",
    ];
    for (units, order) in [("ROWS", "small, id"), ("RANGE", "small DESC"), ("GROUPS", "small")] {
        for bounds in bounds {
            let window = format!("PARTITION BY day ORDER BY {order} {units} BETWEEN {bounds}");
            check(&input, "count(wide); sum(small); sum(float); sum(decimal)", &window);
        }
    }
    check(&input, AGGREGATES, "PARTITION BY view");
    check(&input, AGGREGATES, "PARTITION BY view ORDER BY id ROWS 3 PRECEDING");
    check(&input, AGGREGATES, "ORDER BY id ROWS BETWEEN 70 PRECEDING AND 5 FOLLOWING");
}

#[test]
fn lists_and_strings_follow_each_frame() {
    let input = input();
    let calls = "array_agg(wide); array_agg(text); array_agg(view); array_agg(decimal)";
    for frame in ["", "ROWS 2 PRECEDING", "ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING"] {
        for keys in ["PARTITION BY small ORDER BY id", "ORDER BY day, id"] {
            check(&input, calls, &format!("{keys} {frame}"));
        }
    }
    check(&input, "string_agg(text, ''); string_agg(view, ', ')", "PARTITION BY day ORDER BY id");
}

#[test]
fn row_numbers_without_keys_are_counted() {
    let input = Input::random(1, 150, 9, 1);
    let replace = |theirs: Plan| {
        let window = Window::without_kernels(&theirs).expect("a supported window");
        let input = Arc::clone(theirs.children()[0]);
        Arc::new(HashWindowExec::new(window, input, OutputOrder::Input)) as Plan
    };
    for calls in ["row_number()", "lead(small, 20); row_number()"] {
        let theirs = || window_operator(&input, calls, "ROWS UNBOUNDED PRECEDING");
        compare_with_datafusion(theirs, replace, &configs(), Compare::RowsInOrder);
    }
}

#[test]
fn an_input_may_be_empty() {
    check(&Input::random(0, 0, 1, 1), RANKS, "PARTITION BY small ORDER BY day");
}

#[test]
fn frames_without_keys_follow_the_input_order() {
    let input = Input::random(1, 150, 9, 1);
    let cases = [
        ("lag(small); nth_value(text, 2); row_number(); ntile(4)", "ROWS 100 PRECEDING"),
        ("first_value(view); last_value(day); count(wide); cume_dist()", ""),
        (AGGREGATES, "ROWS BETWEEN 2 PRECEDING AND UNBOUNDED FOLLOWING"),
    ];
    for (calls, window) in cases {
        let theirs = || window_operator(&input, calls, window);
        compare_with_datafusion(theirs, replace, &configs(), Compare::RowsInOrder);
    }
}

#[test]
fn a_window_without_keys_streams_if_that_is_fast() {
    let calls = "row_number(); lag(text); sum(small)";
    let plan = window_operator(&input(), calls, "ROWS UNBOUNDED PRECEDING");
    assert!(Window::from_plan(&plan).is_none());
}

#[test]
fn totals_without_keys_are_buffered_without_kernels() {
    let input = input();
    let replace = |theirs: Plan| {
        assert!(Window::from_plan(&theirs).is_none());
        let window = Window::without_kernels(&theirs).expect("a supported window");
        let input = Arc::clone(theirs.children()[0]);
        Arc::new(HashWindowExec::new(window, input, OutputOrder::Input)) as Plan
    };
    let theirs = || window_operator(&input, AGGREGATES, "");
    compare_with_datafusion(theirs, replace, &configs(), Compare::Rows);
}

#[test]
fn nested_keys_are_left_to_datafusion() {
    let input = input();
    for window in ["PARTITION BY [small] ORDER BY id", "PARTITION BY small ORDER BY [wide]"] {
        assert!(Window::from_plan(&window_operator(&input, RANKS, window)).is_none(), "{window}");
    }
    assert!(Window::from_plan(&input.scan()).is_none());
    assert!(Window::without_kernels(&input.scan()).is_none());
}
