//! Dot-command handlers: one method of the shell for each command that needs more than a few lines.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustyline::EditMode;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::is_device;
use swath_common::platform::paths::{mkdir_command, strip_home};
use swath_common::terminal::escape_control;
use swath_common::units::quote_literal;
use swath_output::OutputFormat;
use swath_storage::object_store::{self, is_url};

use super::help::describe_functions;
use super::{CONTINUE, CommandResult, Outcome, implies_format};
use crate::console::chart::{Chart, ImageFormat, Request};
use crate::console::platform::process::{DEFAULT_EDITOR, PATH_ARGUMENT, pass_path};
use crate::console::{
    Screen, Script, inspect_queries, parse_format, parse_separator, show_rows, show_text, watch,
};
use crate::shell::highlight::Palette;
use crate::shell::table_list::ListedTable;
use crate::shell::{LAST, Output, Paging, Shell, StatementRole, to_identifier};

/// The default interval at which `.watch` checks for changed files.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// Limit (Command line): Nesting depth of `.read`
const DEPTH_MAX: usize = 50;
const CHART_HEIGHT_MAX: usize = 30;
/// Lists swath's few settings before DataFusion's many.
const ALL_SETTINGS: &str = "SELECT name, value FROM information_schema.df_settings \
    ORDER BY starts_with(name, 'datafusion.'), name";

