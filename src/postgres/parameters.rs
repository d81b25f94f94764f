//! Connection parameters. Those of the connection string come first, then those of a secret, then
//! libpq's environment variables and its password file.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use swath_common::error::{Error, ErrorCode, Result};
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, TargetSessionAttrs};

use super::tls::TlsMode;

/// Each parameter with its environment variable, without the prefix `PG` and in lower case.
pub const VARIABLES: [(&str, &str); 17] = [
    ("application_name", "appname"),
    ("channel_binding", "channelbinding"),
    ("connect_timeout", "connect_timeout"),
    ("dbname", "database"),
    ("host", "host"),
    ("hostaddr", "hostaddr"),
    ("options", "options"),
    ("passfile", "passfile"),
    ("password", "password"),
    ("port", "port"),
    ("service", "service"),
    ("sslcert", "sslcert"),
    ("sslkey", "sslkey"),
    ("sslmode", "sslmode"),
    ("sslrootcert", "sslrootcert"),
    ("target_session_attrs", "targetsessionattrs"),
    ("user", "user"),
];
/// They do not change what is read, or from whom.
const IGNORED: [&str; 8] = [
    "client_encoding",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "sslcompression",
    "tcp_user_timeout",
];
/// With these, a statement could read a file or reach another address than the host that it names.
const UNCONFINED: [&str; 5] = ["hostaddr", "passfile", "sslcert", "sslkey", "sslrootcert"];
const SOCKET_DIRECTORIES: [&str; 2] = ["/var/run/postgresql", "/tmp"];
const PORT_DEFAULT: u16 = 5432;
/// Limit (Reading): Wait for a connection to PostgreSQL, unless `connect_timeout` is set
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A silent server is given up after this time and three unanswered probes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

type Parameters = BTreeMap<String, String>;

/// What applies where a connection string is silent.
#[derive(Default)]
pub struct Defaults {
    /// The parameters of a secret.
    pub secret: Parameters,
    /// The parameters from [`VARIABLES`].
    pub environment: Parameters,
    /// The directory with `.pgpass` and `.postgresql`.
    pub home: Option<PathBuf>,
    /// Whether the string and the secret must not name files or a second address.
    pub is_confined: bool,
}

/// A database on a server, with the means to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct Server {
    parameters: Parameters,
    hosts: Vec<(String, u16)>,
    pub(crate) tls_mode: TlsMode,
}

/// As in `postgresql://host:5432/database`.
impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = Vec::from_iter(self.hosts.iter().map(address)).join(",");
        write!(f, "postgresql://{hosts}/{}", encode(self.database()))
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn encode(part: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(part, RESERVED).to_string()
}

fn address((host, port): &(String, u16)) -> String {
    match host.parse::<std::net::Ipv6Addr>() {
        Ok(_) => format!("[{host}]:{port}"),
        Err(_) => format!("{}:{port}", encode(host)),
    }
}

impl Server {
    /// Parses a connection string, which is a URL or a list of `name=value`.
    ///
    /// # Errors
    /// When it is malformed, or has a parameter that is unknown or not allowed.
    pub fn new(text: &str, defaults: Defaults) -> Result<Self> {
        let mut given = parse(text)?;
        given.retain(|name, value| !value.is_empty() && !IGNORED.contains(&name.as_str()));
        let mut parameters = defaults.secret;
        // The password of a secret goes only to the host that it was given for.
        if given.get("host").zip(parameters.get("host")).is_some_and(|(one, other)| one != other) {
            parameters.clear();
        }
        parameters.extend(given);
        check_names(&parameters, defaults.is_confined)?;
        for (name, value) in defaults.environment {
            parameters.entry(name).or_insert(value);
        }
        if parameters.contains_key("service") {
            return Err(Error::unsupported("a PostgreSQL service file")
                .hint("unset PGSERVICE, and give the host, the database and the user"));
        }
        if !parameters.contains_key("user")
            && let Ok(user) = whoami::username()
        {
            parameters.insert("user".into(), user);
        }
        let hosts = list_hosts(&parameters)?;
        if let Some(home) = &defaults.home {
            add_default_files(&mut parameters, home);
        }
        let tls_mode = TlsMode::parse(&parameters)?;
        let mut server = Server { parameters, hosts, tls_mode };
        if !server.parameters.contains_key("password")
            && let Some(password) = server.find_password()
        {
            server.parameters.insert("password".into(), password);
        }
        server.config()?;
        Ok(server)
    }

