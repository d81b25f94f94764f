//! A CSV text gives the same rows, errors and rejects however it comes and whoever cuts it.
#![no_main]

use libfuzzer_sys::fuzz_target;
use swath::parts::csv::dialect::{CsvOptions, Ragged};
use swath::parts::csv::reject::OnError;
use swath::parts::csv::sniff;
use swath::parts::csv::test_support::{ReadMode, read};

fuzz_target!(|data: &[u8]| {
    let Some((knobs, text)) = data.split_first_chunk::<3>() else { return };
    let [how, step, end] = *knobs;
    let ragged = [Ragged::Pad, Ragged::Error, Ragged::Reject, Ragged::Fit][how as usize % 4];
    let on_error = [OnError::Error, OnError::Null, OnError::Reject][(how / 4) as usize % 3];
    let how = ReadMode { ragged, on_error, with_scanner: false, with_prefilter: false };
    let end = if end == 255 { u64::MAX } else { u64::from(end) };
    let expected = read(text, usize::MAX, end, how);
    for step in [1 + step as usize % 70, usize::MAX] {
        let found = read(text, step, end, ReadMode { with_scanner: true, ..how });
        assert_eq!(found, expected, "{:?} by {step}", String::from_utf8_lossy(text));
    }
    as_the_csv_crate_writes_them(text, 1 + step as usize % 70);
    // Whatever a file holds, a look at it ends in a layout or an error.
    for lenient in [false, true] {
        let options = CsvOptions { lenient, ..CsvOptions::default() };
        let encoding = sniff::detect_encoding(text, false, &options);
        let _ = sniff::sniff("f.csv", text, false, encoding, &options);
    }
});

/// Texts that the `csv` crate writes, whatever they hold, are read as they were.
fn as_the_csv_crate_writes_them(text: &[u8], step: usize) {
    let texts: Vec<&str> =
        text.split(|byte| *byte == 0).filter_map(|part| std::str::from_utf8(part).ok()).collect();
    let mut writer = csv::Writer::from_writer(Vec::new());
    for text in &texts {
        writer.write_record(["1", text, "2.5"]).expect("written");
    }
    let written = writer.into_inner().expect("written");
    let (ragged, on_error) = (Ragged::Error, OnError::Error);
    let how = ReadMode { ragged, on_error, with_scanner: true, with_prefilter: false };
    let (rows, _) = read(&written, step, u64::MAX, how);
    assert_eq!(rows.len(), texts.len(), "{:?}", String::from_utf8_lossy(&written));
    for ((_, row), text) in rows.iter().zip(texts) {
        // An empty one is NULL.
        assert!(text.is_empty() || row.contains(&format!("{text:?}")), "{text:?} in {row}");
    }
}
