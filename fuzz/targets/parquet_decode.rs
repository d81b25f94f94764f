//! Our Parquet decoder against the `parquet` crate, on damaged pages.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| swath::parts::fuzzing::check_parquet_pages(data));