    /// The name of the database, which is by default that of the user.
    pub fn database(&self) -> &str {
        self.get("dbname").or(self.get("user")).unwrap_or_default()
    }

    /// For each host that may be tried, a URL with its port and the database.
    pub fn urls(&self) -> impl Iterator<Item = String> {
        let database = encode(self.database());
        self.hosts.iter().map(move |host| format!("postgresql://{}/{database}", address(host)))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    pub(crate) fn has_only_sockets(&self) -> bool {
        self.hosts.iter().all(|(host, _)| host.starts_with('/'))
    }

    /// The time within which one of the hosts must have accepted the login.
    pub(crate) fn login_timeout(&self, config: &Config) -> Duration {
        let each = config.get_connect_timeout().copied().unwrap_or(CONNECT_TIMEOUT);
        each.saturating_mul(self.hosts.len() as u32)
    }

    pub(crate) fn config(&self) -> Result<Config> {
        let mut config = Config::new();
        config.application_name("swath").connect_timeout(CONNECT_TIMEOUT);
        config.keepalives_idle(KEEPALIVE_IDLE).keepalives_interval(KEEPALIVE_INTERVAL);
        config.keepalives_retries(3);
        for (host, port) in &self.hosts {
            config.host(host).port(*port);
        }
        for (name, value) in &self.parameters {
            let wrong = || invalid(format!("invalid value of the connection parameter `{name}`"));
            match (name.as_str(), value.as_str()) {
                ("application_name", _) => config.application_name(value),
                ("dbname", _) => config.dbname(value),
                ("options", _) => config.options(value),
                ("password", _) => config.password(value),
                ("user", _) => config.user(value),
                ("connect_timeout", _) => match value.parse().map_err(|_| wrong())? {
                    0 => continue,
                    seconds => config.connect_timeout(Duration::from_secs(u32::into(seconds))),
                },
                ("hostaddr", _) => {
                    for address in value.split(',') {
                        config.hostaddr(address.parse().map_err(|_| wrong())?);
                    }
                    continue;
                }
                ("channel_binding", "disable") => config.channel_binding(ChannelBinding::Disable),
                ("channel_binding", "require") => config.channel_binding(ChannelBinding::Require),
                ("target_session_attrs", "read-write" | "primary") => {
                    config.target_session_attrs(TargetSessionAttrs::ReadWrite)
                }
                ("target_session_attrs", "read-only" | "standby") => {
                    config.target_session_attrs(TargetSessionAttrs::ReadOnly)
                }
                ("channel_binding", "prefer") => continue,
                ("target_session_attrs", "any" | "prefer-standby") => continue,
                ("channel_binding" | "target_session_attrs", _) => return Err(wrong()),
                _ => continue,
            };
        }
        Ok(config)
    }

    /// Looks in the password file, whose lines are `host:port:database:user:password`.
    fn find_password(&self) -> Option<String> {
        let text = std::fs::read_to_string(self.get("passfile")?).ok()?;
        let (host, port) = self.hosts.first()?;
        let host = if host.starts_with('/') { "localhost" } else { host };
        let wanted = [host, &port.to_string(), self.database(), self.get("user").unwrap_or("")];
        text.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
            let fields = split_fields(line);
            let matches = fields.iter().zip(wanted).all(|(it, wanted)| it == "*" || it == wanted);
            if matches { fields.into_iter().nth(wanted.len()) } else { None }
        })
    }
}

fn split_fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => field.extend(characters.next()),
            ':' => fields.push(std::mem::take(&mut field)),
            _ => field.push(character),
        }
    }
    fields.push(field);
    fields
}

fn invalid(message: impl Into<String>) -> Error {
    Error::sql(message).with_code(ErrorCode::InvalidParameterValue)
}

