//! Dot-commands: what the shell does besides SQL. `.help` is made from this table.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use rustyline::EditMode;

use super::highlight::Palette;
use super::{LAST, Output, Shell, script};
use crate::common::error::{Error, Result, nearest};
use crate::common::units::quote_literal;
use crate::console::chart::{Chart, Picture, Request};
use crate::console::{Pipe, Screen, inspect_queries, show_rows, show_text, watch};
use crate::output::OutputFormat;
use crate::storage::object_store::is_url;

/// How often a watched statement looks after its files.
const WATCH_EVERY: Duration = Duration::from_secs(2);
/// Scripts that read scripts, at most.
const DEPTH_MAX: usize = 50;
const CHART_SIZE: Screen = Screen { width: 80, height: 24 };
const CHART_HEIGHT_MAX: usize = 30;

/// What happens after a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Stay,
    Leave,
    /// The next line begins with this text.
    Edit(String),
}

/// None stands for an error that was shown.
type Done = Result<Option<Outcome>>;

struct Command {
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell<'_>, &str) -> Done,
}

/// All commands, in groups.
const COMMANDS: [(&str, &[Command]); 4] = [
    (
        "Looking at files",
        &[
            command(
                ".schema",
                "[NAME or 'PATH']",
                "shows columns and types, without a name of all tables",
                |shell, name| shell.schema(name),
            ),
            command(
                ".files",
                "'PATH'",
                "lists the files, their sizes and formats",
                |shell, path| shell.about(path, inspect_queries::FILES, ".files 'data/sales'"),
            ),
            command(".partitions", "'PATH'", "lists the partitions", |shell, path| {
                shell.about(path, "SELECT * FROM partitions({})", ".partitions 'data/sales'")
            }),
            command(
                ".sniff",
                "'PATH'",
                "shows how files are written, and the call that reads them so",
                |shell, path| {
                    shell.upright(|shell| {
                        shell.about(path, inspect_queries::SNIFF, ".sniff 'data.csv'")
                    })
                },
            ),
            command(".check", "'PATH'", "lists all that is wrong with files", |shell, path| {
                shell.about(path, inspect_queries::CHECK, ".check 'data/sales'")
            }),
            command(".tables", "", "lists tables and views", |shell, _| shell.tables()),
            command(
                ".functions",
                "[TEXT]",
                "lists functions, with their arguments",
                |shell, text| shell.functions(text),
            ),
        ],
    ),
    (
        "Results",
        &[
            command(".last", "", "shows all of the last result; FROM _ queries it", |shell, _| {
                shell.last()
            }),
            command(
                ".chart",
                "[bar|line|scatter|histogram] [X] [Y...] [> FILE]",
                "draws the last result; FILE is .svg, .png or .html",
                |shell, request| shell.chart(request),
            ),
            command(
                ".notes",
                "",
                "shows what there is to be known about the last answer",
                |shell, _| shell.show_notes(),
            ),
            command(".mode", "[FORMAT]", "sets the output format", |shell, format| {
                shell.mode(format)
            }),
            command(
                ".output",
                "[FILE or |COMMAND]",
                "sends answers there, one behind the other, or to the terminal again",
                |shell, to| {
                    let output = shell.output_to(to)?;
                    // First: the next program may read what this one writes.
                    shell.end_output()?;
                    shell.output = match output {
                        Output::File(path) => Output::Answers(path),
                        Output::Command(line) => {
                            Output::Pipe(Rc::new(Pipe::open(&line, shell.session.roots())?))
                        }
                        other => other,
                    };
                    STAY
                },
            ),
            command(".once", "FILE or |COMMAND", "sends the next answer there", |shell, to| {
                if to.is_empty() {
                    return Err(Error::usage("no file given").hint(".once totals.parquet"));
                }
                shell.once = Some(shell.output_to(to)?);
                STAY
            }),
            command(".rows", "[COUNT]", "sets how many rows a table shows", |shell, count| {
                shell.rows(count)
            }),
            command(".headers", "[on|off]", "shows the names of columns", |shell, word| {
                switch(".headers", word, &mut shell.settings.table.header)
            }),
            command(".nullvalue", "[TEXT]", "sets what is shown for NULL", |shell, text| {
                shell.settings.table.null = (!text.is_empty()).then(|| unquoted(text));
                STAY
            }),
            command(
                ".pager",
                "[on|off]",
                "shows what does not fit through a pager",
                |shell, word| switch(".pager", word, &mut shell.has_pager),
            ),
            command(".timer", "[on|off]", "shows each statement's time", |shell, word| {
                switch(".timer", word, &mut shell.settings.report.timer)
            }),
        ],
    ),
    (
        "Statements",
        &[
            command(
                ".explain",
                "[SELECT ...]",
                "shows the stages of a query, else of the last one",
                |shell, sql| {
                    let sql = if sql.is_empty() { shell.last_sql.clone() } else { sql.to_string() };
                    let sql = sql.trim_end().trim_end_matches(';');
                    if sql.is_empty() {
                        return Err(Error::usage("no query given")
                            .hint(".explain SELECT count(*) FROM 'logs'"));
                    }
                    Ok(shell.run_sql(&format!("EXPLAIN STAGES {sql}")).then_some(Outcome::Stay))
                },
            ),
            command(
                ".watch",
                "[TIME] [SELECT ...]",
                "answers again whenever files change, until Ctrl-C; the last statement if none",
                |shell, sql| shell.watch(sql),
            ),
            #[cfg(feature = "cluster")]
            command(
                ".connect",
                "[ADDRESS|off]",
                "runs statements on the cluster of a scheduler, or here again",
                |shell, address| shell.connect(address),
            ),
            command(".print", "TEXT", "prints a text", |_, text| {
                println!("{}", unquoted(text));
                STAY
            }),
            command(".shell", "COMMAND", "runs a command of the system", |shell, line| {
                let status = crate::console::users_command(line, shell.session.roots())?.status();
                match status {
                    Ok(status) if status.success() => STAY,
                    Ok(status) => Err(Error::usage(format!("{line}: {status}"))),
                    Err(error) => Err(Error::usage(format!("cannot run {line}: {error}"))),
                }
            }),
            command(".edit", "", "opens the last statement in $EDITOR", |shell, _| shell.edit()),
            command(
                ".read",
                "FILE",
                "runs the statements and commands in a file",
                |shell, path| shell.read(path),
            ),
            command(
                ".import",
                "FILE TABLE",
                "reads a file into a table, behind the rows that it has",
                |shell, words| shell.import(words),
            ),
        ],
    ),
    (
        "The shell",
        &[
            command(
                ".set",
                "[NAME [VALUE]]",
                "shows the settings, or changes one",
                |shell, words| shell.set(words),
            ),
            command(
                ".cd",
                "FOLDER",
                "changes the folder that relative paths begin in",
                |shell, path| shell.cd(path),
            ),
            command(".keys", "[emacs|vi]", "sets the keys", |shell, name| shell.keys(name)),
            command(".colors", "[dark|light|off]", "sets the colours", |shell, name| {
                shell.colors(name)
            }),
            command(".help", "[COMMAND]", "shows this list", |shell, name| {
                help(name, shell.screen())
            }),
            command(".quit", "", "leaves, as Ctrl-D does", |_, _| Ok(Some(Outcome::Leave))),
            command(".exit", "", "leaves", |_, _| Ok(Some(Outcome::Leave))),
        ],
    ),
];

