//! Stand-ins for items of swath whose own files need more dependencies.

use datafusion::arrow::buffer::NullBuffer;

pub const DUMP_NULL: &str = "\\N";
pub const EXACT_MAX: u64 = 999_999_999_999_999;
pub const HASH_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Padding {
    #[default]
    None,
    After,
    Around,
    Bordered,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Dialect {
    pub delimiter: Option<u8>,
    pub delimiter_rest: Vec<u8>,
    pub padding: Padding,
    pub column_starts: Vec<usize>,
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
            delimiter_rest: Vec::new(),
            padding: Padding::None,
            column_starts: Vec::new(),
            quote: Some(b'"'),
            escape: None,
            comment: None,
            newline: b'\n',
            strict: true,
        }
    }
}

impl Dialect {
    pub fn has_plain_delimiter(&self) -> bool {
        self.delimiter_rest.is_empty() && self.padding == Padding::None
    }

    pub fn with_delimiter(self, bytes: &[u8], padding: Padding) -> Self {
        Dialect { delimiter: Some(bytes[0]), delimiter_rest: bytes[1..].to_vec(), padding, ..self }
    }
}

pub fn insert_nulls(values: Vec<u32>, nulls: Option<&NullBuffer>, filler: u32) -> Vec<u32> {
    let Some(nulls) = nulls else { return values };
    let mut values = values.into_iter();
    let next = |is_valid| if is_valid { values.next().expect("a value") } else { filler };
    nulls.iter().map(next).collect()
}

pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Random(seed)
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 24) as usize % end
    }
}

/// Runs `target` on each input, and again after each of `count` changes of one byte.
pub fn check_mutations(target: fn(&[u8]), inputs: &[Vec<u8>], count: usize) {
    let mut random = Random::new(1);
    for mut input in inputs.iter().cloned() {
        for _ in 0..=count {
            target(&input);
            let at = random.below(input.len());
            input[at] = random.below(256) as u8;
        }
    }
}
