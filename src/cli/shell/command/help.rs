//! Help texts: `.help` and `.functions`.

use swath_functions::registry::FunctionDoc;

use super::statements::describe_statements;
use super::{COMMANDS, Command, CommandResult, commands, unknown};
use crate::console::Screen;
use crate::shell::{Paging, Shell};

const KEYS: [(&str, &str); 11] = [
    ("Enter", "Run the statement if it ends with `;`, otherwise start a new line"),
    ("\\G", "Instead of `;`, run the statement and show one value per line"),
    ("\\e", "After a statement, open it in $EDITOR"),
    ("; | COMMAND", "After a statement, pipe its result to a command"),
    ("| COMMAND", "On a line of its own, pipe the last result to a command"),
    ("Tab", "Complete paths, columns, partition values, functions and keywords"),
    ("Up, Down", "Move within the statement, then through the history"),
    ("Ctrl-R", "Search the history (fuzzy)"),
    ("Ctrl-C", "Cancel the running statement, or clear the line"),
    ("Ctrl-L", "Clear the screen"),
    ("Ctrl-D", "Exit the shell"),
];

impl Shell<'_> {
    /// Shows the commands, statements and functions of that name, or else lists all commands.
    pub(super) fn help(&self, name: &str) -> CommandResult {
        if name.is_empty() {
            return self.show(&list_commands(), self.screen(Paging::Always));
        }
        let name = name.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
        let dotted = format!(".{}", name.trim_start_matches('.'));
        let command = commands().find(|command| command.name == dotted);
        let mut parts = Vec::from_iter(
            command.map(|it| format!("{} {}\n  {}\n", it.name, it.arguments, it.help)),
        );
        parts.extend(describe_statements(&name));
        let signatures = self.session.function_signatures();
        if signatures.iter().any(|(function, _)| *function == name) {
            parts.push(describe_functions(&name, &signatures, &self.session.function_docs()));
        }
        if parts.is_empty() {
            return Err(
                unknown(&dotted).hint(format!("to search the functions: .functions {name}"))
            );
        }
        self.show(&parts.join("\n"), self.screen(Paging::Always))
    }
}

fn list_commands() -> String {
    let mut text = String::new();
    for (title, commands) in COMMANDS {
        text += &format!("{title}\n");
        for Command { name, arguments, help, .. } in commands {
            text += &help_lines(&format!("{name} {arguments}"), help);
        }
    }
    text += "Keys and statement endings\n";
    text.extend(KEYS.iter().map(|(keys, help)| help_lines(keys, help)));
    text + "For a statement, a clause or a function: .help copy, .help qualify, .help round\n"
}

/// Breaks text into lines that fit the terminal after an indentation.
pub(super) fn wrap_after(indent: usize, text: &str) -> Vec<String> {
    let width = Screen::from_terminal_or_default().width;
    let room = width.saturating_sub(indent).max(20);
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.is_empty() => line.push_str(word),
            Some(line) if line.len() + 1 + word.len() <= room => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_string()),
        }
    }
    lines
}

/// Formats a name and its description in two columns.
fn help_lines(name: &str, help: &str) -> String {
    const NAME_LEN: usize = 26;
    let (mut name, mut text) = (name, String::new());
    if name.len() > NAME_LEN {
        text += &format!("  {name}\n");
        name = "";
    }
    for line in wrap_after(NAME_LEN + 3, help) {
        text += &format!("  {name:<NAME_LEN$} {line}\n");
        name = "";
    }
    text
}

/// The output of `.functions`, given the name and syntax of every function and macro.
///
/// Without a search term it lists every syntax. A term that is the name of a function shows that
/// function in full; any other term lists the matches with their descriptions.
pub(super) fn describe_functions(
    term: &str,
    signatures: &[(String, String)],
    docs: &[FunctionDoc],
) -> String {
    if term.is_empty() {
        return signatures.iter().map(|(_, syntax)| format!("{syntax}\n")).collect();
    }
    let doc = |name: &str| docs.iter().find(|doc| doc.name == name);
    let summary = |(name, syntax): &(String, String)| {
        let description = doc(name).map_or("", |doc| doc.description.as_str());
        let lines: String = description.lines().map(|line| format!("  {line}\n")).collect();
        format!("{syntax}\n{lines}")
    };
    let Some(exact) = signatures.iter().find(|(name, _)| name == term) else {
        let found =
            signatures.iter().filter(|(name, syntax)| name.contains(term) || syntax.contains(term));
        return found.map(summary).collect();
    };
    let mut text = summary(exact);
    if let Some(doc) = doc(term).filter(|doc| !doc.example.is_empty()) {
        text += &format!("  Example: {}\n", doc.example);
    }
    let names = signatures.iter().map(|(name, _)| name.as_str());
    let others: Vec<&str> = names.filter(|name| *name != term && name.contains(term)).collect();
    if !others.is_empty() {
        text += &format!("\nSee also: {}\n", others.join(", "));
    }
    text
}

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::{check_section, table};

    use super::super::ALIASES;
    use super::*;

    const PAGE: &str = "docs/reference/shell.md";

    #[cfg(feature = "cluster")]
    #[test]
    fn the_manual_lists_every_command() {
        // A copy without the handlers, through which the unit tests would compile the whole engine.
        const ROWS: [Option<[&str; 4]>; 64] = {
            let (mut rows, mut len, mut groups) = ([None; 64], 0, COMMANDS.as_slice());
            while let &[(title, mut commands), ref other_groups @ ..] = groups {
                while let [Command { name, arguments, help, .. }, others @ ..] = commands {
                    rows[len] = Some([title, *name, *arguments, *help]);
                    (len, commands) = (len + 1, others);
                }
                groups = other_groups;
            }
            rows
        };
        let all: Vec<[&str; 4]> = ROWS.into_iter().flatten().collect();
        let groups = all.chunk_by(|[a, ..], [b, ..]| a == b).map(|group| {
            let rows = group.iter().map(|[_, name, arguments, help]| {
                [format!("`{}`", format!("{name} {arguments}").trim_end()), help.to_string()]
            });
            format!("### {}\n\n{}", group[0][0], table(["Command", "Description"], rows))
        });
        check_section(PAGE, "commands", &groups.collect::<Vec<_>>().join("\n"));
    }

    #[test]
    fn the_manual_lists_every_alias_and_key() {
        let aliases = ALIASES.map(|(alias, name)| [format!("`{alias}`"), format!("`{name}`")]);
        check_section(PAGE, "aliases", &table(["Alias", "Command"], aliases));
        let keys = KEYS.map(|(key, help)| [format!("`{key}`"), help.to_string()]);
        check_section(PAGE, "keys", &table(["Input", "Action"], keys));
    }

    #[test]
    fn functions_are_listed_searched_and_described() {
        let signatures = ["my_round", "round"].map(|name| (name.to_string(), format!("{name}(x)")));
        let docs = [FunctionDoc {
            name: "round".into(),
            category: "Math",
            syntax: "round(x)".into(),
            description: "Rounds a number.".into(),
            example: "SELECT round(1.5)".into(),
        }];
        for (term, expected) in [
            ("", "my_round(x)\nround(x)\n"),
            ("roun", "my_round(x)\nround(x)\n  Rounds a number.\n"),
            (
                "round",
                "round(x)\n  Rounds a number.\n  Example: SELECT round(1.5)\n\nSee also: my_round\n",
            ),
            ("my_round", "my_round(x)\n"),
            ("floor", ""),
        ] {
            assert_eq!(describe_functions(term, &signatures, &docs), expected, "{term}");
        }
    }
}
