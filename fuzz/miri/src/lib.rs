//! The scanner's own files, with as much around them as they need.
#![allow(dead_code)]

#[path = "../../../src/formats/csv/tokenizer.rs"]
pub mod tokenizer;
#[path = "../../../src/formats/csv/simd/mod.rs"]
pub mod simd;

/// Where these files look for each other.
#[path = "../../../src/common/cpu.rs"]
pub mod cpu;

pub mod common {
    pub use crate::cpu;
}

pub mod formats {
    pub mod csv {
        pub use crate::tokenizer;
    }
}

pub mod dialect {
    #[derive(Debug, Clone, PartialEq)]
    pub struct Dialect {
        pub delimiter: Option<u8>,
        pub blank_after_delimiter: bool,
        pub quote: Option<u8>,
        pub escape: Option<u8>,
        pub comment: Option<u8>,
        pub newline: u8,
        pub strict: bool,
    }

    impl Default for Dialect {
        fn default() -> Self {
            Dialect {
                delimiter: Some(b','),
                blank_after_delimiter: false,
                quote: Some(b'"'),
                escape: None,
                comment: None,
                newline: b'\n',
                strict: true,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::dialect::Dialect;
    use crate::tokenizer::Tokenizer;
    use crate::simd::{Scanner, Structure};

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