pub(super) const STAY: Done = Ok(Some(Outcome::Stay));

const fn command(
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell<'_>, &str) -> Done,
) -> Command {
    Command { name, arguments, help, run }
}

fn commands() -> impl Iterator<Item = &'static Command> {
    COMMANDS.iter().flat_map(|(_, commands)| commands.iter())
}

/// What other shells call commands of ours; any of them may be written with a backslash as well.
const ELSEWHERE: [(&str, &str); 17] = [
    (".databases", ".tables"),
    (".header", ".headers"),
    (".maxrows", ".rows"),
    (".show", ".set"),
    (".system", ".shell"),
    ("\\!", ".shell"),
    ("\\echo", ".print"),
    ("\\?", ".help"),
    ("\\d", ".schema"),
    ("\\df", ".functions"),
    ("\\dt", ".tables"),
    ("\\e", ".edit"),
    ("\\i", ".read"),
    ("\\l", ".tables"),
    ("\\o", ".output"),
    ("\\q", ".quit"),
    ("\\timing", ".timer"),
];

/// Whether a line is a command, and no SQL.
pub(super) fn is_command(line: &str) -> bool {
    line.trim_start().starts_with(['.', '\\', '|'])
}

/// The command that a word stands for by which people leave other programs, or ask them; else the line.
pub(super) fn of_word(line: &str) -> &str {
    match line.trim_end_matches(';').trim_end() {
        "exit" | "quit" => ".quit",
        "help" => ".help",
        _ => line,
    }
}

