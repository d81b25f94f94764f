//! CTE shadowing: DataFusion rejects a common table expression that has the name of one in an
//! enclosing query, so the inner one is renamed, and its references keep the old name as an alias.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Ident, ObjectName, Query, TableFactor, VisitorMut};

use crate::sql::ast::build;
use crate::sql::ast::visit::walk_mut;

/// Gives such tables of a query new names, and what reads them the old ones as aliases.
pub(crate) fn rename_shadowing_ctes(
    query: &mut Query,
    is_around: impl Fn(&str) -> bool,
    count: &mut usize,
) {
    let Some(mut with) = query.with.take() else { return };
    for idx in 0..with.cte_tables.len() {
        let old = with.cte_tables[idx].alias.name.clone();
        if !is_around(&old.value.to_lowercase()) {
            continue;
        }
        *count += 1;
        let new = Ident::new(format!("swath_{count}_{}", old.value));
        with.cte_tables[idx].alias.name = new.clone();
        let mut readers = Readers { old, new, hidden: Vec::new() };
        let _ = walk_mut(query, &mut readers);
        // One that is not recursive reads the table around it.
        let first = if with.recursive { idx } else { idx + 1 };
        for table in &mut with.cte_tables[first..] {
            let _ = walk_mut(&mut table.query, &mut readers);
        }
    }
    query.with = Some(with);
}

/// Changes the name of a table wherever it is read.
struct Readers {
    old: Ident,
    new: Ident,
    /// For each query around what is visited, whether it has another table of that name.
    hidden: Vec<bool>,
}

impl Readers {
    fn is_old(&self, name: &Ident) -> bool {
        name.value.eq_ignore_ascii_case(&self.old.value)
    }
}

impl VisitorMut for Readers {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let place = query.with.as_ref().and_then(|with| {
            with.cte_tables.iter().position(|table| self.is_old(&table.alias.name))
        });
        if let (Some(place), Some(with)) = (place, &mut query.with)
            && !self.hidden.contains(&true)
        {
            // Up to its own table of that name, and within that one, it reads the one around it.
            let count = if with.recursive { place } else { place + 1 };
            for table in &mut with.cte_tables[..count] {
                let _ = walk_mut(&mut table.query, self);
            }
        }
        self.hidden.push(place.is_some());
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.hidden.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, args: None, .. } = table
            && let [only] = &name.0[..]
            && only.as_ident().is_some_and(|name| self.is_old(name))
            && !self.hidden.contains(&true)
        {
            *name = ObjectName::from(vec![self.new.clone()]);
            alias.get_or_insert_with(|| build::alias(self.old.clone()));
        }
        ControlFlow::Continue(())
    }
}
