//! Relative locations in stored definitions, which must not depend on the working directory.

use std::ops::ControlFlow;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, ObjectNamePart, TableFactor, VisitorMut,
};
use swath_common::platform::paths::{path_text, strip_home, with_slashes};
use swath_dataset::listing::is_stdin;

use super::has_file_extension;
use super::sources::{parse_nested_statement, takes_locations};
use crate::ast::build;
use crate::ast::inspect::text_in;
use crate::ast::visit::walk_mut;
use crate::desugar::derived_tables::expand_table_names;
use crate::parser::{self, location_parameters};
use crate::statement::Statement;

/// Where the relative locations of a definition start.
#[derive(Debug)]
pub struct BaseDirectory {
    /// It is absolute and has no links.
    pub path: PathBuf,
    /// Whether the definition names it. Otherwise it is the catalog, and does not apply within
    /// `query_table`, `summary`, DESCRIBE and SUMMARIZE: older catalogs have such definitions for
    /// files in the working directory.
    pub is_explicit: bool,
}

/// Makes the relative locations of a statement absolute. Returns whether there were any.
pub fn anchor_locations(
    statement: &mut Statement,
    base: &BaseDirectory,
    is_table: &dyn Fn(&str) -> bool,
) -> bool {
    // In a macro, the argument of `query_table` may be a parameter.
    if base.is_explicit && !statement.is_template() {
        expand_table_names(statement);
    }
    let mut anchor = Anchor { base, is_table, has_changed: false };
    let _ = walk_mut(statement, &mut anchor);
    anchor.has_changed
}

struct Anchor<'a> {
    base: &'a BaseDirectory,
    is_table: &'a dyn Fn(&str) -> bool,
    has_changed: bool,
}

impl Anchor<'_> {
    fn absolute(&mut self, location: &str) -> Option<String> {
        if location.is_empty()
            || is_stdin(location)
            || strip_home(location).is_some()
            || location.contains("://")
            || location_parameters::key_of(location).is_some()
            || Path::new(location).is_absolute()
        {
            return None;
        }
        let location = with_slashes(location);
        let (mut base, mut rest) = (self.base.path.as_path(), location.trim_start_matches("./"));
        while let Some((below, parent)) = rest.strip_prefix("../").zip(base.parent()) {
            (base, rest) = (parent, below);
        }
        self.has_changed = true;
        Some(path_text(&base.join(rest)))
    }

    fn anchor_argument(&mut self, argument: &mut Expr) {
        let location = match argument {
            Expr::Value(literal) => literal.value.clone().into_string(),
            Expr::Identifier(ident) if ident.quote_style == Some('"') => Some(ident.value.clone()),
            Expr::Array(list) => {
                return list.elem.iter_mut().for_each(|item| self.anchor_argument(item));
            }
            Expr::Nested(start)
            | Expr::BinaryOp { left: start, op: BinaryOperator::StringConcat, .. } => {
                return self.anchor_argument(start);
            }
            _ => None,
        };
        if let Some(absolute) = location.and_then(|location| self.absolute(&location)) {
            *argument = build::text(absolute);
        }
    }

    /// The same for the argument of `query_table` in a macro, which may also name a table. If it
    /// `is_prefix`, the rest of the name follows, so only a directory identifies a location.
    fn anchor_table_name(&mut self, argument: &mut Expr, is_prefix: bool) {
        match argument {
            Expr::Array(list) => {
                list.elem.iter_mut().for_each(|item| self.anchor_table_name(item, false));
            }
            Expr::Nested(inner) => self.anchor_table_name(inner, is_prefix),
            Expr::BinaryOp { left, op: BinaryOperator::StringConcat, .. } => {
                self.anchor_table_name(left, true);
            }
            name => {
                let is_location = |text: &str| {
                    let has_directory = text.contains(['/', MAIN_SEPARATOR]) && !text.contains('"');
                    has_directory || !is_prefix && has_file_extension(text)
                };
                if text_in(name).is_some_and(is_location) {
                    self.anchor_argument(name);
                }
            }
        }
    }

    /// The text of a nested DESCRIBE or SUMMARIZE with absolute locations, if it has relative ones.
    fn anchor_nested_statement(&self, table: &TableFactor) -> Option<String> {
        let mut nested = parse_nested_statement(table).filter(|_| self.base.is_explicit)?;
        let has_changed =
            parser::with_stack(|| anchor_locations(&mut nested, self.base, self.is_table));
        let print = |statement: Statement| match statement {
            Statement::Describe(query) => Some(format!("DESCRIBE {query}")),
            Statement::Summarize(query) => Some(format!("SUMMARIZE {query}")),
            _ => None,
        };
        let printed = has_changed.then_some(nested).and_then(print)?;
        // Some syntax is printed with another meaning: `- -a` becomes a comment.
        let reprinted = print(parser::parse(&printed).ok()?.pop()?)?;
        (reprinted == printed).then(|| location_parameters::unmark(&printed))
    }
}

impl VisitorMut for Anchor<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        let nested = self.anchor_nested_statement(table);
        let TableFactor::Table { name, args, .. } = table else { return ControlFlow::Continue(()) };
        if let Some(args) = args {
            if let Some(text) = nested {
                args.args = vec![build::argument(build::text(text))];
                self.has_changed = true;
            } else if let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(first))) =
                args.args.first_mut()
            {
                let function = name.to_string().to_lowercase();
                if takes_locations(&function) {
                    self.anchor_argument(first);
                } else if function == "query_table" && self.base.is_explicit {
                    self.anchor_table_name(first, false);
                }
            }
        } else if let [ObjectNamePart::Identifier(ident)] = &mut name.0[..] {
            let is_location = match ident.quote_style {
                Some('\'') => true,
                Some(_) => {
                    ident.value.contains(['/', MAIN_SEPARATOR, '.', '*'])
                        && !(self.is_table)(&ident.value)
                }
                None => false,
            };
            if is_location && let Some(absolute) = self.absolute(&ident.value) {
                (ident.value, ident.quote_style) = (absolute, Some('\''));
            }
        }
        ControlFlow::Continue(())
    }
}
