//! Identifiers, and the names that a statement mentions.
//!
//! An unquoted identifier stands for its lower-case form. A name matches exactly if it can, and
//! otherwise regardless of case.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, ObjectNamePart,
    Query, RenameSelectItem, Select, SelectItem, Visit, Visitor, WildcardAdditionalOptions,
};
use swath_common::error::{Error, ErrorCode, Result};

use crate::ast::visit::{visit_expressions, walk};
use crate::statement::Statement;

/// The last parts of all names that a statement mentions in its expressions, in lower case.
pub(crate) fn mentioned(statement: &impl Visit) -> HashSet<String> {
    let mut names = HashSet::new();
    let _ = visit_expressions(statement, |expr| {
        let name = match expr {
            Expr::Identifier(ident) => Some(ident),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        names.extend(name.map(|name| name.value.to_lowercase()));
        ControlFlow::<()>::Continue(())
    });
    names
}

/// The lower-case names of the columns that wildcards exclude, replace or rename.
pub fn mentioned_in_wildcards(statement: &Statement) -> HashSet<String> {
    struct Names(Vec<Ident>);

    impl Visitor for Names {
        type Break = ();

        fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
            for item in &select.projection {
                if let SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) =
                    item
                {
                    self.0.extend(list_named_columns(options));
                }
            }
            ControlFlow::Continue(())
        }
    }

    let mut names = Names(Vec::new());
    let _ = walk(statement, &mut names);
    names.0.iter().map(|name| name.value.to_lowercase()).collect()
}

fn list_named_columns(options: &WildcardAdditionalOptions) -> Vec<Ident> {
    let excluded = match &options.opt_exclude {
        Some(ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => &[],
    };
    let renamed = match &options.opt_rename {
        Some(RenameSelectItem::Single(item)) => std::slice::from_ref(item),
        Some(RenameSelectItem::Multiple(items)) => items,
        None => &[],
    };
    let mut names = Vec::from_iter(excluded.iter().filter_map(|name| name_parts(name).pop()));
    names.extend(renamed.iter().map(|item| item.ident.clone()));
    if let Some(except) = &options.opt_except {
        names.push(except.first_element.clone());
        names.extend_from_slice(&except.additional_elements);
    }
    let replaced = options.opt_replace.iter().flat_map(|replace| &replace.items);
    names.extend(replaced.map(|item| item.column_name.clone()));
    names
}

/// The names of the CTEs that a query defines, in lower case.
pub(crate) fn ctes_of(query: &Query) -> impl Iterator<Item = String> {
    let with = query.with.iter().flat_map(|with| &with.cte_tables);
    with.map(|cte| cte.alias.name.value.to_lowercase())
}

/// The exact name that an identifier stands for.
pub fn normalize(ident: &Ident) -> String {
    if ident.quote_style.is_some() { ident.value.clone() } else { ident.value.to_ascii_lowercase() }
}

/// Whether two names differ at most in case.
pub fn is_same_name(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other) || !one.is_ascii() && one.to_lowercase() == other.to_lowercase()
}

pub fn name_parts(name: &ObjectName) -> Vec<Ident> {
    name.0.iter().filter_map(ObjectNamePart::as_ident).cloned().collect()
}

/// `[[database.]schema.]table`
pub fn table_reference(name: &ObjectName) -> Result<TableReference> {
    match &name_parts(name)[..] {
        [table] => Ok(TableReference::bare(normalize(table))),
        [schema, table] => Ok(TableReference::partial(normalize(schema), normalize(table))),
        [database, schema, table] => {
            Ok(TableReference::full(normalize(database), normalize(schema), normalize(table)))
        }
        _ => Err(Error::sql(format!("the table name {name} has too many parts"))
            .with_code(ErrorCode::SyntaxError)),
    }
}

/// A name without quotes, its parts joined by periods.
pub fn written_name(name: &ObjectName) -> String {
    let parts = name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str()));
    parts.collect::<Vec<_>>().join(".")
}

/// The name under which a view is stored. It includes the schema, unless that is the default one.
pub fn view_key(name: &ObjectName) -> String {
    let key = written_name(name).to_lowercase();
    let qualifier = ["", "", "public.", "datafusion.public."].get(name.0.len()).unwrap_or(&"");
    key.strip_prefix(qualifier).unwrap_or(&key).to_string()
}

/// The ON, USING or NATURAL constraint of a join, if its kind has one.
pub(crate) fn constraint_of(join: &Join) -> Option<&JoinConstraint> {
    match &join.join_operator {
        JoinOperator::Join(constraint)
        | JoinOperator::Inner(constraint)
        | JoinOperator::Left(constraint)
        | JoinOperator::LeftOuter(constraint)
        | JoinOperator::Right(constraint)
        | JoinOperator::RightOuter(constraint)
        | JoinOperator::FullOuter(constraint)
        | JoinOperator::Semi(constraint)
        | JoinOperator::LeftSemi(constraint)
        | JoinOperator::RightSemi(constraint)
        | JoinOperator::Anti(constraint)
        | JoinOperator::LeftAnti(constraint)
        | JoinOperator::RightAnti(constraint) => Some(constraint),
        _ => None,
    }
}
