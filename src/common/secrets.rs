//! Hides the secrets of ATTACH wherever the text of a statement is shown or stored.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

static ATTACH: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?i)\battach(?:[\s'"$]|/\*|--)"#).expect("a valid pattern"));
/// An option and its value, which may be misquoted: such a statement is shown with its error.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?i)([(,](?:\s|--.*\n|/\*[^*]*\*/)*"?(?:token|client_secret)\b"?[\s=>:]*)(e?'(?:[^']|'')*'?|"[^"]*"?|\$\w*\$(?s:.*?)(?:\$\w*\$|\z)|[^\s,);]+)"#;
    Regex::new(pattern).expect("a valid pattern")
});

/// Replaces the values of TOKEN and CLIENT_SECRET by asterisks, preserving lines and columns.
pub fn mask_secrets(sql: &str) -> Cow<'_, str> {
    let Some((before, rest)) = ATTACH.find(sql).map(|found| sql.split_at(found.start())) else {
        return sql.into();
    };
    let masked = SECRET.replace_all(rest, |found: &Captures<'_>| {
        let hide = |character| if matches!(character, '\'' | '\n') { character } else { '*' };
        found[1].chars().chain(found[2].chars().map(hide)).collect::<String>()
    });
    match masked {
        Cow::Borrowed(_) => sql.into(),
        Cow::Owned(masked) => format!("{before}{masked}").into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_secrets_of_attach_are_masked() {
        for (sql, expected) in [
            ("ATTACH 'w' AS a (TOKEN 'a, b', X 'c')", "ATTACH 'w' AS a (TOKEN '****', X 'c')"),
            ("attach '' (a 1,\n client_secret = abc)", "attach '' (a 1,\n client_secret = ***)"),
            ("ATTACH 'w' (token \"é\")", "ATTACH 'w' (token ***)"),
            ("ATTACH 'w' (token 'ab", "ATTACH 'w' (token '**"),
            ("attach'w' (token $$a b$$, x 1)", "attach'w' (token *******, x 1)"),
            ("SELECT attach, token 'b'", "SELECT attach, token 'b'"),
            ("SELECT a, token 'b' FROM attached", "SELECT a, token 'b' FROM attached"),
        ] {
            assert_eq!(mask_secrets(sql), expected);
        }
    }
}
