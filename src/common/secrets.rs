//! Hides the secrets of ATTACH wherever the text of a statement is shown or stored.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

static ATTACH: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?i)\battach(?:[\s'"$]|/\*|--)"#).expect("a valid pattern"));
/// An option and its value, which may be misquoted: such a statement is shown with its error.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let name = r#"(?:[(,]|\*/)(?:\s|--.*\n)*"?(?:token|client_secret)\b"?"#;
    let gap = r"(?:[\s=>:]|--.*\n|/\*(?:[^*/]|\*+[^*/]|/+[^*/])*\*+/)*";
    // A pattern cannot find the end of a nested comment, so all text after its start is masked.
    let value = r#"e?'(?:[^']|'')*'?|"[^"]*"?|\$\w*\$(?s:.*?)(?:\$\w*\$|\z)|/\*(?s:.*)|[^\s,);]+"#;
    Regex::new(&format!("(?i)({name}{gap})({value})")).expect("a valid pattern")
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
            ("ATTACH 'w' (token /* c */ 'a', x 1)", "ATTACH 'w' (token /* c */ '*', x 1)"),
            ("ATTACH 'w' (token --c\n= /**d**/ 'a')", "ATTACH 'w' (token --c\n= /**d**/ '*')"),
            ("ATTACH 'w' (/* 2*3 */ token 'a')", "ATTACH 'w' (/* 2*3 */ token '*')"),
            ("ATTACH 'w' (token /*/*c*/d*/ 'a')", "ATTACH 'w' (token ***********'*'*"),
            ("ATTACH 'w' (x /* token */ 'a')", "ATTACH 'w' (x /* token */ 'a')"),
            ("SELECT attach, token 'b'", "SELECT attach, token 'b'"),
            ("SELECT a, token 'b' FROM attached", "SELECT a, token 'b' FROM attached"),
        ] {
            assert_eq!(mask_secrets(sql), expected);
        }
    }
}
