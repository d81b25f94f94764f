//! Our Snappy decoder against the `snap` crate.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| swath::parts::fuzzing::check_snappy(data, |from, to| {
    snap::raw::Decoder::new().decompress(from, to).ok()
}));
