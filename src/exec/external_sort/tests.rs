//! The sort, the top-N and the merge against DataFusion's.

use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use swath_testing::operators::{Compare, Input, Plan, compare_with_datafusion};

use super::replacement;
use crate::testing::configs;

const COLUMNS: [&str; 8] =
    ["small", "wide", "float", "text", "view", "dictionary", "decimal", "day"];
const ASCENDING: SortOptions = SortOptions { descending: false, nulls_first: false };
const DESCENDING: SortOptions = SortOptions { descending: true, nulls_first: false };

fn ordering(input: &Input, keys: &[(&str, SortOptions)]) -> LexOrdering {
    let schema = input.scan().schema();
    let key = |(name, options): &(&str, SortOptions)| {
        PhysicalSortExpr::new(col(name, &schema).expect("a column"), *options)
    };
    LexOrdering::new(keys.iter().map(key)).expect("a key")
}

/// DataFusion's sort is not stable, so the row number breaks its ties.
fn total_ordering(input: &Input, keys: &[(&str, SortOptions)]) -> LexOrdering {
    ordering(input, &[keys, &[("id", ASCENDING)]].concat())
}

fn sort(input: &Input, order: LexOrdering, fetch: Option<usize>) -> Plan {
    let sort = SortExec::new(order, input.scan()).with_preserve_partitioning(true);
    Arc::new(sort.with_fetch(fetch))
}

fn replace(plan: Plan) -> Plan {
    replacement(&plan).expect("a plan").expect("a supported operator")
}

/// Compares our sort by `keys` alone with a stable sort, and returns how often it spilled.
#[track_caller]
fn check(input: &Input, keys: &[(&str, SortOptions)], fetch: Option<usize>) -> usize {
    let theirs = || sort(input, total_ordering(input, keys), fetch);
    let ours = |_| replace(sort(input, ordering(input, keys), fetch));
    compare_with_datafusion(theirs, ours, &configs(), Compare::RowsInOrder)
}

#[test]
fn each_type_sorts_in_each_direction_and_ties_keep_their_order() {
    let input = Input::random(1, 120, 30, 2);
    for column in COLUMNS {
        for descending in [false, true] {
            for nulls_first in [false, true] {
                let options = SortOptions { descending, nulls_first };
                assert_eq!(check(&input, &[(column, options)], None), 1, "{column} {options}");
            }
        }
    }
}

#[test]
fn later_keys_break_ties() {
    let input = Input::random(2, 200, 5, 1);
    for pair in COLUMNS.windows(2) {
        check(&input, &[(pair[0], DESCENDING), (pair[1], ASCENDING)], None);
    }
    check(&input, &COLUMNS.map(|column| (column, DESCENDING)), None);
}

#[test]
fn a_limit_keeps_the_first_rows() {
    let input = Input::random(3, 900, 40, 1);
    for fetch in [1, 10, 501, 900, 20_000] {
        check(&input, &[("small", DESCENDING)], Some(fetch));
        check(&input, &[("view", ASCENDING), ("wide", DESCENDING)], Some(fetch));
    }
}

#[test]
fn an_input_may_be_empty() {
    let input = Input::random(0, 0, 1, 2);
    check(&input, &[("small", ASCENDING)], None);
    check(&input, &[("small", ASCENDING)], Some(3));
}

#[test]
fn sorted_partitions_are_merged() {
    for partition_count in [1, 2, 20] {
        let input = Input::random(4, 150, 20, partition_count);
        for (column, fetch) in [("small", None), ("text", None), ("float", Some(9))] {
            let order = total_ordering(&input, &[(column, DESCENDING)]);
            let merge = || {
                let sorted = sort(&input, order.clone(), None);
                Arc::new(SortPreservingMergeExec::new(order.clone(), sorted).with_fetch(fetch))
                    as Plan
            };
            compare_with_datafusion(merge, replace, &configs(), Compare::RowsInOrder);
        }
    }
}

#[test]
fn sorted_input_is_not_sorted_again() {
    let input = Input::random(5, 10, 5, 1);
    let sorted = sort(&input, total_ordering(&input, &[("small", ASCENDING)]), None);
    for (options, is_replaced) in [(ASCENDING, false), (DESCENDING, true)] {
        let order = ordering(&input, &[("small", options)]);
        let again: Plan = Arc::new(SortExec::new(order, Arc::clone(&sorted)));
        assert_eq!(replacement(&again).expect("a plan").is_some(), is_replaced, "{options}");
    }
    assert!(replacement(&input.scan()).expect("a plan").is_none());
}
