//! Hides the secrets of ATTACH, CREATE SECRET, SET and URLs wherever a statement or a part of it is
//! shown or logged, and finds those that a definition must not store.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

/// The start of what has secret options.
static START: LazyLock<Regex> = LazyLock::new(|| {
    let attach = r#"\battach(?:[\s'"$]|/\*|--)"#;
    Regex::new(&format!("(?i){attach}|{CREATE_SECRET}|{SETTING}")).expect("a valid pattern")
});
const CREATE_SECRET: &str =
    r"\b(?:create|replace|temp\w*|persistent)\b(?:\s|--.*\n|/\*(?s:.*?)\*/)*secret\b";
/// One of our credentials anywhere, or a SET of any name that suggests one.
const SETTING: &str = concat!(
    r"(?:\bs3_(?:access_key_id|secret_access_key|session_token)\b|",
    r#"(?:\A|;)(?:\s|--.*\n)*\.?set\s+(?:(?:global|session|local)\s+)?"?"#,
    r"\w*(?:(?:secret|token|passw|credential|connection_string)\w*|_key|key_id)\b)",
);
/// The options of CREATE SECRET whose values are shown. Any other may be a mistyped credential.
const PUBLIC_OPTIONS: [&str; 15] = [
    "account_name",
    "chain",
    "database",
    "endpoint",
    "host",
    "port",
    "profile",
    "provider",
    "region",
    "scope",
    "sslmode",
    "type",
    "url_style",
    "use_ssl",
    "validation",
];
/// An option and its value, which may be misquoted: such a statement is shown with its error.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let options = "token|client_secret|key_id|secret|session_token|connection_string|password";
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
    let suffix = concat!(
        "sig|signature|credential|token|key|keyid|accessid|secret|password|passwd|pwd|auth|",
        "authorization|jwt|hmac",
    );
    let parameter = format!(r#"[?&]([A-Za-z0-9_.-]*(?i-u:{suffix})_*)=([^\s&'"`\\]+)"#);
    Regex::new(&format!("{password}|{parameter}")).expect("a valid pattern")
});
/// The names among those parameters that can only be credentials, unlike `sort_key` or `key`.
static CREDENTIAL_NAME: LazyLock<Regex> = LazyLock::new(|| {
    let key = "(?:api|app|access|account|auth|private|secret|subscription)[_-]?key";
    let other = "sig|signature|credential|token|keyid|accessid|secret|password|passwd|pwd|jwt|hmac";
    let pattern = format!("(?i)(?:{key}|{other}|auth|authorization)_*$");
    Regex::new(&pattern).expect("a valid pattern")
});
/// What stands for a value in a pattern of LIKE, a format string or a regular expression.
static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(?:%s?$|\{\w*\}|[(\[]|\.[*+])").expect("a valid pattern"));
/// A generated key has at least this many characters.
const GENERATED_LEN_MIN: usize = 16;

/// A function or an ATTACH that may have a connection string of PostgreSQL.
static CONNECTS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i)\b(?:attach|postgres_scan|postgres_query)").expect("a valid pattern")
});
/// The password in such a string. Its own quotes are doubled, unless the string has dollar quotes.
static CONNECTION_PASSWORD: LazyLock<Regex> = LazyLock::new(|| {
    let quoted = r"''(?:\\''|\\.|[^'])*(?:'')?|'(?:\\.|[^'\s,)])(?:\\.|[^'])*'";
    let plain = r"(?:\\''|\\.|''|[^\s'])+";
    // A URL is malformed if its password has one of / ? or a space, and is then shown in an error.
    let url = r"postgres(?:ql)?://[^\s/:@']*:((?:''|[^'])+)@";
    Regex::new(&format!(r"(?i)password\s*=\s*({quoted}|{plain})|{url}")).expect("a valid pattern")
});

