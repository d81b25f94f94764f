//! Generates the subcommand and flag reference in `docs/reference/cli.md` from the clap definitions.

use clap::{Arg, Command, Subcommand};
use swath_testing::generated_docs::{check_section, table};

use super::args::CSV;
use super::cluster::Role;
use super::invocation::{main_command, subcommands};
use super::subcommands::Task;

const PAGE: &str = "docs/reference/cli.md";

/// Escapes the characters of a help text that Markdown would interpret, except in code spans.
fn to_markdown(help: &str) -> String {
    let parts = help.split('`').enumerate().map(|(idx, part)| match idx % 2 {
        0 => part.replace('*', "\\*").replace('<', "\\<").replace('$', "\\$"),
        _ => part.to_string(),
    });
    parts.collect::<Vec<_>>().join("`")
}

fn flag_row(flag: &Arg) -> [String; 2] {
    let takes_value = flag.get_action().takes_values();
    let short = flag.get_short().map(|short| format!("-{short},"));
    let long = flag.get_long().map(|long| format!("--{long}"));
    let value = flag.get_value_names().and_then(<[_]>::first).filter(|_| takes_value);
    let usage: Vec<String> =
        short.into_iter().chain(long).chain(value.map(ToString::to_string)).collect();
    let mut help = flag.get_help().map(ToString::to_string).unwrap_or_default();
    let choices = flag.get_possible_values();
    if takes_value && !choices.is_empty() {
        let names: Vec<&str> = choices.iter().map(|choice| choice.get_name()).collect();
        help += &format!(" [values: {}]", names.join(", "));
    }
    if let [default] = flag.get_default_values()
        && takes_value
        && !flag.is_hide_default_value_set()
    {
        help += &format!(" [default: {}]", default.to_string_lossy());
    }
    [format!("`{}`", usage.join(" ")), to_markdown(&help)]
}

fn flag_table<'a>(flags: impl Iterator<Item = &'a Arg>) -> String {
    table(["Argument", "Description"], flags.filter(|flag| !flag.is_hide_set()).map(flag_row))
}

/// One section for each subcommand below `command` that has no subcommands of its own.
fn sections(path: &str, command: &Command) -> Vec<String> {
    if command.has_subcommands() {
        let below = |sub: &Command| sections(&format!("{path} {}", sub.get_name()), sub);
        return command.get_subcommands().flat_map(below).collect();
    }
    vec![format!("### {path}\n\n{}.\n\n{}", about(command), flag_table(command.get_arguments()))]
}

fn about(command: &Command) -> String {
    to_markdown(&command.get_about().map(ToString::to_string).unwrap_or_default())
}

#[test]
fn the_manual_lists_every_subcommand() {
    let rows = subcommands().into_iter().map(|command| {
        let mut named = command.clone().bin_name(format!("swath {}", command.get_name()));
        let usage = named.render_usage().to_string().replace(" [OPTIONS]", "");
        let usage = usage.trim_start_matches("Usage: ").replace(['<', '>'], "");
        [format!("`{usage}`"), about(&command)]
    });
    check_section(PAGE, "subcommands", &table(["Subcommand", "Description"], rows));
}

#[test]
fn the_manual_lists_every_flag() {
    let main = main_command();
    // The CSV flags are read options, which `docs/reference/options.md` lists.
    let is_csv = |flag: &&Arg| flag.get_help_heading() == Some(CSV);
    check_section(PAGE, "flags", &flag_table(main.get_arguments().filter(|flag| !is_csv(flag))));
    let all = subcommands();
    let with_flags = |is_in_section: fn(&str) -> bool| {
        let commands = all.iter().filter(|command| is_in_section(command.get_name()));
        let pages = commands.flat_map(|it| sections(&format!("swath {}", it.get_name()), it));
        Vec::from_iter(pages).join("\n")
    };
    let own_flags = all.iter().filter(|it| Task::has_subcommand(it.get_name())).flat_map(|task| {
        let is_borrowed = |flag: &&Arg| task.get_name() == "watch" && flag.get_id() == "every";
        let flags = task.get_arguments().chain(main.get_arguments().filter(is_borrowed));
        flags.filter(|flag| !flag.is_positional()).map(|flag| {
            let [usage, help] = flag_row(flag);
            [format!("`{}`", task.get_name()), usage, help]
        })
    });
    check_section(
        PAGE,
        "subcommand-flags",
        &table(["Subcommand", "Flag", "Description"], own_flags),
    );
    let serve = all.iter().filter(|command| command.get_name() == "serve");
    check_section(PAGE, "serve-flags", &flag_table(serve.flat_map(Command::get_arguments)));
    check_section(PAGE, "cluster-flags", &with_flags(Role::has_subcommand));
}
