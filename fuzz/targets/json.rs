//! The JSON tokenizer against `serde_json`, and the path index against the general parser.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    swath::parts::fuzzing::check_json(data);
    swath::parts::fuzzing::check_json_index(data);
});
