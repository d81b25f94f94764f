//! The types with which a load parses the columns of its source.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Expr, Ident, RenameSelectItem, Select, SelectItem, Visitor};

use crate::formats::parquet::viewed;
use crate::sql::ast::visit::walk;
use crate::sql::binder::identifiers::sql_of;

/// The types of the target by the lower-case names that its columns have in the source. A column
/// that the query computes says nothing about the source. Nested types are inferred, because a
/// given one would drop the fields that it lacks.
pub(super) fn source_types(query: &DfStatement, target: &[Field]) -> BTreeMap<String, DataType> {
    let mut aliases = Aliases::default();
    if let Some(sql) = sql_of(query) {
        let _ = walk(sql, &mut aliases);
    }
    let scalars =
        target.iter().filter(|it| !it.data_type().is_nested() && !it.data_type().is_null());
    let typed = |field: &Field| Some((aliases.trace(field.name())?, viewed(field.data_type())));
    scalars.filter_map(typed).collect()
}

/// For each SELECT, outermost first: its aliases, with the column that each merely renames.
#[derive(Default)]
struct Aliases(Vec<BTreeMap<String, Option<String>>>);

impl Aliases {
    fn trace(&self, name: &str) -> Option<String> {
        let mut name = name.to_lowercase();
        // A WITH clause comes before the SELECT that reads it, so the order is only a preference.
        let mut unused: BTreeSet<usize> = (0..self.0.len()).collect();
        while let Some(at) = unused.iter().copied().find(|at| self.0[*at].contains_key(&name)) {
            unused.remove(&at);
            name = self.0[at].get(&name)?.clone()?;
        }
        Some(name)
    }
}

impl Visitor for Aliases {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        let lower = |name: &Ident| name.value.to_lowercase();
        let column = |expr: &Expr| match expr {
            Expr::Identifier(name) => Some(lower(name)),
            Expr::CompoundIdentifier(names) => names.last().map(lower),
            _ => None,
        };
        let mut own = BTreeMap::new();
        for item in &select.projection {
            match item {
                SelectItem::ExprWithAlias { expr, alias } => {
                    own.insert(lower(alias), column(expr));
                }
                SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                    let replaced = options.opt_replace.iter().flat_map(|it| &it.items);
                    own.extend(replaced.map(|it| (lower(&it.column_name), column(&it.expr))));
                    let renamed = options.opt_rename.iter().flat_map(|it| match it {
                        RenameSelectItem::Single(one) => std::slice::from_ref(one),
                        RenameSelectItem::Multiple(all) => all.as_slice(),
                    });
                    own.extend(renamed.map(|it| (lower(&it.alias), Some(lower(&it.ident)))));
                }
                _ => {}
            }
        }
        self.0.push(own);
        ControlFlow::Continue(())
    }
}