/// The name of a command as it stands in the table.
pub(super) fn own_name(name: &str) -> String {
    let lower = name.to_lowercase();
    match ELSEWHERE.iter().find(|(elsewhere, _)| *elsewhere == lower) {
        Some((_, own)) => own.to_string(),
        None => lower.replacen('\\', ".", 1),
    }
}

/// The names of all commands.
pub(super) fn names() -> Vec<&'static str> {
    commands().map(|command| command.name).collect()
}

impl Shell<'_> {
    /// Runs a dot-command.
    ///
    /// # Errors
    /// When there is none of that name, or it fails.
    pub(super) fn command(&mut self, line: &str) -> Done {
        if let Some(to) = line.strip_prefix('|') {
            return self.pipe_last(to.trim());
        }
        let line = line.trim_end_matches(';').trim_end();
        let (name, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let own = match (name, argument.trim()) {
            // Without a name it lists what there is to be described.
            ("\\d", "") => ".tables".to_string(),
            ("\\x", "") => return self.expanded(),
            _ => own_name(name),
        };
        let command =
            commands().find(|command| command.name == own).ok_or_else(|| unknown(name))?;
        (command.run)(self, argument.trim())
    }

    /// A query about what the user names.
    fn about(&mut self, argument: &str, sql: &str, example: &str) -> Done {
        if argument.is_empty() {
            return Err(Error::usage("nothing is named").hint(example));
        }
        // A path without quotes, where a name would not do.
        let is_table =
            || self.table_names().iter().any(|table| table.eq_ignore_ascii_case(argument));
        let is_path = !argument.contains(['\'', '"', '('])
            && (argument.contains(['/', '.', '*', '~'])
                || Path::new(argument).exists() && !is_table());
        let argument = if is_path { quote_literal(argument) } else { argument.to_string() };
        Ok(self.run_sql(&sql.replace("{}", &argument)).then_some(Outcome::Stay))
    }

    /// Runs work that shows one value a line, if nothing else was asked for.
    pub(super) fn upright<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.settings.format;
        self.settings.format = before.or(Some(OutputFormat::Line));
        let result = work(self);
        self.settings.format = before;
        result
    }

    /// Says or changes where statements run.
    #[cfg(feature = "cluster")]
    fn connect(&self, address: &str) -> Done {
        let address = address.trim_matches(['\'', '"']);
        let members = match address {
            "" => self.session.members()?,
            "off" => {
                self.session.connect(None)?;
                None
            }
            _ if self.session.roots().is_confined() => {
                return Err(Error::usage("with --allow-dir, no other cluster can be named")
                    .hint("start with --cluster ADDRESS"));
            }
            address => Some(self.session.connect(Some(address))?),
        };
        let Some(members) = members else {
            println!("statements run here");
            return STAY;
        };
        let cores: u32 = members.iter().map(|member| member.cores).sum();
        let of = crate::common::units::format_counted(members.len() as u64, "executor");
        println!(
            "statements run on {of} with {}",
            crate::common::units::format_counted(cores.into(), "core")
        );
        for member in members {
            let cores = crate::common::units::format_counted(member.cores.into(), "core");
            println!("  {}  {cores}", member.address());
        }
        STAY
    }

    /// The names of all tables but the last result.
    fn table_names(&self) -> Vec<String> {
        let mut names = self.session.table_names();
        names.retain(|name| name != LAST);
        names
    }

    fn tables(&self) -> Done {
        self.table_names().iter().for_each(|name| println!("{name}"));
        STAY
    }

    fn schema(&mut self, name: &str) -> Done {
        if !name.is_empty() {
            return self.about(name, inspect_queries::SCHEMA, ".schema 'data/sales'");
        }
        let names = self.table_names();
        if names.is_empty() {
            println!("there are no tables; of a file: .schema 'data/sales'");
        }
        let mut done = STAY;
        for name in names {
            println!("{name}");
            let quoted = name.replace('"', "\"\"");
            done = self.about(&format!("\"{quoted}\""), inspect_queries::SCHEMA, "");
        }
        done
    }

    /// Shows one value a line, or tables again.
    fn expanded(&mut self) -> Done {
        self.settings.format = match self.settings.format {
            Some(OutputFormat::Line) => None,
            _ => Some(OutputFormat::Line),
        };
        println!("mode is {}", self.settings.format.unwrap_or(OutputFormat::Table).name());
        STAY
    }

    /// Functions whose name or call contains a text.
    fn functions(&self, text: &str) -> Done {
        let text = text.trim_matches(['(', ')', '\'']).to_lowercase();
        let signatures = self.session.function_signatures();
        let found =
            signatures.iter().filter(|(name, call)| name.contains(&text) || call.contains(&text));
        found.for_each(|(_, call)| println!("{call}"));
        STAY
    }

    fn last(&self) -> Done {
        let kept = self.kept.borrow();
        let (schema, batches) = kept.rows()?;
        let table = self.settings.table.whole();
        let format = self.settings.format.unwrap_or(OutputFormat::Table);
        show_rows(schema, batches, format, &table, self.screen())?;
        STAY
    }

    /// The terminal, if what does not fit on it is paged.
    pub(super) fn screen(&self) -> Option<Screen> {
        Screen::of_terminal().filter(|_| self.has_pager && self.settings.table.width.is_some())
    }

    /// Sends the last result to a command.
    pub(super) fn pipe_last(&mut self, to: &str) -> Done {
        if to.is_empty() {
            return Err(Error::usage("no command given").hint("| sort"));
        }
        self.kept.borrow().rows()?;
        let sql = format!("FROM {LAST}");
        let done = self.run_sql_to(&sql, &mut None, &Output::Command(to.to_string()));
        Ok(done.then_some(Outcome::Stay))
    }

    fn chart(&self, request: &str) -> Done {
        let (request, file) = match request.split_once('>') {
            Some((request, file)) => (request, Some(self.path(file))),
            None => (request, None),
        };
        let kept = self.kept.borrow();
        let (schema, batches) = kept.rows()?;
        let chart = Chart::of(schema, batches, &Request::parse(request))?;
        let Some(file) = file else {
            let screen = Screen::of_terminal().unwrap_or(CHART_SIZE);
            let height = screen.height.saturating_sub(4).min(CHART_HEIGHT_MAX);
            print!("{}", chart.text(screen.width - 1, height, self.settings.table.color));
            return STAY;
        };
        let picture = Picture::of_path(&file).ok_or_else(|| {
            Error::usage(format!("cannot tell a picture from {}", file.display()))
                .hint("use .svg, .png or .html")
        })?;
        chart.write(picture, self.session.output(&file)?)?;
        STAY
    }

    fn show_notes(&self) -> Done {
        if self.notes.is_empty() {
            println!("nothing was guessed, skipped or left out");
        }
        self.notes.iter().for_each(|note| println!("{}: {note}", note.kind.name()));
        STAY
    }

    fn mode(&mut self, name: &str) -> Done {
        if name.is_empty() {
            let names: Vec<_> = OutputFormat::ALL.iter().map(|(name, _)| *name).collect();
            let mode = self.settings.format.unwrap_or(OutputFormat::Table).name();
            println!("mode is {mode}, of {}", names.join(", "));
            return STAY;
        }
        let format = OutputFormat::parse(name)?;
        self.settings.format = (format != OutputFormat::Table).then_some(format);
        STAY
    }

    fn rows(&mut self, count: &str) -> Done {
        match count.parse() {
            Ok(count) => self.settings.table.rows_max = count,
            Err(_) if count.is_empty() => {
                println!("{} rows are shown", self.settings.table.rows_max)
            }
            Err(_) => {
                return Err(Error::usage(format!("not a count of rows: {count}")).hint(".rows 100"));
            }
        }
        STAY
    }

    fn watch(&self, words: &str) -> Done {
        // `.watch 5` and `.watch 500ms SELECT ...`, as psql has it.
        let (first, rest) = words.split_once(char::is_whitespace).unwrap_or((words, ""));
        let seconds = first.parse::<u64>().ok().map(Duration::from_secs);
        let every = seconds.or_else(|| crate::common::units::parse_duration(first).ok());
        let sql = if every.is_some() { rest.trim() } else { words };
        let sql = if sql.is_empty() { &self.last_sql } else { sql };
        if sql.is_empty() {
            return Err(
                Error::usage("no statement given").hint(".watch SELECT count(*) FROM 'logs'")
            );
        }
        let every = every.unwrap_or(WATCH_EVERY);
        watch(&self.session, sql, every, &self.settings, self.interrupt)?;
        STAY
    }

    /// Opens the last statement in an editor; what it has become is typed next.
    pub(super) fn edit(&self) -> Done {
        let editor = ["VISUAL", "EDITOR"].iter().find_map(|name| std::env::var(name).ok());
        let editor = editor.unwrap_or_else(|| "vi".to_string());
        let fail = |error: std::io::Error| Error::usage(format!("cannot edit: {error}"));
        let mut file = tempfile::Builder::new().suffix(".sql").tempfile().map_err(fail)?;
        file.write_all(self.last_sql.as_bytes()).map_err(fail)?;
        // The path is an argument of its own: nothing in it is the shell's business.
        let mut command =
            crate::console::users_command(&format!("{editor} \"$0\""), self.session.roots())?;
        let status = command.arg(file.path()).status().map_err(fail)?;
        if !status.success() {
            return Err(Error::usage(format!("{editor}: {status}")).hint("set EDITOR"));
        }
        let text = std::fs::read_to_string(file.path()).map_err(fail)?;
        Ok(Some(Outcome::Edit(text.trim_end().to_string())))
    }

    fn read(&mut self, path: &str) -> Done {
        let path = self.path(path);
        self.session.roots().check(&path)?;
        self.run_file(&path)
    }

    /// Runs a script up to its end, the first error, or where it leaves the shell.
    pub(super) fn run_file(&mut self, path: &Path) -> Done {
        let shown = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| {
            let error = Error::usage(format!("cannot read {shown}: {error}"));
            crate::dataset::listing::with_nearest(error, &shown.to_string())
        })?;
        let text = text.trim_start_matches(crate::common::units::BOM);
        if self.depth == DEPTH_MAX {
            return Err(Error::usage(format!("{shown} reads itself")));
        }
        self.depth += 1;
        let mut last = Some(Outcome::Stay);
        let lines_before = self.lines_before;
        for (line, item) in script::items(text) {
            self.lines_before = line - 1;
            last = self.run_item(item);
            if last.is_none() {
                self.settings.report.warn(&format!("stopped in {shown}, line {line}"));
            }
            if last != Some(Outcome::Stay) {
                break;
            }
        }
        (self.depth, self.lines_before) = (self.depth - 1, lines_before);
        Ok(last)
    }

    /// Reads a file into a table, which is made if there is none.
    fn import(&mut self, words: &str) -> Done {
        // The name of a table may have blanks, in quotes.
        let quoted = words.strip_suffix('"').and_then(|rest| rest.rfind('"'));
        let at = quoted.or_else(|| Some(words.rfind(char::is_whitespace)? + 1));
        let (path, table) = words.split_at(at.unwrap_or(0));
        if path.is_empty() {
            return Err(
                Error::usage("a file and a table are wanted").hint(".import sales.csv sales")
            );
        }
        let source = quote_literal(&self.path(path).to_string_lossy());
        let name = unquoted(table);
        let is_there =
            self.session.table_names().iter().any(|known| known.eq_ignore_ascii_case(&name));
        let verb = match is_there {
            // Headers may stand in another order.
            true => format!("INSERT INTO {table} BY NAME"),
            false => format!("CREATE TABLE {table} AS"),
        };
        Ok(self.run_sql(&format!("{verb} SELECT * FROM {source}")).then_some(Outcome::Stay))
    }

    fn set(&mut self, words: &str) -> Done {
        let sql = match words.split_once(char::is_whitespace) {
            _ if words.is_empty() => "SHOW ALL".to_string(),
            None => format!("SHOW {words}"),
            Some((name, value)) => {
                let value = value.trim().trim_start_matches('=').trim().trim_matches('\'');
                format!("SET {} = {}", name.trim_end_matches('='), quote_literal(value))
            }
        };
        Ok(self.run_sql(&sql).then_some(Outcome::Stay))
    }

    fn cd(&self, path: &str) -> Done {
        let folder = self.path(if path.is_empty() { "~" } else { path });
        self.session.roots().check(&folder)?;
        std::env::set_current_dir(&folder)
            .map_err(|error| Error::usage(format!("cannot go to {}: {error}", folder.display())))?;
        STAY
    }

    /// A path as it was typed; `~` is the home folder.
    fn path(&self, text: &str) -> PathBuf {
        let path = unquoted(text);
        let home = self.session.home().filter(|_| path == "~" || path.starts_with("~/"));
        match home {
            Some(home) => home.join(path[1..].trim_start_matches('/')),
            None => PathBuf::from(path),
        }
    }

    /// Where answers are to go.
    fn output_to(&self, to: &str) -> Result<Output> {
        if let Some(line) = to.strip_prefix('|') {
            return Ok(Output::Command(line.trim().to_string()));
        }
        let path = self.path(to);
        if path.as_os_str().is_empty() || path.as_os_str() == "stdout" {
            return Ok(Output::Terminal);
        }
        if !tells_format(&path) && self.settings.format.is_none() {
            OutputFormat::of_path(&path)?;
        }
        // Before a long query is run for it.
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        if let Some(folder) = folder.filter(|folder| !is_url(to) && !folder.is_dir()) {
            return Err(Error::usage(format!("there is no folder {}", folder.display()))
                .hint(format!("make it first: .shell mkdir -p {}", folder.display())));
        }
        Ok(Output::File(path))
    }

    fn keys(&mut self, name: &str) -> Done {
        self.edit_mode = match name {
            "emacs" => EditMode::Emacs,
            "vi" => EditMode::Vi,
            "" => {
                println!(
                    "keys are {}",
                    if self.edit_mode == EditMode::Vi { "vi" } else { "emacs" }
                );
                return STAY;
            }
            _ => return Err(Error::usage("keys are emacs or vi").hint(".keys vi")),
        };
        STAY
    }

    fn colors(&mut self, name: &str) -> Done {
        let palette = match name {
            "" => Some(Palette::of_terminal()),
            name => Palette::of_name(name)?,
        };
        self.palette = palette;
        self.settings.table.color = palette.is_some();
        self.settings.report.color = palette.is_some();
        STAY
    }
}

