//! The hash join against DataFusion's, for each kind of join, key and filter.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::{JoinSide, JoinType, NullEquality, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, col, lit};
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter};
use datafusion::physical_plan::joins::{HashJoinExecBuilder, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use swath_testing::operators::{Compare, Input, Plan, compare_with_datafusion};

use super::replacement;
use crate::Expr;
use crate::testing::configs;

const JOIN_TYPES: [JoinType; 10] = [
    JoinType::Inner,
    JoinType::Left,
    JoinType::Right,
    JoinType::Full,
    JoinType::LeftSemi,
    JoinType::RightSemi,
    JoinType::LeftAnti,
    JoinType::RightAnti,
    JoinType::LeftMark,
    JoinType::RightMark,
];

/// The probe side has values that the build side lacks, and two partitions.
fn inputs() -> (Input, Input) {
    (Input::random(1, 40, 12, 1), Input::random(2, 50, 16, 2))
}

fn key(input: &Plan, name: &str) -> Expr {
    col(name, &input.schema()).expect("a column")
}

fn join(build: Plan, probe: Plan, keys: &[&str], join_type: JoinType) -> HashJoinExecBuilder {
    let on = keys.iter().map(|name| (key(&build, name), key(&probe, name))).collect();
    HashJoinExecBuilder::new(build, probe, on, join_type)
        .with_partition_mode(PartitionMode::CollectLeft)
}

/// Compares a join with ours, and returns how often that spilled.
#[track_caller]
fn check(theirs: impl Fn() -> HashJoinExecBuilder) -> usize {
    let replace = |join| replacement(&join, true).expect("a plan").expect("a supported join");
    let theirs = || theirs().build_exec().expect("a join");
    compare_with_datafusion(theirs, replace, &configs(), Compare::Rows)
}

/// Combines conditions that each compare a column of the build side with that of the probe side.
fn filter(input: &Input, connective: Operator, conditions: &[(&str, Operator)]) -> JoinFilter {
    let schema = input.scan().schema();
    let mut indices = Vec::new();
    let mut comparisons = Vec::new();
    for (name, operator) in conditions {
        let index = schema.index_of(name).expect("a column");
        let [left, right] = [JoinSide::Left, JoinSide::Right].map(|side| {
            indices.push(ColumnIndex { index, side });
            Arc::new(Column::new(name, indices.len() - 1))
        });
        comparisons.push(Arc::new(BinaryExpr::new(left, *operator, right)) as Expr);
    }
    let combine = |left, right| Arc::new(BinaryExpr::new(left, connective, right)) as Expr;
    let predicate = comparisons.into_iter().reduce(combine).expect("a condition");
    let fields = Vec::from_iter(indices.iter().map(|it| schema.field(it.index).clone()));
    JoinFilter::new(predicate, indices, Arc::new(Schema::new(fields)))
}

#[test]
fn each_join_type_matches_rows_with_and_without_null_keys() {
    let (build, probe) = inputs();
    for join_type in JOIN_TYPES {
        for nulls in [NullEquality::NullEqualsNothing, NullEquality::NullEqualsNull] {
            let spill_count = check(|| {
                join(build.scan(), probe.scan(), &["small"], join_type).with_null_equality(nulls)
            });
            assert_eq!(spill_count, 1, "{join_type}");
        }
    }
}

#[test]
fn each_type_of_key_matches() {
    let build = Input::random(3, 40, 4, 1);
    let probe = Input::random(4, 30, 5, 2);
    let single = ["id", "wide", "float", "text", "view", "dictionary", "decimal", "day"];
    let several: [&[&str]; 3] = [&["small", "day"], &["wide", "decimal"], &["view", "small"]];
    for keys in single.iter().map(std::slice::from_ref).chain(several) {
        check(|| join(build.scan(), probe.scan(), keys, JoinType::Full));
        check(|| {
            join(build.scan(), probe.scan(), keys, JoinType::RightAnti)
                .with_null_equality(NullEquality::NullEqualsNull)
        });
    }
}

#[test]
fn a_filter_decides_which_pairs_match() {
    let (build, probe) = inputs();
    let filters = [
        filter(&build, Operator::And, &[("wide", Operator::Lt), ("text", Operator::NotEq)]),
        filter(&build, Operator::Or, &[("day", Operator::Eq), ("view", Operator::Eq)]),
    ];
    for join_type in JOIN_TYPES {
        for filter in &filters {
            check(|| {
                join(build.scan(), probe.scan(), &["small"], join_type)
                    .with_filter(Some(filter.clone()))
            });
        }
    }
}

#[test]
fn one_frequent_key_matches_through_the_filter() {
    let build = Input::random(5, 400, 300, 1);
    let probe = Input::random(6, 400, 300, 2);
    let filter = filter(&build, Operator::Or, &[("small", Operator::Eq), ("text", Operator::Eq)]);
    for join_type in [JoinType::Left, JoinType::LeftSemi, JoinType::RightAnti] {
        check(|| {
            join(build.scan(), probe.scan(), &[], join_type)
                .with_on(vec![(lit(1), lit(1))])
                .with_filter(Some(filter.clone()))
                .with_projection(Some(vec![0]))
        });
    }
}

#[test]
fn an_input_may_be_empty() {
    let (build, probe) = inputs();
    let empty = Input::random(0, 0, 1, 1);
    for join_type in JOIN_TYPES {
        check(|| join(empty.scan(), probe.scan(), &["small"], join_type));
        check(|| join(build.scan(), empty.scan(), &["small"], join_type));
    }
}

#[test]
fn not_in_follows_the_nulls_of_both_sides() {
    let (build, probe) = inputs();
    let empty = Input::random(0, 0, 1, 1);
    for (probe, probe_key) in [(&probe, "id"), (&probe, "wide"), (&empty, "wide")] {
        check(|| {
            let on = vec![(key(&build.scan(), "wide"), key(&probe.scan(), probe_key))];
            join(build.scan(), probe.scan(), &[], JoinType::LeftAnti)
                .with_on(on)
                .with_null_aware(true)
        });
    }
}

#[test]
fn a_partitioned_join_has_a_build_side_in_each_task() {
    let (build, probe) = inputs();
    let partitioned = |input: &Input| {
        let partitioning = Partitioning::Hash(vec![key(&input.scan(), "text")], 3);
        Arc::new(RepartitionExec::try_new(input.scan(), partitioning).expect("an exchange"))
    };
    for join_type in JOIN_TYPES {
        check(|| {
            join(partitioned(&build), partitioned(&probe), &["text"], join_type)
                .with_partition_mode(PartitionMode::Partitioned)
        });
    }
}

#[test]
fn other_joins_are_left_to_datafusion() {
    let (build, probe) = inputs();
    let supported = || join(build.scan(), probe.scan(), &["small"], JoinType::LeftAnti);
    let filter = filter(&build, Operator::And, &[("wide", Operator::Lt)]);
    let mixed_keys = vec![(key(&build.scan(), "text"), key(&probe.scan(), "view"))];
    let null_keys = vec![(lit(ScalarValue::Null), lit(ScalarValue::Null))];
    let cases = [
        ("no mode", supported().with_partition_mode(PartitionMode::Auto)),
        ("keys of two types", supported().with_on(mixed_keys)),
        ("keys of the type NULL", supported().with_on(null_keys)),
        ("NOT IN with a filter", supported().with_null_aware(true).with_filter(Some(filter))),
        ("two build partitions", join(probe.scan(), build.scan(), &["small"], JoinType::Inner)),
    ];
    for (name, join) in cases {
        let join = join.build_exec().expect(name);
        assert!(replacement(&join, true).expect(name).is_none(), "{name}");
    }
}

#[test]
fn an_equality_of_the_filter_is_a_key_with_its_own_rule_for_null() {
    let (build, probe) = (Input::random(5, 40, 4, 1), Input::random(6, 50, 5, 2));
    let rules = [
        (NullEquality::NullEqualsNothing, Operator::IsNotDistinctFrom),
        (NullEquality::NullEqualsNull, Operator::Eq),
    ];
    for ((nulls, operator), name) in rules.into_iter().flat_map(|it| [(it, "day"), (it, "view")]) {
        let conditions = [(name, operator), ("wide", Operator::LtEq)];
        let both = filter(&build, Operator::And, &conditions);
        assert_eq!(super::find_further_keys(&both).len(), 1);
        assert!(super::find_further_keys(&filter(&build, Operator::Or, &conditions)).is_empty());
        for join_type in JOIN_TYPES {
            check(|| {
                join(build.scan(), probe.scan(), &["small"], join_type)
                    .with_null_equality(nulls)
                    .with_filter(Some(both.clone()))
            });
        }
    }
}
