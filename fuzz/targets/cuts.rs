//! A generated CSV file has the same rows in 1, 2, 3, 7 and 16 pieces, by buffers of five lengths.
#![no_main]

libfuzzer_sys::fuzz_target!(|seed: &[u8]| swath::parts::csv::test_support::check_cuts(seed));
