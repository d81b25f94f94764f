//! The JSON tokenizer against `serde_json`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| swath::parts::fuzzing::check_json(data));
