//! The files of the kernels under their module paths in swath, with stubs for what else they use.
#![cfg(test)]
#![allow(dead_code)]

// The files come from three crates, and this one stands for all of them.
extern crate self as swath_common;
extern crate self as swath_testing;

pub(crate) mod stubs;

use common::{cpu, values};
use formats::csv;
use {stubs as hash_index, stubs as mutations};

#[path = "../../../src/common"]
mod common {
    pub(crate) mod cpu;

    pub(crate) mod values {
        pub(crate) mod parse {
            pub(crate) mod digits;
            pub(crate) use crate::stubs::{DUMP_NULL, EXACT_MAX};
        }
    }
}

#[path = "../../../src/formats"]
mod formats {
    pub(crate) mod csv {
        pub(crate) mod simd;
        pub(crate) mod tokenizer;
        use crate::stubs as dialect;
    }

    mod json {
        mod tokenizer;
    }

    mod parquet {
        mod decode {
            mod code_set;
            mod null_codes;
            mod snappy;
            mod unpack;
            use crate::stubs as plain;

            mod fuzzing {
                mod snappy;
                pub(crate) use crate::stubs as sample;
            }
        }
    }
}

mod tests {
    use crate::formats::csv::simd::{Scanner, Structure};
    use crate::formats::csv::tokenizer::Tokenizer;
    use crate::stubs::Dialect;

    #[test]
    fn records_end_where_the_tokenizer_says() {
        const PIECES: [&str; 7] = [
            "a,b\n",
            "\"x,\n\",1\r\n",
            "\"q\"\"q\",",
            "\n",
            "a text that goes on,2\n",
            "5\" pipe,3\n",
            ",,,\n",
        ];
        let dialect = Dialect::default();
        let scanner = Scanner::new(&dialect).expect("a plain dialect");
        let tokenizer = Tokenizer::new(&dialect);
        let mut state: u64 = 7;
        for round in 0..60 {
            let mut text = String::new();
            for _ in 0..round % 25 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                text.push_str(PIECES[(state >> 33) as usize % PIECES.len()]);
            }
            let mut found = Structure::default();
            scanner.scan(text.as_bytes(), true, &mut found);
            let (mut start, mut before, mut fields) = (0, 0, Vec::new());
            for &(count, end) in &found.records {
                let record = &text.as_bytes()[start..];
                let used = tokenizer.record(record, true, &mut fields);
                assert_eq!(used, Ok(Some(end as usize - start)));
                assert_eq!(fields.len(), count as usize - before);
                (start, before) = (end as usize, count as usize);
            }
        }
    }
}
