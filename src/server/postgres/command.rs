//! The parser of commands: the statements that the server runs itself, and queries for the engine.

use datafusion::sql::sqlparser::tokenizer::Token;
use swath_engine::IsolationLevel;

use super::copy::{self, CopyFormat, CopyIn};
use super::query::{Query, Script};
use super::settings;
use super::tokens::{Tokens, check_name};
use super::transaction::{TransactionCommand, TransactionModes};
use crate::error::{ClientError, Result};

#[derive(Debug)]
pub(super) enum Command {
    Empty,
    Query(Query),
    CopyIn(Box<CopyIn>),
    CopyOut(Query, CopyFormat),
    Transaction(TransactionCommand),
    /// SET, or RESET if there is no value.
    Set {
        name: &'static str,
        value: Option<String>,
        is_local: bool,
    },
    ResetAll,
    Show(&'static str),
    DiscardAll,
    /// Of one prepared statement or all. The query removes what the engine's PREPARE has made.
    Deallocate(Option<String>, Query),
    Declare {
        name: String,
        query: Query,
        is_binary: bool,
        is_held: bool,
    },
    /// FETCH, or MOVE if the rows are skipped.
    Fetch {
        name: String,
        count: u64,
        skips_rows: bool,
    },
    /// Of one cursor or all.
    Close(Option<String>),
    /// Connection pools send it, and nothing can be listened to.
    Unlisten,
}

impl Command {
    /// Parses one statement of a script.
    pub(super) fn parse(script: &Script<'_>, sql: &str) -> Result<Self> {
        let len = sql.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(sql.len());
        let parse: fn(&mut Tokens<'_>, &Script<'_>) -> Result<Option<Command>> =
            match sql[..len].to_ascii_lowercase().as_str() {
                "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint"
                | "release" => |tokens, _| parse_transaction(tokens),
                "set" => |tokens, _| parse_set(tokens),
                "reset" | "show" | "discard" | "unlisten" => |tokens, _| parse_session(tokens),
                "declare" => parse_declare,
                "fetch" | "move" | "close" => |tokens, _| parse_cursor(tokens),
                "deallocate" => parse_deallocate,
                // The engine runs it.
                "prepare" => |tokens, _| {
                    tokens.advance();
                    check_name(&tokens.advance().to_string()).map(|()| None)
                },
                "copy" => copy::parse,
                // It would bypass the connection's `search_path`.
                "use" => |_, _| {
                    Err(ClientError::unsupported("USE").hint("use SET search_path = s, public"))
                },
                _ => return script.query(sql).map(Command::Query),
            };
        let own = Tokens::new(sql).and_then(|mut tokens| match parse(&mut tokens, script)? {
            Some(command) => tokens.expect_end().map(|()| Some(command)),
            None => Ok(None),
        });
        match own.map_err(|error| error.within(sql, script.offset_of(sql)))? {
            Some(command) => Ok(command),
            None => script.query(sql).map(Command::Query),
        }
    }

