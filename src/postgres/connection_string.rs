//! The two forms of libpq's connection strings: a URL, and a list of `name=value`.

use percent_encoding::percent_decode_str;
use swath_common::error::Result;

use super::parameters::{Parameters, invalid};

pub(crate) fn parse(text: &str) -> Result<Parameters> {
    let url = ["postgresql://", "postgres://"].iter().find_map(|it| text.strip_prefix(it));
    url.map_or_else(|| parse_pairs(text), parse_url).ok_or_else(|| {
        invalid("invalid connection string")
            .hint("use 'postgresql://user@host:5432/database' or 'host=... dbname=... user=...'")
            .hint("in a URL, write @ / ? and % of a password as %40 %2F %3F and %25")
    })
}

/// `[user[:password]@][host[:port],...][/database][?name=value&...]`
fn parse_url(url: &str) -> Option<Parameters> {
    let (rest, query) = url.split_once('?').unwrap_or((url, ""));
    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    // Otherwise the start of a password would be taken for a port or a database, and be shown.
    if database.contains('@') || !authority.contains('@') && query.split('=').next()?.contains('@')
    {
        return None;
    }
    let (login, addresses) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let addresses = addresses.split(',').map(|address| match address.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host.trim_matches(['[', ']']), port),
        _ => (address.trim_matches(['[', ']']), ""),
    });
    let (hosts, ports): (Vec<_>, Vec<_>) = addresses.unzip();
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let mut pairs = vec![("user", user), ("password", password), ("dbname", database)];
    pairs.extend([("host", hosts.as_str()), ("port", ports.as_str())]);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        // JDBC's spelling.
        pairs.push(if pair == "ssl=true" { ("sslmode", "require") } else { pair.split_once('=')? });
    }
    let decode = |text: &str| Some(percent_decode_str(text).decode_utf8().ok()?.into_owned());
    pairs.into_iter().map(|(name, value)| Some((decode(name)?, decode(value)?))).collect()
}

/// `name = value name = 'a value'`, where a backslash escapes the next character.
fn parse_pairs(text: &str) -> Option<Parameters> {
    let mut parameters = Parameters::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=')?;
        let after = after.trim_start();
        let is_quoted = after.starts_with('\'');
        let mut characters = after[usize::from(is_quoted)..].chars();
        let mut value = String::new();
        loop {
            match characters.next() {
                Some('\\') => value.extend(characters.next()),
                Some('\'') if is_quoted => break,
                Some(character) if is_quoted || !character.is_whitespace() => value.push(character),
                None if is_quoted => return None,
                _ => break,
            }
        }
        parameters.insert(name.trim_end().to_string(), value);
        rest = characters.as_str().trim_start();
    }
    Some(parameters)
}
