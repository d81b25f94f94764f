//! A substring search that rules out merged cells in an xlsx file. They are listed after the cells
//! of a sheet, so finding them with an XML parser takes almost as long as reading the values.

use std::io::{self, Write};

use memchr::memmem;

/// The name of the element in UTF-8, and in UTF-16 of either byte order.
const NAMES: [&[u8]; 2] = [b"mergeCells", b"m\0e\0r\0g\0e\0C\0e\0l\0l\0s"];

/// Searches the bytes that are written to it.
#[derive(Default)]
pub(in crate::formats::excel) struct MergeSearch {
    pub(in crate::formats::excel) is_found: bool,
    /// The last bytes, in which a name may have begun.
    window: Vec<u8>,
}

impl Write for MergeSearch {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_found {
            self.window.extend_from_slice(bytes);
            self.is_found = NAMES.iter().any(|name| memmem::find(&self.window, name).is_some());
            let searched_len = self.window.len().saturating_sub(NAMES[1].len());
            self.window.drain(..searched_len);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_is_found_across_writes() {
        for (name, expected) in [("x:mergeCells", true), ("pageMargins", false)] {
            let text = format!("</c></row></sheetData><{name}/></worksheet>");
            let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.into_bytes(), wide] {
                for len in 1..=bytes.len() {
                    let mut search = MergeSearch::default();
                    bytes.chunks(len).for_each(|part| search.write_all(part).expect("written"));
                    assert_eq!(search.is_found, expected);
                }
            }
        }
    }
}
