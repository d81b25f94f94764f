//! Relative locations in stored definitions, which must not depend on the working directory.

use std::ops::ControlFlow;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, ObjectNamePart, Spanned, TableFactor,
    VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Span;
use swath_common::platform::paths::{path_text, strip_home, with_slashes};
use swath_dataset::listing::is_stdin;

use super::sources::takes_locations;
use crate::ast::build;
use crate::ast::inspect::text_in;
use crate::ast::visit::walk_mut;
use crate::desugar::derived_tables::{expand_table_names, parse_table_name};
use crate::parser::location_parameters;
use crate::statement::{Statement, nested};

/// Where the relative locations of a definition start.
#[derive(Debug, Clone, PartialEq)]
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
    anchor_by_span(statement, &|_| Some(base), is_table)
}

/// The same where each string has its own base directory, or none.
pub(crate) fn anchor_by_span<'a>(
    statement: &mut Statement,
    base_of: &'a dyn Fn(Span) -> Option<&'a BaseDirectory>,
    is_table: &'a dyn Fn(&str) -> bool,
) -> bool {
    let mut anchor = Anchor { base_of, is_table, has_changed: false, nested_depth: 0 };
    let _ = walk_mut(statement, &mut anchor);
    anchor.has_changed
}

/// Whether a location is a path that starts in the working directory.
pub fn is_relative(location: &str) -> bool {
    !(location.is_empty()
        || is_stdin(location)
        || strip_home(location).is_some()
        || location.contains("://")
        || location_parameters::key_of(location).is_some()
        || Path::new(location).is_absolute())
}

struct Anchor<'a> {
    base_of: &'a dyn Fn(Span) -> Option<&'a BaseDirectory>,
    is_table: &'a dyn Fn(&str) -> bool,
    has_changed: bool,
    /// Above zero within a DESCRIBE or a SUMMARIZE.
    nested_depth: usize,
}

impl VisitorMut for Anchor<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.nested_depth += usize::from(nested::query_mut(table).is_some());
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.nested_depth -= usize::from(nested::query_mut(table).is_some());
        self.anchor_table(table);
        ControlFlow::Continue(())
    }
}

impl Anchor<'_> {
    fn absolute(&mut self, location: &str, span: Span) -> Option<String> {
        if !is_relative(location) {
            return None;
        }
        let location = with_slashes(location);
        let base = (self.base_of)(span).filter(|it| it.is_explicit || self.nested_depth == 0)?;
        let mut base = base.path.as_path();
        let mut rest = location.trim_start_matches("./");
        while let Some((below, parent)) = rest.strip_prefix("../").zip(base.parent()) {
            (base, rest) = (parent, below);
        }
        self.has_changed = true;
        Some(path_text(&base.join(rest)))
    }

    fn anchor_argument(&mut self, argument: &mut Expr) {
        let absolute = match argument {
            Expr::Value(it) => {
                it.value.clone().into_string().and_then(|text| self.absolute(&text, it.span))
            }
            Expr::Identifier(it) if it.quote_style == Some('"') => {
                self.absolute(&it.value, it.span)
            }
            Expr::Array(list) => {
                return list.elem.iter_mut().for_each(|item| self.anchor_argument(item));
            }
            Expr::Nested(start)
            | Expr::BinaryOp { left: start, op: BinaryOperator::StringConcat, .. } => {
                return self.anchor_argument(start);
            }
            _ => None,
        };
        if let Some(absolute) = absolute {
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
                    has_directory || !is_prefix && parse_table_name(text).is_none()
                };
                if text_in(name).is_some_and(is_location)
                    && (self.base_of)(name.span()).is_some_and(|base| base.is_explicit)
                {
                    self.anchor_argument(name);
                }
            }
        }
    }

    fn anchor_table(&mut self, table: &mut TableFactor) {
        let TableFactor::Table { name, args, .. } = table else { return };
        if let Some(args) = args {
            if let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(first))) = args.args.first_mut()
            {
                let function = name.to_string().to_lowercase();
                if takes_locations(&function) {
                    self.anchor_argument(first);
                } else if function == "query_table" || function == "summary" {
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
            if is_location && let Some(absolute) = self.absolute(&ident.value, ident.span) {
                (ident.value, ident.quote_style) = (absolute, Some('\''));
            }
        }
    }
}