/// A text as it may be written, in quotes or without.
fn unquoted(text: &str) -> String {
    let text = text.trim();
    let within = |quote: &str| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        Some(inner.replace(&quote.repeat(2), quote))
    };
    within("'").or_else(|| within("\"")).unwrap_or_else(|| text.to_string())
}

/// Whether the name of a file says what is written into it; `.txt` takes any text.
pub(super) fn tells_format(path: &Path) -> bool {
    Picture::of_path(path).is_some()
        || OutputFormat::of_path(path).is_ok_and(|format| format != OutputFormat::Table)
}

/// Whether nothing can stand behind an answer in a file.
pub(super) fn holds_one(path: &Path) -> bool {
    Picture::of_path(path).is_some()
        || OutputFormat::of_path(path).is_ok_and(OutputFormat::fills_file)
}

fn switch(name: &str, word: &str, is_on: &mut bool) -> Done {
    match word {
        "on" => *is_on = true,
        "off" => *is_on = false,
        "" => println!("{} is {}", &name[1..], if *is_on { "on" } else { "off" }),
        _ => return Err(Error::usage(format!("{name} is on or off")).hint(format!("{name} on"))),
    }
    STAY
}

/// Shows one command, or all of them, which may be more than fit on a screen.
fn help(name: &str, screen: Option<Screen>) -> Done {
    let name = name.trim_start_matches('.');
    if !name.is_empty() {
        let dotted = format!(".{name}");
        let command = commands().find(|command| command.name == dotted);
        let Command { name, arguments, help, .. } = command.ok_or_else(|| unknown(&dotted))?;
        println!("{name} {arguments}\n  {help}");
        return STAY;
    }
    let mut text = String::new();
    for (title, commands) in COMMANDS {
        text += &format!("{title}\n");
        for Command { name, arguments, help, .. } in commands {
            text += &help_lines(&format!("{name} {arguments}"), help);
        }
    }
    text += "Lines and keys\n";
    text.extend(KEYS.iter().map(|(keys, help)| help_lines(keys, help)));
    show_text(&text, screen)?;
    STAY
}