impl Shell<'_> {
    pub(super) fn print(&self, text: &str) {
        self.settings.report.print(text);
    }

    /// Shows lines of text, through the pager if they do not fit on `screen`.
    pub(super) fn show(&self, text: &str, screen: Option<Screen>) -> CommandResult {
        match self.is_agent() {
            true => self.print(text),
            false => show_text(text, screen)?,
        }
        CONTINUE
    }

    pub(in crate::shell) fn is_agent(&self) -> bool {
        self.settings.report.agent_limit_bytes.is_some()
    }

    /// Whether output goes to a terminal, and no format has been asked for.
    pub(in crate::shell) fn is_for_people(&self) -> bool {
        std::io::stdout().is_terminal() && self.settings.format.is_none() && !self.is_agent()
    }

    /// Returns the new state of a setting that is on or off. Without a word, shows the state.
    pub(super) fn switch(&self, name: &str, word: &str, is_on: bool) -> Result<bool> {
        match word {
            "on" => return Ok(true),
            "off" => return Ok(false),
            "" => self.print(&format!("{}: {}", &name[1..], if is_on { "on" } else { "off" })),
            _ => {
                return Err(Error::usage(format!("`{name}` requires on or off, got '{word}'"))
                    .hint(format!("example: {name} on")));
            }
        }
        Ok(is_on)
    }

    pub(super) fn separator(&mut self, text: &str) -> CommandResult {
        let separator = (!text.is_empty()).then(|| parse_separator(&unquoted(text))).transpose()?;
        self.settings.table.separator = separator;
        self.settings.format = self.settings.format.or(separator.map(|_| OutputFormat::Csv));
        CONTINUE
    }

    pub(super) fn run_external(&self, line: &str) -> CommandResult {
        let mut command = crate::console::external_command(line, self.session.sandbox())?;
        let status = match self.is_agent() {
            true => command.stderr(std::process::Stdio::inherit()).output().map(|output| {
                self.print(&String::from_utf8_lossy(&output.stdout));
                output.status
            }),
            false => command.status(),
        };
        match status {
            Ok(status) if status.success() => CONTINUE,
            Ok(status) => Err(Error::usage(format!("command `{line}` failed: {status}"))),
            Err(error) => {
                Err(Error::usage(format!("cannot run `{line}`: {error}"))
                    .with_code(ErrorCode::IoError))
            }
        }
    }

    /// Runs an inspection query on the table or path that the user names.
    pub(super) fn inspect(&mut self, argument: &str, sql: &str, example: &str) -> CommandResult {
        if argument.is_empty() {
            return Err(Error::usage("no path given").hint(format!("example: {example}")));
        }
        // Quote an argument that is a path rather than a table name.
        let exists = Path::new(argument).exists();
        let is_like_path = argument.contains(['/', '.', '*', '~']);
        let is_path = !argument.contains(['\'', '"', '('])
            && (exists && is_like_path
                || (exists || is_like_path) && !self.session.has_relation(argument));
        let argument = if is_path { quote_literal(argument) } else { argument.to_string() };
        let role = StatementRole { is_check: sql == inspect_queries::CHECK, ..Default::default() };
        Ok(self.run_sql_as(&sql.replace("{}", &argument), role).then_some(Outcome::Continue))
    }

    /// Runs `work` with expanded output (one value per line), unless a format has been set.
    pub(in crate::shell) fn with_expanded_output<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let before = self.settings.format;
        self.settings.format = before.or(Some(OutputFormat::Line));
        let result = work(self);
        self.settings.format = before;
        result
    }

    /// Shows or changes the cluster that statements run on.
    #[cfg(feature = "cluster")]
    pub(super) fn connect(&self, address: &str) -> CommandResult {
        let address = address.trim_matches(['\'', '"']);
        let members = match address {
            "" => self.session.members()?,
            "off" => {
                self.session.connect(None)?;
                None
            }
            _ if self.session.sandbox().is_confined() => {
                return Err(Error::usage(
                    "cannot connect to another cluster when --allow-dir is set",
                )
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("start swath with --cluster ADDRESS"));
            }
            address => Some(self.session.connect(Some(address))?),
        };
        let Some(members) = members else {
            self.print("statements run locally");
            return CONTINUE;
        };
        let cores: u32 = members.iter().map(|member| member.cores).sum();
        let executors = swath_common::units::format_counted(members.len() as u64, "executor");
        self.print(&format!(
            "statements run on {executors} with {}",
            swath_common::units::format_counted(cores.into(), "core")
        ));
        for member in members {
            let cores = swath_common::units::format_counted(member.cores.into(), "core");
            self.print(&format!("  {}  {cores}", member.address()));
        }
        CONTINUE
    }

    /// All tables but the last result.
    fn list_tables(&self) -> Vec<ListedTable> {
        let mut names = self.session.table_names();
        names.retain(|name| !self.is_last_result(name));
        // The name of a view has its schema.
        let split = |name: String| match name.split_once('.') {
            Some((schema, view)) if self.session.has_relation(&name) => {
                vec![schema.into(), view.into()]
            }
            _ => vec![name],
        };
        let mut paths = Vec::from_iter(names.into_iter().map(split));
        let in_schemas = self.session.tables_in_other_schemas().into_iter();
        paths.extend(in_schemas.map(|(schema, name)| vec![schema, name]));
        paths.extend(self.session.attached_tables().into_iter().map(Vec::from));
        let mut tables = Vec::from_iter(paths.iter().map(|path| ListedTable {
            name: path.join("."),
            sql: Vec::from_iter(path.iter().map(|part| to_identifier(part))).join("."),
        }));
        tables.sort_by(|one, other| one.name.cmp(&other.name));
        tables
    }

    pub(super) fn tables(&self) -> CommandResult {
        let tables = self.list_tables();
        if !tables.is_empty() && self.is_for_people() {
            self.show_table_list(&tables, Screen::from_terminal_or_default().result_height())?;
            return CONTINUE;
        }
        let mut names = Vec::from_iter(tables.into_iter().map(|table| table.name));
        if names.is_empty() {
            names = self.session.data_paths();
        }
        names.iter().for_each(|name| self.print(&escape_control(name, &[])));
        CONTINUE
    }

    pub(super) fn schema(&mut self, name: &str) -> CommandResult {
        if !name.is_empty() {
            return self.inspect(name, inspect_queries::SCHEMA, ".schema 'data/sales'");
        }
        let names = self.list_tables();
        if names.is_empty() {
            self.print("no tables are defined; to describe files: .schema 'data/sales'");
        }
        let mut done = CONTINUE;
        for ListedTable { name, sql } in names {
            self.print(&escape_control(&name, &[]));
            done = self.inspect(&sql, inspect_queries::SCHEMA, "");
        }
        done
    }

    /// Toggles expanded output.
    pub(super) fn expanded(&mut self) -> CommandResult {
        self.settings.format = match self.settings.format {
            Some(OutputFormat::Line) => None,
            _ => Some(OutputFormat::Line),
        };
        self.print(&format!(
            "mode is {}",
            self.settings.format.unwrap_or(OutputFormat::Table).name()
        ));
        CONTINUE
    }

    /// Lists all functions, or describes those that match a search term.
    pub(super) fn functions(&self, term: &str) -> CommandResult {
        let term = term.trim_matches(['(', ')', '\'']).to_lowercase();
        let (signatures, docs) = (self.session.function_signatures(), self.session.function_docs());
        self.show(&describe_functions(&term, &signatures, &docs), None)
    }

    pub(super) fn last(&mut self) -> CommandResult {
        if self.is_agent() {
            return self.with_last_result(Self::run_sql);
        }
        let last_result = self.last_result.borrow();
        let (schema, batches) = last_result.rows()?;
        let table = self.settings.table.without_limits();
        let format = self.settings.format.unwrap_or(OutputFormat::Table);
        show_rows(schema, batches, format, &table, self.screen(Paging::OnRequest))?;
        CONTINUE
    }

    pub(super) fn pager(&mut self, word: &str) -> CommandResult {
        if word.is_empty() && self.paging == Paging::OnRequest {
            self.print("pager: only for .last");
            return CONTINUE;
        }
        let is_on = self.switch(".pager", word, self.paging == Paging::Always)?;
        self.paging = if is_on { Paging::Always } else { Paging::Never };
        CONTINUE
    }

    /// The size of the terminal, if output is paged that needs at least this setting.
    pub(in crate::shell) fn screen(&self, needed: Paging) -> Option<Screen> {
        let is_paged = self.paging >= needed && self.settings.table.width.is_some();
        let screen = Screen::from_terminal().filter(|_| is_paged)?;
        Some(Screen { is_confined: self.session.sandbox().is_confined(), ..screen })
    }

    /// Sends the last result to a command.
    pub(in crate::shell) fn pipe_last(&mut self, to: &str) -> CommandResult {
        if to.is_empty() {
            return Err(Error::usage("no command given").hint("example: | sort"));
        }
        self.with_last_result(|shell, sql| shell.run_sql_to(sql, to))
    }

    /// Passes a query of the last result to `run`.
    fn with_last_result(&mut self, run: impl FnOnce(&mut Self, &str) -> bool) -> CommandResult {
        self.last_result.borrow().rows()?;
        // For this statement, `_` is the last result even if the user has a table of that name.
        let session = self.session.clone();
        if let Some(table) = self.last_result.borrow().table(&session) {
            self.session = session.with_table(LAST, table);
        }
        let done = run(self, &format!("FROM {LAST}"));
        self.session = session;
        Ok(done.then_some(Outcome::Continue))
    }

    pub(super) fn chart(&self, request: &str) -> CommandResult {
        let (request, file) = match request.split_once('>') {
            Some((request, file)) => (request, Some(self.path(file))),
            None => (request, None),
        };
        let last_result = self.last_result.borrow();
        let (schema, batches) = last_result.rows()?;
        let chart = Chart::from_result(schema, batches, &Request::parse(request))?;
        let Some(file) = file else {
            let screen = Screen::from_terminal_or_default();
            let height = screen.height.saturating_sub(4).min(CHART_HEIGHT_MAX);
            let text =
                chart.text(screen.width.saturating_sub(1), height, self.settings.table.color);
            self.print(text.strip_suffix('\n').unwrap_or(&text));
            return CONTINUE;
        };
        let image_format = ImageFormat::from_path(&file).ok_or_else(|| {
            Error::usage(format!("cannot determine the image format of {}", file.display()))
                .hint("use .svg, .png or .html")
        })?;
        if let Some(note) = chart.write(image_format, self.session.output(&file)?)? {
            self.settings.report.warn(&note);
        }
        if self.is_for_people() {
            let target = quote_literal(&object_store::shown(&file.to_string_lossy()));
            self.print(&format!("wrote the chart to {}", escape_control(&target, &[])));
        }
        CONTINUE
    }

    pub(super) fn notes(&mut self, word: &str) -> CommandResult {
        if !word.is_empty() {
            self.settings.report.hides_notes = !self.switch(".notes", word, true)?;
            return CONTINUE;
        }
        if self.notes.is_empty() {
            self.print("the last statement has no notes");
        }
        for note in &self.notes {
            self.print(&format!("{}: {}", note.kind.name(), escape_control(&note.message, &[])));
        }
        CONTINUE
    }

    pub(super) fn mode(&mut self, name: &str) -> CommandResult {
        if name.is_empty() {
            let names: Vec<_> = OutputFormat::ALL.iter().map(|(name, _)| *name).collect();
            let mode = self.settings.format.unwrap_or(OutputFormat::Table).name();
            self.print(&format!("mode is {mode}; available modes: {}", names.join(", ")));
            return CONTINUE;
        }
        let format = parse_format(name)?;
        self.settings.format = (format != OutputFormat::Table).then_some(format);
        CONTINUE
    }

    pub(super) fn rows(&mut self, count: &str) -> CommandResult {
        let table = &mut self.settings.table;
        match count.parse() {
            Ok(count) => table.set_rows_max(count),
            Err(_) if count == "-1" => table.set_rows_max(usize::MAX),
            Err(_) if count.is_empty() => {
                let fitting = if table.height.is_some() { ", and no more than fit" } else { "" };
                let text = format!("tables show at most {} rows{fitting}", table.rows_max);
                self.print(&text);
            }
            Err(_) => {
                return Err(
                    Error::usage(format!("invalid row count '{count}'")).hint("example: .rows 100")
                );
            }
        }
        CONTINUE
    }

    pub(super) fn max_width(&mut self, count: &str) -> CommandResult {
        match (count.parse::<usize>(), self.width_max) {
            (Ok(width), _) => self.width_max = (width > 0).then_some(width),
            (Err(_), _) if !count.is_empty() => {
                return Err(
                    Error::usage(format!("invalid width '{count}'")).hint("example: .maxwidth 120")
                );
            }
            (Err(_), Some(width)) => {
                self.print(&format!("tables are at most {width} characters wide"))
            }
            (Err(_), None) => self.print("tables are at most as wide as the terminal"),
        }
        CONTINUE
    }

    /// Shows the stages of each given statement, or else of the last one. None of them runs.
    pub(super) fn explain(&mut self, sql: &str) -> CommandResult {
        let text = if sql.is_empty() { self.last_sql.as_str() } else { sql };
        // A text that cannot be split cannot be parsed, and that error shows the position.
        let mut statements = self.session.split(text).unwrap_or_else(|_| vec![text]);
        if sql.is_empty() {
            statements = Vec::from_iter(statements.pop());
        }
        if statements.is_empty() {
            return Err(Error::usage("no query given")
                .hint("example: .explain SELECT count(*) FROM 'logs'"));
        }
        let explained: Vec<_> =
            statements.iter().map(|statement| format!("EXPLAIN STAGES {statement}")).collect();
        Ok(self.run_sql(&explained.join("; ")).then_some(Outcome::Continue))
    }

    pub(super) fn watch(&self, words: &str) -> CommandResult {
        if self.is_agent() {
            return Err(Error::usage("--agent does not support .watch").hint("run the query again"));
        }
        // `.watch 5` and `.watch 500ms SELECT ...`, as in psql.
        let (first, rest) = words.split_once(char::is_whitespace).unwrap_or((words, ""));
        let seconds = first.parse::<u64>().ok().map(Duration::from_secs);
        let interval = seconds.or_else(|| swath_common::units::parse_duration(first).ok());
        let sql = if interval.is_some() { rest.trim() } else { words };
        let sql = if sql.is_empty() { &self.last_sql } else { sql };
        if sql.is_empty() {
            return Err(Error::usage("no statement given")
                .hint("example: .watch SELECT count(*) FROM 'logs'"));
        }
        let interval = interval.unwrap_or(WATCH_INTERVAL);
        watch(&self.session, sql, interval, &self.settings, self.interrupt)?;
        CONTINUE
    }

    /// Opens the last statement in an editor. The edited text becomes the next input line.
    pub(in crate::shell) fn edit(&self) -> CommandResult {
        let editor = ["VISUAL", "EDITOR"].iter().find_map(|name| std::env::var(name).ok());
        let editor = editor.unwrap_or_else(|| DEFAULT_EDITOR.to_string());
        let fail = |error: std::io::Error| {
            Error::usage(format!("cannot run the editor: {error}")).with_code(ErrorCode::IoError)
        };
        let mut file = tempfile::Builder::new().suffix(".sql").tempfile().map_err(fail)?;
        file.write_all(self.last_sql.as_bytes()).map_err(fail)?;
        // On Windows, editors cannot save a file that is open here.
        let path = file.into_temp_path();
        let mut command = crate::console::external_command(
            &format!("{editor} {PATH_ARGUMENT}"),
            self.session.sandbox(),
        )?;
        let status = pass_path(&mut command, &path).status().map_err(fail)?;
        if !status.success() {
            return Err(Error::usage(format!("editor `{editor}` failed: {status}"))
                .hint("set VISUAL or EDITOR to choose an editor"));
        }
        let text = std::fs::read_to_string(&path).map_err(fail)?;
        Ok(Some(Outcome::Edit(text.trim_end().to_string())))
    }

    pub(super) fn read(&mut self, path: &str) -> CommandResult {
        let path = self.path(path);
        self.session.sandbox().check(&path)?;
        self.run_file(&path)
    }

    /// Runs a script until its end, its first error, or a command that exits the shell.
    pub(in crate::shell) fn run_file(&mut self, path: &Path) -> CommandResult {
        let shown = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| {
            let error = Error::usage(format!("cannot read {shown}: {error}"));
            swath_dataset::listing::with_nearest(error, &shown.to_string())
        })?;
        let text = text.trim_start_matches(swath_common::units::BOM);
        if self.depth == DEPTH_MAX {
            return Err(Error::usage(format!(
                "cannot read {shown}: .read is nested more than {DEPTH_MAX} levels deep"
            ))
            .with_code(ErrorCode::LimitExceeded));
        }
        self.depth += 1;
        let outcome =
            self.run_nested(&Script { text: text.to_string(), file: Some(shown.to_string()) });
        self.depth -= 1;
        Ok(outcome)
    }

    /// Loads a file into a table, which is created if it does not exist.
    pub(super) fn import(&mut self, words: &str) -> CommandResult {
        // A quoted table name may contain spaces.
        let quoted = words.strip_suffix('"').and_then(|rest| rest.rfind('"'));
        let at = quoted.or_else(|| Some(words.rfind(char::is_whitespace)? + 1));
        let (path, table) = words.split_at(at.unwrap_or(0));
        if path.is_empty() {
            return Err(Error::usage("`.import` requires a file and a table name")
                .hint("example: .import sales.csv sales"));
        }
        let source = quote_literal(&self.path(path).to_string_lossy());
        let name = unquoted(table);
        let exists = self.session.has_relation(table)
            || self.session.table_names().iter().any(|known| known.eq_ignore_ascii_case(&name));
        let prefix = match exists {
            // The file may have its columns in a different order.
            true => format!("INSERT INTO {table} BY NAME"),
            false => format!("CREATE TABLE {table} AS"),
        };
        Ok(self.run_sql(&format!("{prefix} SELECT * FROM {source}")).then_some(Outcome::Continue))
    }

    pub(super) fn set(&mut self, words: &str) -> CommandResult {
        let sql = match words.split_once(char::is_whitespace) {
            _ if words.is_empty() => ALL_SETTINGS.to_string(),
            None => format!("SHOW {words}"),
            Some((name, value)) => {
                let value = value.trim().trim_start_matches('=').trim().trim_matches('\'');
                format!("SET {} = {}", name.trim_end_matches('='), quote_literal(value))
            }
        };
        Ok(self.run_sql(&sql).then_some(Outcome::Continue))
    }

    pub(super) fn cd(&mut self, path: &str) -> CommandResult {
        let directory = self.path(if path.is_empty() { "~" } else { path });
        self.session.sandbox().check(&directory)?;
        // The files of `.output` and `.once` are opened for each result, and must not move.
        for output in self.once.iter_mut().chain([&mut self.output]) {
            if let Output::File(file) | Output::Append(file) = output
                && !file.to_str().is_some_and(is_url)
                && !is_device(file)
                && let Ok(absolute) = std::path::absolute(file.as_path())
            {
                *file = absolute;
            }
        }
        std::env::set_current_dir(&directory).map_err(|error| {
            Error::usage(format!("cannot change directory to {}: {error}", directory.display()))
                .with_code(ErrorCode::IoError)
        })?;
        CONTINUE
    }

    pub(super) fn open(&mut self, path: &str) -> CommandResult {
        if !path.is_empty() {
            self.session.open_catalog(self.path(path))?;
            // The catalog may have a table named `_`.
            self.register_last_result(false);
            return CONTINUE;
        }
        match self.session.catalog_directory() {
            Some(directory) => self.print(&escape_control(&directory.to_string_lossy(), &[])),
            None => self.print("no catalog is open; to open or create one: .open DIR"),
        }
        CONTINUE
    }

    /// Unquotes a path and expands `~`.
    pub(in crate::shell) fn path(&self, text: &str) -> PathBuf {
        let path = unquoted(text);
        match self.session.home().zip(strip_home(&path)) {
            Some((home, rest)) => home.join(rest.trim_start_matches(std::path::is_separator)),
            None => PathBuf::from(path),
        }
    }

    /// Parses the argument of `.output` or `.once`.
    pub(super) fn output_to(&self, to: &str) -> Result<Output> {
        if let Some(line) = to.strip_prefix('|') {
            return Ok(Output::Command(line.trim().to_string()));
        }
        let path = self.path(to);
        if path.as_os_str().is_empty() || path.as_os_str() == "stdout" {
            return Ok(Output::Terminal);
        }
        if !implies_format(&path) && self.settings.format.is_none() {
            OutputFormat::from_path(&path)?;
        }
        // Fail now rather than after a long query.
        let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
        if let Some(directory) = directory.filter(|directory| !is_url(to) && !directory.is_dir()) {
            return Err(Error::usage(format!("directory {} does not exist", directory.display()))
                .with_code(ErrorCode::UndefinedFile)
                .hint(format!("to create it: .shell {}", mkdir_command(directory))));
        }
        Ok(Output::File(path))
    }

    pub(super) fn keys(&mut self, name: &str) -> CommandResult {
        self.edit_mode = match name {
            "emacs" => EditMode::Emacs,
            "vi" => EditMode::Vi,
            "" => {
                self.print(&format!(
                    "key bindings are {}",
                    if self.edit_mode == EditMode::Vi { "vi" } else { "emacs" }
                ));
                return CONTINUE;
            }
            _ => {
                return Err(Error::usage(format!("unknown key bindings '{name}'"))
                    .hint("use .keys emacs or .keys vi"));
            }
        };
        CONTINUE
    }

    pub(super) fn colors(&mut self, name: &str) -> CommandResult {
        let palette = match name {
            "" => Some(Palette::from_terminal()),
            name => Palette::from_name(name)?,
        };
        self.palette = palette;
        self.settings.table.color = palette.is_some();
        self.settings.report.color = palette.is_some();
        CONTINUE
    }
}

/// Removes the single or double quotes around an argument, if it has them.
pub(super) fn unquoted(text: &str) -> String {
    let text = text.trim();
    let within = |quote: &str| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        Some(inner.replace(&quote.repeat(2), quote))
    };
    within("'").or_else(|| within("\"")).unwrap_or_else(|| text.to_string())
}
