//! Hides the secrets of ATTACH, CREATE SECRET, SET and URLs wherever a statement or a part of it is
//! shown or logged.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

/// The start of what has secret options.
static START: LazyLock<Regex> = LazyLock::new(|| {
    let statement = r#"\battach(?:[\s'"$]|/\*|--)|\b(?:create|replace|temp\w*|persistent)\b(?:\s|--.*\n|/\*(?s:.*?)\*/)*secret\b"#;
    Regex::new(&format!("(?i){statement}|{SETTING}")).expect("a valid pattern")
});
const SETTING: &str = r"\bs3_(?:access_key_id|secret_access_key|session_token)\b";
/// An option and its value, which may be misquoted: such a statement is shown with its error.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let options = "token|client_secret|key_id|secret|session_token|connection_string";
    let option = format!(r#"(?:[(,]|\*/)(?:\s|--.*\n)*"?(?:{options})\b"?"#);
    let name = format!(r#"(?:{option}|{SETTING}"?(?:\s+to\b)?)"#);
    let gap = r"(?:[\s=>:]|--.*\n|/\*(?:[^*/]|\*+[^*/]|/+[^*/])*\*+/)*";
    // A pattern cannot find the end of a nested comment, so all text after its start is masked.
    let value = r#"e?'(?:[^']|'')*'?|"[^"]*"?|\$\w*\$(?s:.*?)(?:\$\w*\$|\z)|/\*(?s:.*)|[^\s,);]+"#;
    Regex::new(&format!("(?i)({name}{gap})({value})")).expect("a valid pattern")
});

/// The password of a URL, or a query parameter whose name suggests a credential. The parameter may
/// be in another string than its URL, as in `base || '?sig=...'`.
static URL_SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let password = r#"://[^\s/:@'"]*:([^\s/?'"]+)@"#;
    let suffix = "sig|signature|credential|token|key|keyid|accessid|secret|password|auth|jwt|hmac";
    let parameter = format!(r#"[?&][A-Za-z0-9_.-]*(?i-u:{suffix})=([^\s&'"`\\]+)"#);
    Regex::new(&format!("{password}|{parameter}")).expect("a valid pattern")
});

/// Replaces all secrets by asterisks, preserving lines and columns.
pub fn mask_secrets(sql: &str) -> Cow<'_, str> {
    let masked = mask_option_secrets(sql);
    if masked.contains("://") { mask_url_secrets(masked.into_owned()).into() } else { masked }
}

/// Masks the signatures, tokens and passwords of URLs.
pub fn mask_url_secrets(text: String) -> String {
    if !text.contains("://") || !text.contains(['?', '@']) {
        return text;
    }
    let (mut masked, mut end) = (String::new(), 0);
    for secret in URL_SECRET.captures_iter(&text).filter_map(|it| it.get(1).or(it.get(2))) {
        masked.push_str(&text[end..secret.start()]);
        masked.extend(secret.as_str().chars().map(|_| '*'));
        end = secret.end();
    }
    masked + &text[end..]
}

/// Masks the values of the options and settings that hold credentials.
pub fn mask_option_secrets(sql: &str) -> Cow<'_, str> {
    let Some((before, rest)) = START.find(sql).map(|found| sql.split_at(found.start())) else {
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
    fn only_the_credentials_of_a_url_are_masked() {
        for template in [
            "FROM 'https://h/a?X-Amz-Credential=#&X-Amz-Expires=9&X-Amz-Security-Token=#' t",
            "FROM read_csv(['https://h/a b?X-Goog-Signature=#', 'az://c/a?sv=1&sig=#'])",
            "FROM http://h/a?AWSAccessKeyId=#&Signature=# WHERE key=1",
            "table `https://me:#@h:80/a?api_key=#` does not exist",
            "SELECT 'https://h/a' || '?token=#",
            "FROM 'https://h:80/a@b?format=csv&design=1', 'abfss://c@account/y=202?/key=1'",
            "SELECT a&key=1, ?",
        ] {
            assert_eq!(
                mask_secrets(&template.replace('#', "é%2B=")),
                template.replace('#', "*****")
            );
        }
    }

    #[test]
    fn only_the_secrets_among_options_are_masked() {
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
            (
                "CREATE SECRET s (KEY_ID 'a', SECRET 'b', X 'c')",
                "CREATE SECRET s (KEY_ID '*', SECRET '*', X 'c')",
            ),
            (
                "create temp secret(connection_string'a;b')",
                "create temp secret(connection_string'***')",
            ),
            (
                "SET s3_region='a'; SET s3_session_token TO 'b'",
                "SET s3_region='a'; SET s3_session_token TO '*'",
            ),
            (".set s3_secret_access_key a/b+c", ".set s3_secret_access_key *****"),
            ("SELECT a, secret 'b' FROM t", "SELECT a, secret 'b' FROM t"),
            ("SELECT attach, token 'b'", "SELECT attach, token 'b'"),
            ("SELECT a, token 'b' FROM attached", "SELECT a, token 'b' FROM attached"),
        ] {
            assert_eq!(mask_secrets(sql), expected);
        }
    }
}
