//! Fuzz target: the tokenizer accepts the same records as `serde_json`, and finds the same values.
//!
//! It differs on purpose in accepting `NaN` and `Infinity`, and in limiting the depth.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::tokenizer::{Kind, Problem, RawText, Tape, Value};
use super::unescape::Unescaper;

/// Parses a sequence of values with one tape, which predicts keys from the values before.
pub fn check_json(input: &[u8]) {
    let (mut tape, mut rest) = (Tape::default(), input);
    loop {
        rest = rest.trim_ascii_start();
        let Some(first) = rest.first() else { return };
        let parsed = tape.parse(rest);
        assert_eq!(parsed, Tape::default().parse(rest), "predictions change the result");
        // The parsers differ in where a number or word ends if nothing encloses it.
        let is_enclosed = b"{[\"".contains(first);
        let len = match parsed {
            Ok(len) if is_enclosed => {
                check_record(tape.root(rest), &rest[..len]);
                // A reader fetches more input only after this error.
                for end in [len / 3, len / 2, len - 1] {
                    let problem = tape.parse(&rest[..end]).map_err(|error| error.problem);
                    assert_eq!(problem, Err(Problem::Incomplete), "after {end} bytes");
                }
                len
            }
            Ok(len) => len,
            Err(error) => {
                assert!(error.at <= rest.len());
                let is_comparable = is_enclosed && error.problem != Problem::TooDeep;
                assert!(!is_comparable || reference_len(rest).is_none(), "{error:?}");
                memchr::memchr(b'\n', rest).unwrap_or(rest.len())
            }
        };
        rest = &rest[len..];
    }
}

/// The length of the value at the start of `text`, if `serde_json` finds it valid.
fn reference_len(text: &[u8]) -> Option<usize> {
    let mut parser = serde_json::Deserializer::from_slice(text);
    <&RawValue>::deserialize(&mut parser).ok().map(|value| value.get().len())
}

fn check_record(root: Value<'_>, text: &[u8]) {
    let (mut standard, mut printed) = (text.to_vec(), Vec::new());
    print_value(root, &mut standard, &mut printed);
    assert_eq!(root.json(), text);
    assert_eq!(reference_len(&standard), Some(text.len()));
    assert_eq!(printed, without_whitespace(text));
}

/// Prints a value from the tape and checks its parts. In `standard`, a copy of the record, it
/// replaces the numbers that are not finite.
fn print_value(value: Value<'_>, standard: &mut [u8], printed: &mut Vec<u8>) {
    let (json, start) = (value.json(), printed.len());
    let kind = match json {
        [b'{', ..] => Kind::Object,
        [b'[', ..] => Kind::Array,
        [b'"', ..] => Kind::String,
        b"null" => Kind::Null,
        b"true" | b"false" => Kind::Boolean,
        _ => Kind::Number,
    };
    assert_eq!(value.kind(), kind);
    match kind {
        Kind::Object | Kind::Array => {
            printed.push(json[0]);
            for (idx, child) in value.children().enumerate() {
                printed.extend((idx > 0).then_some(b','));
                if kind == Kind::Object {
                    print_string(child.key(), printed);
                    printed.push(b':');
                }
                print_value(child, standard, printed);
            }
            printed.push(if kind == Kind::Object { b'}' } else { b']' });
            assert_eq!(json.last(), printed.last());
            assert!(json.len() >= printed.len() - start);
        }
        Kind::String => print_string(value.text(), printed),
        _ => {
            let word = json.strip_prefix(b"-").unwrap_or(json);
            if matches!(word, b"NaN" | b"nan" | b"Infinity" | b"infinity" | b"Inf" | b"inf") {
                standard[value.offset()..][..json.len()].fill(b'1');
            }
            printed.extend_from_slice(json);
        }
    }
}

fn print_string(text: RawText<'_>, printed: &mut Vec<u8>) {
    let quoted = [&b"\""[..], text.bytes, &b"\""[..]].concat();
    let mut unescaper = Unescaper::default();
    let found = String::from_utf8(unescaper.decode(text).to_vec()).expect("valid UTF-8");
    // `serde_json` rejects the unpaired surrogates that we replace.
    let found = (!unescaper.has_replaced).then_some(found);
    assert_eq!(found, serde_json::from_slice::<String>(&quoted).ok());
    printed.extend(quoted);
}

/// Valid JSON without the whitespace between its tokens.
fn without_whitespace(json: &[u8]) -> Vec<u8> {
    let (mut kept, mut is_in_string, mut is_escaped) = (Vec::new(), false, false);
    for &byte in json {
        is_in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        if is_in_string || !byte.is_ascii_whitespace() {
            kept.push(byte);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use swath_testing::mutations::check_mutations;

    use super::*;

    #[test]
    fn damaged_records_are_parsed_as_serde_json_parses_them() {
        let records = [
            r#"{"id":12,"price":0.5,"ok":true,"no":false,"tags":["a","b"],"none":null}"#,
            r#"{ "a key that is longer than 32 bytes" : { "" : [ ] , "b" : { } } }"#,
            r#"[0,-0,1e5,-1.25E-7,12345678901234567890.123456789012345678,1234567890123.45]"#,
            r#"[NaN,nan,-Infinity,inf,null,true,false,[[[[1]]]]]"#,
            r#"{"é€😀":"\"\\\/\b\f\n\r\t","\u00e9":"\ud83d\ude00 \ud83d \ude00\ud83d\u0041"}"#,
            r#""a string of plain ASCII that fills several blocks" 17 null"#,
        ];
        let inputs = records.map(|record| format!("{record}\n").repeat(3));
        check_mutations(check_json, &inputs, 15);
    }
}
