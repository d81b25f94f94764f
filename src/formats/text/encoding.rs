//! Character encoding detection and transcoding: all code above this module sees UTF-8.
//!
//! A byte order mark takes precedence; otherwise valid UTF-8 is read as UTF-8; otherwise the
//! encoding is guessed statistically (with chardetng, as in Firefox) and reported in a note.
//! Invalid byte sequences are errors, never replacement characters.

use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use swath_common::error::{Error, ErrorCode, Place, ReadHint, Suits};

const BLOCK_LEN_BYTES: usize = 64 * 1024;
/// Accents are rare if fewer than one in this many bytes is not ASCII.
const ASCII_SHARE: usize = 100;
/// Undefined in Windows-1252, but letters in Mac Roman: `Å`, `ç`, `è`, `ê` and `ù`.
const NOT_IN_WINDOWS_1252: [u8; 5] = [0x81, 0x8d, 0x8f, 0x90, 0x9d];

/// The encoding that was detected from the first bytes of a file.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Detected {
    /// The encoding.
    pub encoding: &'static Encoding,
    /// The length of the byte order mark.
    pub mark_len_bytes: usize,
    /// Whether it is only a guess.
    pub guessed: bool,
}

/// Detects the encoding of a file that starts with `head`. `truncated` is true if more follows.
pub(crate) fn detect(head: &[u8], truncated: bool) -> Detected {
    detect_unicode(head, truncated).unwrap_or_else(|| {
        let encoding = if has_rare_accents_only(head) || has_symbols_only(head) {
            encoding_rs::WINDOWS_1252
        } else {
            let deny = chardetng::Iso2022JpDetection::Deny;
            let mut detector = chardetng::EncodingDetector::new(deny);
            detector.feed(head, !truncated);
            detector.guess(None, chardetng::Utf8Detection::Deny)
        };
        let is_mac = encoding == encoding_rs::WINDOWS_1252
            && head.iter().any(|byte| NOT_IN_WINDOWS_1252.contains(byte));
        let encoding = if is_mac { encoding_rs::MACINTOSH } else { encoding };
        Detected { encoding, mark_len_bytes: 0, guessed: true }
    })
}

/// Like [`detect`], but only for UTF-8 and UTF-16.
pub(crate) fn detect_unicode(head: &[u8], truncated: bool) -> Option<Detected> {
    if let Some((encoding, mark_len_bytes)) = Encoding::for_bom(head) {
        return Some(Detected { encoding, mark_len_bytes, guessed: false });
    }
    if let Some(encoding) = detect_utf16_without_bom(head) {
        return Some(Detected { encoding, mark_len_bytes: 0, guessed: true });
    }
    let error = simdutf8::compat::from_utf8(head).err();
    error
        .is_none_or(|error| truncated && error.error_len().is_none() || is_nearly_utf_8(head))
        .then_some(Detected { encoding: UTF_8, mark_len_bytes: 0, guessed: false })
}

/// Whether non-ASCII bytes are rare and mostly stand alone, as in `Tromsø` and `£5`. The statistical
/// detector is often wrong about those. The words of other scripts are runs of such bytes, and a
/// file of numbers has them only in its header.
fn has_rare_accents_only(head: &[u8]) -> bool {
    let non_ascii_count = head.iter().filter(|byte| !byte.is_ascii()).count();
    let pair_count = head.array_windows().filter(|[a, b]| !a.is_ascii() && !b.is_ascii()).count();
    non_ascii_count * ASCII_SHARE < head.len() && pair_count * 2 < non_ascii_count
}

/// Whether all non-ASCII bytes are common Latin symbols, as in `5 µm`, `20°` and `10£`. The
/// statistical detector would take them for half of a multi-byte character.
fn has_symbols_only(head: &[u8]) -> bool {
    let is_symbol = |(at, byte): (usize, &u8)| match byte {
        0x80 | 0xa7 | 0xb0 | 0xb5 => true,
        // In other encodings this byte is a letter.
        0xa3 => at.checked_sub(1).is_some_and(|before| head[before].is_ascii_digit()),
        byte => byte.is_ascii(),
    };
    head.iter().enumerate().all(is_symbol)
}

/// Whether most non-ASCII characters are valid UTF-8, which does not happen by chance. The invalid
/// ones are then errors, and not a reason to misread all the others.
fn is_nearly_utf_8(head: &[u8]) -> bool {
    let (mut valid_count, mut invalid_count) = (0, 0);
    for chunk in head.utf8_chunks() {
        valid_count += chunk.valid().chars().filter(|char| !char.is_ascii()).count();
        invalid_count += usize::from(!chunk.invalid().is_empty());
    }
    valid_count > 2 * invalid_count
}

/// Detects UTF-16 of mostly Latin text: every other byte is zero, and hardly any of the rest.
fn detect_utf16_without_bom(head: &[u8]) -> Option<&'static Encoding> {
    memchr::memchr(0, head)?;
    let (pairs, _) = head.as_chunks::<2>();
    let zeros = |at: usize| pairs.iter().filter(|pair| pair[at] == 0).count();
    let (first, second) = (zeros(0), zeros(1));
    let is_wide = |many: usize, few: usize| many * 2 > pairs.len() && few * 50 < pairs.len();
    if is_wide(second, first) {
        Some(encoding_rs::UTF_16LE)
    } else if is_wide(first, second) {
        Some(encoding_rs::UTF_16BE)
    } else {
        None
    }
}