/// What something does beside its name, in as many lines as it takes.
fn help_lines(name: &str, help: &str) -> String {
    const NAME_LEN: usize = 26;
    let width = Screen::of_terminal().unwrap_or(CHART_SIZE).width;
    let room = width.saturating_sub(NAME_LEN + 3).max(20);
    let mut lines = vec![String::new()];
    for word in help.split(' ') {
        match lines.last_mut() {
            Some(line) if line.is_empty() => line.push_str(word),
            Some(line) if line.len() + 1 + word.len() <= room => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_string()),
        }
    }
    let (mut name, mut text) = (name, String::new());
    if name.len() > NAME_LEN {
        text += &format!("  {name}\n");
        name = "";
    }
    for line in lines {
        text += &format!("  {name:<NAME_LEN$} {line}\n");
        name = "";
    }
    text
}

const KEYS: [(&str, &str); 10] = [
    ("Enter", "runs what ends with ; and goes to the next line else"),
    ("\\G", "in the place of ; shows one value a line"),
    ("\\e", "behind what is typed opens it in $EDITOR"),
    ("; | COMMAND", "behind a statement sends its answer there; | COMMAND alone the last one"),
    ("Tab", "completes paths, columns, values of partitions, functions, keywords"),
    ("Up, Down", "move within the statement, then through the history"),
    ("Ctrl-R", "searches the history, by words or letters"),
    ("Ctrl-C", "stops what runs, or clears the line"),
    ("Ctrl-L", "clears the screen"),
    ("Ctrl-D", "leaves"),
];

fn unknown(name: &str) -> Error {
    let error = Error::usage(format!("no command named {name}"));
    if [".open", ".save", ".backup", ".dump"].contains(&name) {
        return error
            .hint("tables are files here: FROM 'sales.parquet', COPY sales TO 'sales.parquet'");
    }
    match nearest(name, names()) {
        Some(nearest) => error.hint(format!("did you mean {nearest}?")),
        None => error.hint(".help lists all commands"),
    }
}