/// An unknown name is not shown, because it may be a part of a password that lacks its quotes.
fn check_names(parameters: &Parameters, is_confined: bool) -> Result<()> {
    let known = || VARIABLES.iter().map(|(name, _)| *name);
    for (name, value) in parameters {
        if !known().any(|known| known == name) {
            let names = Vec::from_iter(known().filter(|name| *name != "service")).join(", ");
            return Err(invalid("the connection string has an unknown parameter")
                .hint(format!("valid parameters: {names}")));
        }
        let is_file = (name.as_str(), value.as_str()) != ("sslrootcert", "system");
        if is_confined && UNCONFINED.contains(&name.as_str()) && is_file {
            return Err(Error::sql(format!("permission denied to set the parameter `{name}`"))
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("in a sandbox or a server, only the environment can set it"));
        }
    }
    Ok(())
}

fn add_default_files(parameters: &mut Parameters, home: &Path) {
    for (name, file) in [
        ("passfile", ".pgpass"),
        ("sslcert", ".postgresql/postgresql.crt"),
        ("sslkey", ".postgresql/postgresql.key"),
        ("sslrootcert", ".postgresql/root.crt"),
    ] {
        let path = home.join(file);
        if path.exists() {
            parameters.entry(name.into()).or_insert_with(|| path.display().to_string());
        }
    }
}

fn list_hosts(parameters: &Parameters) -> Result<Vec<(String, u16)>> {
    let list = |name: &str| Vec::from_iter(parameters.get(name).map_or("", |it| it).split(','));
    let hosts = list(if parameters.contains_key("host") { "host" } else { "hostaddr" });
    let ports = list("port");
    if ports.len() != 1 && ports.len() != hosts.len() {
        return Err(invalid("the connection string must have one port, or one for each host"));
    }
    let pairs = hosts.into_iter().zip(ports.into_iter().cycle()).map(|(host, port)| {
        let port = if port.is_empty() { Ok(PORT_DEFAULT) } else { port.parse() };
        let port = port.map_err(|_| invalid("the port must be a number up to 65535"))?;
        let has_socket = |path: &&str| Path::new(&format!("{path}/.s.PGSQL.{port}")).exists();
        let local = || SOCKET_DIRECTORIES.into_iter().find(has_socket).unwrap_or("localhost");
        Ok((if host.is_empty() { local() } else { host }.to_string(), port))
    });
    pairs.collect()
}

fn parse(text: &str) -> Result<Parameters> {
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
        pairs.push(pair.split_once('=')?);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> Parameters {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn both_forms_of_a_connection_string_are_read() {
        for (text, shown, password) in [
            ("postgresql://app:p%40s@db:6432/shop?sslmode=require", "db:6432/shop", Some("p@s")),
            ("postgres://app@[::1]/shop", "[::1]:5432/shop", None),
            ("postgresql://a:1,b/shop", "a:1,b:5432/shop", None),
            ("postgresql:///shop?host=%2Frun&password=x", "%2Frun:5432/shop", Some("x")),
            (r"host = db user=app password='a \'b' keepalives=1", "db:5432/app", Some("a 'b")),
        ] {
            let server = Server::new(text, Defaults::default()).expect(text);
            assert_eq!(format!("{server:?}"), format!("postgresql://{shown}"));
            assert_eq!(server.get("password"), password, "{text}");
        }
    }

    #[test]
    fn an_error_has_no_part_of_a_password() {
        for text in [
            "postgresql://app:HUSH/HUSH@db/shop",
            "postgresql://app:HUSH?HUSH@db/shop",
            "password=a HUSH=1",
            "password='HUSH",
            "password=a HUSH",
            "port=HUSH",
            "sslmode=HUSH",
        ] {
            let error = Server::new(text, Defaults::default()).expect_err(text);
            assert!(!error.to_string().contains("HUSH"), "{error}");
        }
    }

    #[test]
    fn the_string_precedes_a_secret_and_that_the_environment() {
        let defaults = || Defaults {
            secret: parameters(&[("host", "db"), ("password", "secret"), ("dbname", "one")]),
            environment: parameters(&[("dbname", "other"), ("port", "7")]),
            ..Defaults::default()
        };
        for (text, shown, password) in [
            ("", "db:7/one", Some("secret")),
            ("dbname=two host=db", "db:7/two", Some("secret")),
            ("host=elsewhere", "elsewhere:7/other", None),
        ] {
            let server = Server::new(text, defaults()).expect(text);
            assert_eq!(server.to_string(), format!("postgresql://{shown}"));
            assert_eq!(server.get("password"), password, "{text}");
        }
    }
}
