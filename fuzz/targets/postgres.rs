//! The readers of PostgreSQL messages and parameter values.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| swath::parts::fuzzing::check_postgres(data));