    /// The query whose parameters are those of the command.
    pub(super) fn query(&self) -> Option<&Query> {
        match self {
            Command::Query(query) | Command::CopyOut(query, _) | Command::Declare { query, .. } => {
                Some(query)
            }
            _ => None,
        }
    }
}

fn parse_transaction(tokens: &mut Tokens<'_>) -> Result<Option<Command>> {
    let verb = tokens.name()?;
    tokens.one_of(&["work", "transaction"]);
    let mut chains = || tokens.one_of(&["and chain", "and no chain"]) == Some("and chain");
    let command = match verb.as_str() {
        "commit" | "end" => TransactionCommand::Commit { chains: chains() },
        "rollback" | "abort" => match (chains(), tokens.one_of(&["to savepoint", "to"])) {
            (false, Some(_)) => TransactionCommand::RollbackTo(tokens.name()?),
            (chains, _) => TransactionCommand::Rollback { chains },
        },
        "begin" | "start" => TransactionCommand::Begin(parse_modes(tokens)),
        "savepoint" => TransactionCommand::Savepoint(tokens.name()?),
        "release" => {
            tokens.keywords("savepoint");
            TransactionCommand::Release(tokens.name()?)
        }
        _ => return Ok(None),
    };
    Ok(Some(Command::Transaction(command)))
}

fn parse_modes(tokens: &mut Tokens<'_>) -> TransactionModes {
    const LEVELS: [&str; 4] = [
        "isolation level read committed",
        "isolation level read uncommitted",
        "isolation level repeatable read",
        "isolation level serializable",
    ];
    const HARMLESS: [&str; 2] = ["deferrable", "not deferrable"];
    let mut modes = TransactionModes::default();
    loop {
        if let Some(mode) = tokens.one_of(&["read only", "read write"]) {
            modes.is_read_only = Some(mode == "read only");
        } else if let Some(level) = tokens.one_of(&LEVELS) {
            modes.level = IsolationLevel::named(level.trim_start_matches("isolation level "));
        } else if tokens.one_of(&HARMLESS).is_none() && !tokens.consume(&Token::Comma) {
            return modes;
        }
    }
}

fn parse_set(tokens: &mut Tokens<'_>) -> Result<Option<Command>> {
    tokens.advance();
    if let Some(scope) = tokens.one_of(&["transaction", "session characteristics as transaction"]) {
        let (modes, is_default) = (parse_modes(tokens), scope != "transaction");
        return Ok(Some(Command::Transaction(TransactionCommand::SetModes { modes, is_default })));
    }
    let is_local = tokens.one_of(&["session", "local"]) == Some("local");
    let has_engine_name = tokens.peek().to_string().eq_ignore_ascii_case("datafusion");
    let Some(name) = parse_setting_name(tokens) else { return Ok(None) };
    let _ = tokens.consume(&Token::Eq) || tokens.keywords("to");
    if tokens.one_of(&["default", "local"]).is_some() {
        return Ok(Some(Command::Set { name, value: None, is_local }));
    }
    let is_interval = name == settings::TIME_ZONE && tokens.keywords("interval");
    let mut value = tokens.value()?;
    if is_interval {
        // Without the unit, a number would be seconds or minutes. With HOUR, minutes would be
        // dropped.
        if value.contains(':') {
            tokens.keywords("hour to minute");
        } else if !tokens.keywords("hour") {
            return Err(tokens.expected("an interval such as '+05:30' or '2' HOUR"));
        }
    }
    // The engine's offsets count east, as intervals do.
    if is_interval || has_engine_name && value.contains(':') {
        value = format!("INTERVAL '{value}'");
    }
    let mut values = vec![value];
    while tokens.consume(&Token::Comma) {
        values.push(tokens.value()?);
    }
    Ok(Some(Command::Set { name, value: Some(values.join(", ")), is_local }))
}

/// The name of a setting of the server. Those of the engine give `None`.
fn parse_setting_name(tokens: &mut Tokens<'_>) -> Option<&'static str> {
    let phrases = ["time zone", "transaction isolation level", "session authorization", "names"];
    let mut name = match tokens.one_of(&phrases) {
        Some("time zone") => "timezone".to_string(),
        Some("transaction isolation level") => "transaction_isolation".to_string(),
        Some("session authorization") => "session_authorization".to_string(),
        Some(_) => "client_encoding".to_string(),
        None => tokens.name().ok()?,
    };
    while tokens.consume(&Token::Period) {
        name = format!("{name}.{}", tokens.name().ok()?);
    }
    settings::canonical_name(if name == "schema" { "search_path" } else { &name })
}

fn parse_session(tokens: &mut Tokens<'_>) -> Result<Option<Command>> {
    Ok(match tokens.name()?.as_str() {
        "reset" if tokens.keywords("all") => Some(Command::ResetAll),
        "reset" => parse_setting_name(tokens).map(|name| Command::Set {
            name,
            value: None,
            is_local: false,
        }),
        "show" => parse_setting_name(tokens).map(Command::Show),
        "discard" if tokens.keywords("all") => Some(Command::DiscardAll),
        "discard" => return Err(tokens.expected("ALL")),
        "unlisten" => {
            tokens.advance();
            Some(Command::Unlisten)
        }
        _ => None,
    })
}

fn parse_deallocate(tokens: &mut Tokens<'_>, script: &Script<'_>) -> Result<Option<Command>> {
    let query = script.query(tokens.rest())?;
    tokens.advance();
    tokens.keywords("prepare");
    let name = if tokens.keywords("all") { None } else { Some(tokens.name()?) };
    Ok(Some(Command::Deallocate(name, query)))
}

fn parse_declare(tokens: &mut Tokens<'_>, script: &Script<'_>) -> Result<Option<Command>> {
    tokens.advance();
    let (name, mut is_binary) = (tokens.name()?, false);
    let options = ["binary", "insensitive", "asensitive", "no scroll", "scroll"];
    while let Some(option) = tokens.one_of(&options) {
        if option == "scroll" {
            return Err(ClientError::unsupported("a scrollable cursor").hint("remove SCROLL"));
        }
        is_binary |= option == "binary";
    }
    let forms = ["cursor for", "cursor without hold for", "cursor with hold for"];
    let form = tokens.one_of(&forms).ok_or_else(|| tokens.expected("CURSOR FOR"))?;
    let query = script.query(tokens.until(|_| false))?;
    Ok(Some(Command::Declare { name, query, is_binary, is_held: form == "cursor with hold for" }))
}

fn parse_cursor(tokens: &mut Tokens<'_>) -> Result<Option<Command>> {
    let verb = tokens.name()?;
    if verb == "close" {
        let name = if tokens.keywords("all") { None } else { Some(tokens.name()?) };
        return Ok(Some(Command::Close(name)));
    }
    let backward = ["prior", "first", "last", "absolute", "relative", "backward"];
    tokens.one_of(&["forward", "next"]);
    if tokens.one_of(&backward).is_some() || tokens.consume(&Token::Minus) {
        return Err(ClientError::unsupported("moving a cursor other than forward")
            .hint("use FETCH FORWARD count FROM cursor"));
    }
    let count = match tokens.peek() {
        Token::Number(count, _) => {
            let count = count.parse().map_err(|_| tokens.expected("a number of rows"))?;
            tokens.advance();
            count
        }
        _ => tokens.one_of(&["all"]).map_or(1, |_| u64::MAX),
    };
    tokens.one_of(&["from", "in"]);
    Ok(Some(Command::Fetch { name: tokens.name()?, count, skips_rows: verb == "move" }))
}
