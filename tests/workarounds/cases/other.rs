//! Defects in Parquet support, the SQL parser and Ballista.

use super::super::Outcome::Rows;
use super::super::Symptom::{ByHand, Gives, Probe};
use super::super::{Workaround, probes};
use super::DEFAULT;

pub(super) const CASES: &[Workaround] = &[
    Workaround {
        name: "spilled_loop_join",
        files: &["src/exec/loop_join.rs"],
        defect: "A nested loop join that runs out of memory loses or repeats rows of its left input.",
        plain: Probe(probes::spilled_loop_join_is_wrong),
        ..DEFAULT
    },
    Workaround {
        name: "parquet_nan_statistics",
        files: &["src/formats/parquet/statistics.rs"],
        defect: "Pruning trusts the maximum of a float column, although Parquet statistics leave \
                 out NaN, which compares greatest.",
        setup: &[
            "COPY (SELECT x::DOUBLE AS x FROM (VALUES ('5'), ('NaN')) t(x)) TO '{dir}/t.parquet'",
        ],
        sql: "SELECT count(*) FROM '{dir}/t.parquet' WHERE x > 6",
        plain: Gives(Rows("0")),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "parquet_page_checksums",
        dependency: "parquet",
        files: &["src/output/encode/parquet.rs"],
        defect: "The Parquet writer does not write page checksums, although the reader verifies \
                 them.",
        plain: Probe(probes::writer_omits_page_checksums),
        ..DEFAULT
    },
    Workaround {
        name: "parquet_unchecked_counts",
        dependency: "parquet",
        files: &["src/formats/parquet/validate_metadata.rs"],
        defect: "The Parquet reader allocates and recurses as far as a footer or page header \
                 claims, so a corrupt file can abort the process.",
        plain: ByHand {
            version: "59.3.3",
            how: "see whether the decoder bounds counts, page sizes and schema depth before it \
                  uses them",
        },
        ..DEFAULT
    },
    Workaround {
        name: "printed_quotes",
        dependency: "sqlparser",
        files: &["src/sql/ast/build.rs"],
        defect: "Printing a string literal treats two quotes in a row as already escaped, so \
                 parsing it again gives another value.",
        sql: "SELECT 'it''''s' IN (s, 'x') FROM (VALUES ('it''''s'), ('it''s')) t(s)",
        plain: Probe(probes::printer_drops_quotes),
        right: Rows("true; false"),
        ..DEFAULT
    },
    Workaround {
        name: "lost_executor_duplicates_rows",
        dependency: "ballista-scheduler",
        files: &[
            "src/cluster/scheduler/stale_outputs.rs",
            "src/cluster/scheduler/shuffle_audit.rs",
        ],
        defect: "After an executor is lost, a stage may read the output of two attempts of the \
                 stage before it, and return rows twice.",
        plain: ByHand {
            version: "55.0.0",
            how: "stop executors during jobs with several stages and see whether the shuffle \
                  audit still rejects any",
        },
        ..DEFAULT
    },
    Workaround {
        name: "rewritten_plans",
        dependency: "ballista-scheduler",
        files: &["src/cluster/planning/seal.rs", "src/cluster/planning/distribute.rs"],
        defect: "A finished plan is optimized again, stage by stage, and loses limits, orders and \
                 partitionings that its other operators rely on.",
        plain: ByHand {
            version: "55.0.0",
            how: "compare the list in seal.rs with each place where the scheduler or the executor \
                  optimizes, transforms or downcasts a plan",
        },
        ..DEFAULT
    },
    Workaround {
        name: "constants_across_stages",
        dependency: "ballista-core",
        files: &["src/cluster/planning/distribute.rs"],
        defect: "A shuffle forgets which columns are constant, so a window rejects a sort that \
                 omits such a partition key.",
        plain: ByHand {
            version: "55.0.0",
            how: "remove `sort_by_all_partition_keys` and run .ci/differential",
        },
        ..DEFAULT
    },
    Workaround {
        name: "constant_union_branch",
        dependency: "ballista-scheduler",
        files: &["src/cluster/planning/distribute.rs"],
        defect: "The tasks of a union with a branch without a table report different numbers of \
                 metrics. The scheduler discards their status, and the job stalls.",
        plain: ByHand {
            version: "55.0.0",
            how: "remove `isolate_constant_inputs` and run the tests in tests/cluster/statements.rs",
        },
        ..DEFAULT
    },
    Workaround {
        name: "partition_column_nullability",
        files: &["src/formats/declared_schema.rs"],
        defect: "`ProjectionOpener` returns a nullable partition column as NOT NULL, except in the \
                 NULL partition.",
        plain: ByHand {
            version: "55.3.0",
            how: "remove `DeclaredSchemaOpener` and run .ci/differential with 10,000 queries",
        },
        ..DEFAULT
    },
    Workaround {
        name: "serialized_window_options",
        dependency: "datafusion-proto",
        files: &["src/functions/window/filtered.rs", "src/functions/window/navigation.rs"],
        defect: "A serialized window call loses its FILTER, its IGNORE NULLS and its reversal.",
        plain: ByHand {
            version: "55.3.0",
            how: "stop encoding `navigation::Options` in the codec and run the tests in tests/cluster/statements.rs",
        },
        ..DEFAULT
    },
    Workaround {
        name: "serialized_series_schema",
        dependency: "datafusion-proto",
        files: &["src/cluster/planning/distribute.rs"],
        defect: "A serialized series fails if its column is unused.",
        plain: ByHand {
            version: "55.3.0",
            how: "remove `keep_series_column` and run the tests in tests/slt.rs",
        },
        ..DEFAULT
    },
    Workaround {
        name: "shuffle_key_codec",
        dependency: "ballista-core",
        files: &["src/cluster/codec/mod.rs"],
        defect: "The keys of a shuffle are decoded without the extension codec, so they cannot \
                 call a function that only this codec knows.",
        plain: ByHand {
            version: "55.0.0",
            how: "remove `BALLISTA_WITH_FUNCTIONS` and run the tests in tests/cluster/statements.rs",
        },
        ..DEFAULT
    },
];