/// Masks the passwords in connection strings of PostgreSQL.
pub fn mask_connection_passwords(sql: &str) -> Cow<'_, str> {
    let Some(start) = CONNECTS.find(sql).map(|found| found.start()) else { return sql.into() };
    let mut masked = String::new();
    let mut end = 0;
    let found = CONNECTION_PASSWORD.captures_iter(&sql[start..]);
    for password in found.filter_map(|it| it.get(1).or(it.get(2))) {
        let position = start + password.start();
        // A column may have that name.
        let before = &sql[start..position];
        if before.matches('\'').count() % 2 == 1 || before.contains('$') {
            masked.push_str(&sql[end..position]);
            masked.push_str(&hide(password.as_str()));
            end = start + password.end();
        }
    }
    if end == 0 { sql.into() } else { (masked + &sql[end..]).into() }
}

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
    for secret in URL_SECRET.captures_iter(&text).filter_map(|it| it.get(1).or(it.get(3))) {
        masked.push_str(&text[end..secret.start()]);
        masked.extend(secret.as_str().chars().map(|_| '*'));
        end = secret.end();
    }
    masked + &text[end..]
}

/// Whether a text has the signature, token or password of a URL.
///
/// Masking a harmless value costs nothing, but refusing one does. So where the name of a parameter
/// leaves a doubt, or no URL is in sight, the value must also look like a generated key.
pub fn has_url_secret(text: &str) -> bool {
    let has_url = text.contains("://");
    URL_SECRET.captures_iter(text).any(|found| {
        let value = found.get(1).or(found.get(3)).map_or("", |value| value.as_str());
        let is_credential = found.get(2).is_none_or(|name| CREDENTIAL_NAME.is_match(name.as_str()));
        !PLACEHOLDER.is_match(value) && (has_url && is_credential || looks_generated(value))
    })
}

fn looks_generated(value: &str) -> bool {
    value.len() >= GENERATED_LEN_MIN
        && value.contains(|character: char| character.is_ascii_digit())
        && !value.contains(['.', '/'])
}

/// Masks the values of the options and settings that hold credentials.
pub fn mask_option_secrets(sql: &str) -> Cow<'_, str> {
    match mask_connection_passwords(sql) {
        Cow::Borrowed(sql) => mask_options(sql),
        Cow::Owned(sql) => mask_options(&sql).into_owned().into(),
    }
}

fn mask_options(sql: &str) -> Cow<'_, str> {
    let Some((before, rest)) = START.find(sql).map(|found| sql.split_at(found.start())) else {
        return sql.into();
    };
    let masked = SECRET
        .replace_all(rest, |found: &Captures<'_>| format!("{}{}", &found[1], hide(&found[2])));
    let masked = mask_other_options(&masked);
    if masked == rest { sql.into() } else { format!("{before}{masked}").into() }
}

fn hide(value: &str) -> String {
    let hide = |character| if matches!(character, '\'' | '\n') { character } else { '*' };
    value.chars().map(hide).collect()
}

