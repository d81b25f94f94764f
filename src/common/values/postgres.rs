//! PostgreSQL's notations for arrays and for `bytea` values.

/// Other whitespace, such as a no-break space, is part of an item.
const SPACES: [char; 6] = [' ', '\t', '\n', '\r', '\x0b', '\x0c'];

/// The most dimensions of an array, as in PostgreSQL.
pub const DIMENSIONS_MAX: usize = 6;

/// The number of dimensions of an array, or 0 for a string that does not start like one.
pub fn array_dimensions(text: &str) -> usize {
    text.chars().filter(|c| !SPACES.contains(c)).take_while(|c| *c == '{').count()
}

/// The items of an array such as `{1,NULL,"a b"}`, or `None` if it is invalid. If it has several
/// dimensions, they are arrays with one dimension less.
pub fn split_array(text: &str) -> Option<Vec<Option<String>>> {
    let dimensions = Some(array_dimensions(text)).filter(|count| *count <= DIMENSIONS_MAX)?;
    let body = text.trim_matches(SPACES).strip_prefix('{')?.strip_suffix('}')?;
    let mut items = Vec::new();
    if body.trim_matches(SPACES).is_empty() {
        return Some(items);
    }
    let (mut start, mut depth, mut is_quoted) = (0, 0_usize, false);
    let mut bytes = body.bytes().chain(*b",").enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'{' => depth += 1,
            b'}' => depth = depth.checked_sub(1)?,
            b',' if depth == 0 => {
                let item = body[start..at].trim_start_matches(SPACES);
                items.push(match array_dimensions(item) {
                    inner if inner + 1 != dimensions => return None,
                    0 if item.trim_end_matches(SPACES).eq_ignore_ascii_case("null") => None,
                    0 => Some(unquote(item)?),
                    _ => Some(item.to_string()),
                });
                start = at + 1;
            }
            _ => {}
        }
    }
    (start > body.len()).then_some(items)
}

fn unquote(item: &str) -> Option<String> {
    let quoted =
        item.trim_end_matches(SPACES).strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let (mut value, mut len, mut characters) = (String::new(), 0, quoted.unwrap_or(item).chars());
    while let Some(character) = characters.next() {
        value.push(match character {
            '\\' => characters.next()?,
            '"' => return None,
            '{' | '}' if quoted.is_none() => return None,
            other => other,
        });
        if quoted.is_some() || !SPACES.contains(&character) {
            len = value.len();
        }
    }
    value.truncate(len);
    (quoted.is_some() || len > 0).then_some(value)
}

/// The bytes of the hex format `\x00ff` or the escape format `a\000\\`, or `None` if the string is
/// invalid. The escapes of a BLOB, as in `\x00\xff`, are valid in neither, and are accepted too.
pub fn parse_bytea(text: &str) -> Option<Vec<u8>> {
    let byte = |digits: &[u8], radix: u32| {
        let add = |sum: u32, digit: &u8| Some(sum * radix + char::from(*digit).to_digit(radix)?);
        u8::try_from(digits.iter().try_fold(0, add)?).ok()
    };
    if let Some(digits) = text.strip_prefix("\\x").filter(|rest| !rest.contains('\\')) {
        let pairs = digits.split_ascii_whitespace().flat_map(|run| run.as_bytes().chunks(2));
        return pairs.map(|pair| byte(pair.get(..2)?, 16)).collect();
    }
    let (mut bytes, mut rest) = (Vec::new(), text.as_bytes());
    loop {
        let (value, len) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', b'x', ..] => (byte(rest.get(2..4)?, 16)?, 4),
            [b'\\', ..] => (byte(rest.get(1..4)?, 8)?, 4),
            [other, ..] => (*other, 1),
        };
        bytes.push(value);
        rest = &rest[len..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_are_split_into_items() {
        let check = |text: &str, expected: &[Option<&str>]| {
            let items = split_array(text).expect("an array");
            assert_eq!(items.iter().map(Option::as_deref).collect::<Vec<_>>(), expected, "{text}");
        };
        check("{ }", &[]);
        check(r#"{ a b , NULL,"x\"},",""}"#, &[Some("a b"), None, Some("x\"},"), Some("")]);
        check("{\ta\u{a0},\\NULL,\"b \" ,c\\ }", &["a\u{a0}", "NULL", "b ", "c "].map(Some));
        check(r#"{{1,"}"}, {}}"#, &[Some(r#"{1,"}"}"#), Some("{}")]);
        for invalid in ["{{1},2}", "{1,{2}}", "{\"a}", "1,2", "{1,}", "{a\\}", "{\"a\":1}"] {
            assert_eq!(split_array(invalid), None, "{invalid}");
        }
    }
}