pub(crate) fn encoding_hint(function: &str, file: &str) -> ReadHint {
    ReadHint::new("to specify the encoding", function, file, Suits::OneFile)
        .with("encoding", "'windows-1252'")
}

/// Transcodes bytes of any encoding to UTF-8.
pub(crate) struct Utf8Reader<R> {
    inner: R,
    decoder: Decoder,
    raw: Vec<u8>,
    raw_start: usize,
    raw_end: usize,
    /// The decoded text that has not been returned yet is `text[text_start..]`.
    text: String,
    text_start: usize,
    at_end: bool,
    name: String,
}

impl<R: Read> Utf8Reader<R> {
    /// Wraps a reader of the file `name`; a byte order mark is dropped.
    pub(crate) fn new(inner: R, encoding: &'static Encoding, name: &str) -> Self {
        Utf8Reader {
            inner,
            decoder: encoding.new_decoder_with_bom_removal(),
            raw: vec![0; BLOCK_LEN_BYTES],
            raw_start: 0,
            raw_end: 0,
            text: String::with_capacity(BLOCK_LEN_BYTES * 3),
            text_start: 0,
            at_end: false,
            name: name.to_string(),
        }
    }

    /// Decodes the next block into `text`.
    fn decode(&mut self) -> io::Result<()> {
        if self.raw_start == self.raw_end {
            self.raw_end = self.inner.read(&mut self.raw)?;
            self.raw_start = 0;
            self.at_end = self.raw_end == 0;
        }
        self.text.clear();
        self.text_start = 0;
        let input = &self.raw[self.raw_start..self.raw_end];
        let (result, read) =
            self.decoder.decode_to_string_without_replacement(input, &mut self.text, self.at_end);
        self.raw_start += read;
        match result {
            DecoderResult::Malformed(..) => Err(self.malformed()),
            DecoderResult::InputEmpty | DecoderResult::OutputFull => Ok(()),
        }
    }

    fn malformed(&self) -> io::Error {
        let encoding = self.decoder.encoding().name();
        Error::data(format!("invalid byte sequence for encoding {encoding}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&self.name))
            .read_hint(encoding_hint("read_csv", &self.name))
            .into()
    }
}

impl<R: Read> Read for Utf8Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.text_start == self.text.len() && !self.at_end {
            self.decode()?;
        }
        let rest = &self.text.as_bytes()[self.text_start..];
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        self.text_start += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latin_1_and_utf_16_become_utf_8() {
        let latin: &[u8] = b"caf\xe9,na\xefve,\xfcber,Stra\xdfe und Gr\xf6\xdfe\n";
        let detected = detect(latin, false);
        assert!(detected.guessed);
        let mut text = String::new();
        let mut reader = Utf8Reader::new(latin, detected.encoding, "f");
        reader.read_to_string(&mut text).expect("decodes");
        assert!(text.starts_with("café,naïve,über"), "{text}");
        assert_eq!(detect(b"\xff\xfea\0,\0", false).encoding, encoding_rs::UTF_16LE);
        assert_eq!(detect(b"i\0d\0,\0n\0\n\0", false).encoding, encoding_rs::UTF_16LE);
        assert_eq!(detect(b"\0i\0d\0,\0n\0\n", false).encoding, encoding_rs::UTF_16BE);
        assert_eq!(detect("é".as_bytes(), false).encoding, UTF_8);
        assert_eq!(detect(&"é".as_bytes()[..1], true).encoding, UTF_8);
        assert_eq!(detect(b"gar\x8don,p\x8fre\n", false).encoding, encoding_rs::MACINTOSH);
        let units = detect(b"len,unit\n5,\xb5m\n7,\xb5m\n", false);
        assert_eq!(units.encoding, encoding_rs::WINDOWS_1252);
        let mostly = ["Müller, größe\n".as_bytes(), b"M\xfcller\n"].concat();
        assert_eq!(detect(&mostly, false).encoding, UTF_8, "one byte is wrong, not the others");
    }

    #[test]
    fn a_header_above_many_numbers_decides_the_encoding() {
        use encoding_rs::{GBK, SHIFT_JIS, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252, WINDOWS_1253};
        for (encoding, header) in [
            (WINDOWS_1251, "Дата,Сумма"),
            (WINDOWS_1253, "Ημερομηνία,Ποσό"),
            (WINDOWS_1250, "Wartość,Ilość"),
            (SHIFT_JIS, "日付,売上"),
            (GBK, "日期,金额"),
            (WINDOWS_1252, "Tromsø,Price (£)"),
            (WINDOWS_1252, "Größe,m³"),
            (WINDOWS_1252, "Conceição,Informações"),
        ] {
            let text = format!("{header}\n{}", "1234,5678\n".repeat(1000));
            let (bytes, ..) = encoding.encode(&text);
            assert_eq!(detect(&bytes, false).encoding, encoding, "{header}");
        }
    }
}