/// Masks each value in a CREATE SECRET that does not follow one of the [`PUBLIC_OPTIONS`], whatever
/// is wrong with the statement.
fn mask_other_options(sql: &str) -> Cow<'_, str> {
    const LITERAL: &str = r#"e?'(?:[^']|'')*'?|"[^"]*"?|\$\w*\$(?s:.*?)(?:\$\w*\$|\z)"#;
    const COMMENT: &str = r"--.*|/\*(?s:.*?)\*/";
    static STATEMENT: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = format!("(?i)({CREATE_SECRET})((?:{LITERAL}|{COMMENT}|[^;])*)");
        Regex::new(&pattern).expect("a valid pattern")
    });
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = format!(r#"(?i)({COMMENT})|({LITERAL})|[(,]|[^\s=>:(),;'"\[\]]+"#);
        Regex::new(&pattern).expect("a valid pattern")
    });
    STATEMENT.replace_all(sql, |statement: &Captures<'_>| {
        let (mut is_in_list, mut expects_name, mut is_public) = (false, false, false);
        let options = TOKEN.replace_all(&statement[2], |found: &Captures<'_>| {
            let token = &found[0];
            let is_string = found.get(2).is_some() && !token.starts_with('"');
            let is_shown = match token {
                _ if found.get(1).is_some() => true,
                "(" | "," => {
                    (is_in_list, expects_name) = (true, true);
                    true
                }
                _ if !is_string && (expects_name || !is_in_list) => {
                    let name = token.trim_matches('"').to_lowercase();
                    (expects_name, is_public) = (false, PUBLIC_OPTIONS.contains(&name.as_str()));
                    true
                }
                _ => {
                    expects_name = false;
                    std::mem::take(&mut is_public)
                }
            };
            if is_shown { token.to_string() } else { hide(token) }
        });
        format!("{}{options}", &statement[1])
    })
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
    fn a_url_has_a_secret_only_if_it_has_a_credential() {
        for query in [
            "X-Amz-Expires=9&X-Amz-Signature=a1",
            "AWSAccessKeyId=a&Signature=%2Ba&Expires=9",
            "X-Goog-Signature=a1",
            "GoogleAccessId=a@b&Expires=9&Signature=a1",
            "sv=2024-01-01&sp=r&sig=a%3D",
            "Policy=a&Signature=a~_&Key-Pair-Id=b",
            "format=csv&access_token=a1",
            "__token__=a1",
            "apiKey=a1",
            "key=a1b2c3d4e5f6g7h8i9",
        ] {
            let sql = format!("FROM 'https://h/a.csv?{query}'");
            assert!(has_url_secret(&sql) && mask_secrets(&sql) != sql, "{sql}");
        }
        for sql in ["FROM 'https://me:pass@h/a'", "SELECT base || '?sv=1&sig=a1b2c3d4e5f6g7h8i9'"] {
            assert!(has_url_secret(sql), "{sql}");
        }
        for sql in [
            "FROM 'https://h:80/a@b?format=csv&design=1&author=me&versionId=a1b2c3d4e5f6g7h8i9'",
            "FROM 'https://h/a?sort_key=transaction_timestamp&key=reports/2024/sales.csv&monkey=1'",
            "FROM 'abfss://container@account/a'",
            "FROM read_csv('https://h/a?token=' || getvariable('token'))",
            "SELECT format('https://h/a?token={}', a), printf('https://me:%s@h/a?sig=%s', a, b)",
            "WHERE url LIKE 'https://%?token=%' OR regexp_matches(url, '&sig=([a-z0-9]+)')",
            "SELECT a&token=1",
        ] {
            assert!(!has_url_secret(sql), "{sql}");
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
                "CREATE SECRET s (KEY_ID '*', SECRET '*', X '*')",
            ),
            (
                "CREATE SECRET (TYPE s3, REGION 'r' SECRET 'b', PASWORD c); SELECT 'd'",
                "CREATE SECRET (TYPE s3, REGION 'r' ****** '*', PASWORD *); SELECT 'd'",
            ),
            ("CREATE SECRET s TYPE s3 KEY 'a;b'", "CREATE SECRET s TYPE s3 KEY '***'"),
            (
                "CREATE SECRET (TYPE s3, PROVIDER credential_chain, SCOPE = 's3://a')",
                "CREATE SECRET (TYPE s3, PROVIDER credential_chain, SCOPE = 's3://a')",
            ),
            (
                "SET azure_storage_connection_string = 'a'",
                "SET azure_storage_connection_string = '*'",
            ),
            ("SELECT 1; set global hf_token to 'a'", "SELECT 1; set global hf_token to '*'"),
            ("UPDATE t\nSET order_key = 'a'", "UPDATE t\nSET order_key = 'a'"),
            ("SET timezone = 'UTC'", "SET timezone = 'UTC'"),
            (
                "create temp secret(connection_string'a;b')",
                "create temp secret(connection_string'***')",
            ),
            (
                "SET s3_region='a'; SET s3_session_token TO 'b'",
                "SET s3_region='a'; SET s3_session_token TO '*'",
            ),
            (".set s3_secret_access_key a/b+c", ".set s3_secret_access_key *****"),
            ("ATTACH 'user=a password=b@c port=1'", "ATTACH 'user=a password=*** port=1'"),
            ("attach 'password = ''a b'' port=1'", "attach 'password = ''***'' port=1'"),
            ("ATTACH $$password='a b' port=1$$", "ATTACH $$password='***' port=1$$"),
            ("ATTACH 'postgres://a:b/c d@h/e'", "ATTACH 'postgres://a:*****@h/e'"),
            (
                "FROM postgres_scan('password=a', 's', 't') WHERE password = 'b'",
                "FROM postgres_scan('password=*', 's', 't') WHERE password = 'b'",
            ),
            ("SELECT 'password=a'", "SELECT 'password=a'"),
            ("SELECT a, secret 'b' FROM t", "SELECT a, secret 'b' FROM t"),
            ("SELECT attach, token 'b'", "SELECT attach, token 'b'"),
            ("SELECT a, token 'b' FROM attached", "SELECT a, token 'b' FROM attached"),
        ] {
            assert_eq!(mask_secrets(sql), expected);
        }
    }
}
