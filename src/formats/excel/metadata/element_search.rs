//! A substring search that rules out merged cells and formulas in an xlsx file. Either can cost a
//! further pass with an XML parser, which takes almost as long as reading the values.

use std::io::{self, Write};

use memchr::{memchr_iter, memmem};

/// The element that lists merged cells in UTF-8, and in UTF-16 of either byte order.
const NAMES: [&[u8]; 2] = [b"mergeCells", b"m\0e\0r\0g\0e\0C\0e\0l\0l\0s"];

/// Searches the bytes that are written to it.
#[derive(Default)]
pub(in crate::excel) struct ElementSearch {
    pub(in crate::excel) may_have_merged: bool,
    pub(in crate::excel) may_have_formulas: bool,
    /// The last bytes, in which a name may have begun.
    window: Vec<u8>,
}

impl Write for ElementSearch {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.window.extend_from_slice(bytes);
        self.may_have_merged = self.may_have_merged
            || NAMES.iter().any(|name| memmem::find(&self.window, name).is_some());
        self.may_have_formulas = self.may_have_formulas || has_formula_tag(&self.window);
        let searched_len = self.window.len().saturating_sub(NAMES[1].len());
        self.window.drain(..searched_len);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Whether an element named `f`, in any namespace, may start in UTF-8 or UTF-16 text.
fn has_formula_tag(text: &[u8]) -> bool {
    memchr_iter(b'f', text).any(|idx| {
        matches!(&text[..idx], [.., b'<' | b':'] | [.., b'<' | b':', 0])
            && matches!(text.get(idx + 1), Some(0..=b' ' | b'/' | b'>'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_is_found_across_writes() {
        let cases = [
            ("x:mergeCells", (true, false)),
            ("pageMargins", (false, false)),
            ("xf", (false, false)),
            ("f", (false, true)),
            ("f>1</f><v", (false, true)),
            ("x:f\nt='shared'", (false, true)),
        ];
        for (name, expected) in cases {
            let text = format!("</c></row></sheetData><{name}/></worksheet>");
            let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.into_bytes(), wide] {
                for len in 1..=bytes.len() {
                    let mut search = ElementSearch::default();
                    bytes.chunks(len).for_each(|part| search.write_all(part).expect("written"));
                    assert_eq!((search.may_have_merged, search.may_have_formulas), expected);
                }
            }
        }
    }
}
