//! Differential tests: buffering, the scanner and the prefilter never change what is read.

use swath_common::values::dictionary_codes::Codes;

use crate::csv::dialect::Ragged;
use crate::csv::reject::OnError;
use crate::csv::test_support::{ReadMode, batches, read};

/// Generates inputs with more and more irregular lines, each with an end offset and options.
fn for_random_inputs(mut check: impl FnMut(&str, u64, ReadMode)) {
    const LINES: [&str; 14] = [
        "1,x,2.5\n",
        "-7,\"y\"\"z\",1e3\r\n",
        ",,\n",
        "3,\"a\nb\",0\n",
        "4,5\" pipe,1\n",
        "\n",
        "5,\"q\" ,2\n",
        "6,short\n",
        "7,x,y\n",
        "8,x,1,\n",
        "\"9\",\"\",\"1.5\"\n",
        "10,ä,NA\n",
        "11,\"open,1\n",
        "12,x,3",
    ];
    let mut state: u64 = 3;
    let mut random = |below: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % below
    };
    for round in 0..400 {
        let kinds = 4 + round * (LINES.len() - 3) / 400;
        let text: String = (0..random(40)).map(|_| LINES[random(kinds)]).collect();
        let end = if round % 3 == 0 { random(text.len() + 1) as u64 } else { u64::MAX };
        let ragged = [Ragged::Pad, Ragged::Error, Ragged::Reject, Ragged::Fit][round % 4];
        for on_error in [OnError::Error, OnError::Null, OnError::Reject] {
            let mode = ReadMode { ragged, on_error, with_scanner: true, with_prefilter: false };
            check(&text, end, mode);
        }
    }
}

/// The scanner changes how fast a file is read, never what is read.
#[test]
fn scanner_and_tokenizer_read_the_same_rows() {
    for_random_inputs(|text, end, mode| {
        let expected =
            read(text.as_bytes(), usize::MAX, end, ReadMode { with_scanner: false, ..mode });
        for step in [1, 7, 64, usize::MAX] {
            assert_eq!(read(text.as_bytes(), step, end, mode), expected, "{text:?} by {step}");
        }
    });
}

/// A rejected record is reported identically, however much of it was buffered when its quotes
/// turned out to be malformed.
#[test]
fn rejects_do_not_depend_on_buffering() {
    let text = [
        b"1,2,3\n\"\n\",\"84)text\\n0,\\\"lin".as_slice(),
        &[0; 34],
        b"\xcc\xcc\xcc\xcc\n\xcc1,\"",
    ]
    .concat();
    let (ragged, on_error, with_prefilter) = (Ragged::Pad, OnError::Reject, false);
    let mode = ReadMode { ragged, on_error, with_scanner: false, with_prefilter };
    let expected = read(&text, usize::MAX, u64::MAX, mode);
    for step in 1..70 {
        let found = read(&text, step, u64::MAX, ReadMode { with_scanner: true, ..mode });
        assert_eq!(found, expected, "by {step}");
    }
}

/// The prefilter only saves work on rows that do not pass.
#[test]
fn prefilter_keeps_all_matching_rows() {
    let mut dropped_count = 0;
    for_random_inputs(|text, end, mode| {
        if mode.on_error == OnError::Reject {
            return;
        }
        let (all, outcome) = read(text.as_bytes(), 64, end, mode);
        let passing = |rows: &[(Option<i64>, String)]| -> Vec<_> {
            rows.iter().filter(|(key, _)| key.is_some_and(|key| key >= 5)).cloned().collect()
        };
        for (step, with_scanner) in [(1, true), (7, true), (usize::MAX, true), (7, false)] {
            let filtered = ReadMode { with_prefilter: true, with_scanner, ..mode };
            let (rows, filtered_outcome) = read(text.as_bytes(), step, end, filtered);
            if outcome.contains("Error") {
                // Only a row that does not pass may hide its error.
                assert!(filtered_outcome == outcome || !filtered_outcome.contains("Error"));
                continue;
            }
            assert_eq!(passing(&rows), passing(&all), "{text:?} by {step}");
            assert_eq!(filtered_outcome, outcome, "{text:?} by {step}");
            dropped_count += all.len() - rows.len();
        }
    });
    assert!(dropped_count > 0, "the filter was tried");
}

#[test]
fn strings_have_codes_once_an_operator_has_looked_for_them() {
    let lines = "1,ä,1\n2,,2\n3,5\" pipe,3\n4,\"longer than a view\",4\n5,\"\",5\n";
    // A text of odd length is read in batches of 100 rows.
    let text = lines.repeat(100);
    let text = text.trim_end().as_bytes();
    let (ragged, on_error) = (Ragged::Error, OnError::Error);
    let mode = ReadMode { ragged, on_error, with_scanner: true, with_prefilter: false };
    let later = batches(text, usize::MAX, u64::MAX, mode).0.skip(2);
    let found = later.map(|batch| Codes::find(batch.expect("well-formed").column(1)).is_some());
    assert_eq!(Vec::from_iter(found), [false, true, true]);
    let expected = read(text, usize::MAX, u64::MAX, ReadMode { with_scanner: false, ..mode });
    for step in [7, 64, usize::MAX] {
        assert_eq!(read(text, step, u64::MAX, mode), expected, "by {step}");
    }
}
