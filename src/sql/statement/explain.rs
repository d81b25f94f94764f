//! EXPLAIN. COPY and CREATE TABLE are explained by their query.

use datafusion::common::format::ExplainStatementOptions;
use swath_common::error::{Error, Result};

use super::Statement;
use super::delegated::{Delegated, DelegatedKind};
use crate::ast::build;
use crate::binder::identifiers::written_name;

#[derive(Debug, Clone, PartialEq)]
pub struct Explain {
    pub statement: Statement,
    pub view: ExplainView,
    pub options: ExplainStatementOptions,
}

/// How EXPLAIN shows a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ExplainView {
    /// As a tree of operators, or with ANALYZE as stages.
    #[default]
    Tree,
    /// `EXPLAIN STAGES`: split at its exchanges.
    Stages,
    /// `EXPLAIN (FORMAT json)`: the stages as JSON.
    Json,
}

impl Explain {
    /// Whether it asks for one of DataFusion's formats.
    pub fn is_drawn_by_datafusion(&self) -> bool {
        self.options.verbose || self.options.format.is_some()
    }
}

impl Statement {
    /// The part of the statement that only reads, and a description of the write if there is one.
    ///
    /// # Errors
    /// When there is no such part.
    pub fn reading_part(&self) -> Result<(Statement, Option<String>)> {
        let (query, write) = match self {
            Statement::Query(_) | Statement::Describe(_) => return Ok((self.clone(), None)),
            Statement::Delegated(it) if it.kind == DelegatedKind::Show => {
                return Ok((self.clone(), None));
            }
            Statement::Show(name) => return Ok((Delegated::show(name.clone()), None)),
            Statement::ShowCreate(name) => return Ok((Delegated::show_create(name.clone()), None)),
            Statement::ShowTables => {
                let tables = ["information_schema", "tables"].map(build::name).to_vec();
                return Ok((build::select_table(tables.into()).into(), None));
            }
            Statement::CopyTo(copy) => {
                (Some(copy.query.clone()), format!("Write: {}", copy.target))
            }
            Statement::CopyInto(copy) => {
                (Some(copy.query.clone()), format!("Write: {}", written_name(&copy.table)))
            }
            Statement::CreateTable(table) => match table.as_copy()? {
                Some(copy) => (Some(copy.query), format!("Write: {}", copy.target)),
                None => (table.query.clone(), format!("Create table: {}", table.name)),
            },
            _ => (None, String::new()),
        };
        let query =
            query.ok_or_else(|| Error::sql("cannot explain a statement that contains no query"))?;
        Ok((Statement::Query(query), Some(write)))
    }
}
