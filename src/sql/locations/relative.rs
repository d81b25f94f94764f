//! Relative locations in stored definitions, which must not depend on the working directory.

use std::ops::ControlFlow;
use std::path::{MAIN_SEPARATOR, Path};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, ObjectNamePart, TableFactor, VisitorMut,
};

use super::sources::takes_locations;
use crate::common::platform::paths::{path_text, strip_home, with_slashes};
use crate::sql::ast::build;
use crate::sql::ast::visit::walk_mut;
use crate::sql::statement::Statement;

/// Makes the relative locations of a statement absolute. `base` is absolute and has no links.
/// Returns whether there were any.
pub(crate) fn anchor_locations(
    statement: &mut Statement,
    base: &Path,
    is_table: &dyn Fn(&str) -> bool,
) -> bool {
    let mut anchor = Anchor { base, is_table, has_changed: false };
    let _ = walk_mut(statement, &mut anchor);
    anchor.has_changed
}

struct Anchor<'a> {
    base: &'a Path,
    is_table: &'a dyn Fn(&str) -> bool,
    has_changed: bool,
}

impl Anchor<'_> {
    fn absolute(&mut self, location: &str) -> Option<String> {
        if matches!(location, "" | "stdin" | "-")
            || strip_home(location).is_some()
            || location.contains("://")
            || Path::new(location).is_absolute()
        {
            return None;
        }
        let location = with_slashes(location);
        let (mut base, mut rest) = (self.base, location.trim_start_matches("./"));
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
}

impl VisitorMut for Anchor<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        let TableFactor::Table { name, args, .. } = table else { return ControlFlow::Continue(()) };
        if let Some(args) = args {
            if takes_locations(&name.to_string().to_lowercase())
                && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(first))) =
                    args.args.first_mut()
            {
                self.anchor_argument(first);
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
