//! What an export has: the tables of an attached database, or all objects of the session's own that
//! are not temporary.

use datafusion::catalog::MemTable;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::format_first;
use swath_sql::ast::{ObjectName, build};
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::table_names::{MAIN_SCHEMA, quote_name};
use swath_storage::catalog::Kind;

use crate::catalog::ddl::{check_no_secret, stored_macro_definitions};
use crate::catalog::memory_tables::table_declarations;
use crate::catalog::names::{DATABASE, DEFAULT_SCHEMA, RelationName, qualified_name};
use crate::catalog::stored::enter_catalog;
use crate::catalog::temporary_tables::HIDING_SCHEMA;
use crate::planner::Planner;
use crate::planner::definitions::create_statement;
use crate::runtime::databases::{self, StoredTables};

const NAMES_SHOWN_MAX: usize = 5;

#[derive(Default)]
pub(super) struct Contents {
    /// The statements that create what tables may use.
    pub(super) definitions: Vec<String>,
    pub(super) tables: Vec<ExportedTable>,
    /// The statements that create the views.
    pub(super) views: Vec<String>,
}

pub(super) struct ExportedTable {
    /// Its name in a query.
    pub(super) source: ObjectName,
    /// `None` for the default schema of its database.
    schema: Option<String>,
    name: String,
    pub(super) declared: Declarations,
}

impl ExportedTable {
    pub(super) fn shown(&self) -> String {
        Vec::from_iter(self.schema.iter().chain([&self.name]).cloned()).join(".")
    }

    /// Its name in the scripts.
    pub(super) fn qualified_name(&self) -> String {
        Vec::from_iter(self.schema.iter().chain([&self.name]).map(|it| quote_name(it))).join(".")
    }
}

impl Contents {
    pub(super) async fn find(planner: &mut Planner<'_>, database: Option<&str>) -> Result<Self> {
        match database.filter(|name| !name.eq_ignore_ascii_case(DATABASE)) {
            Some(name) => Contents::find_attached(planner, name).await,
            None => Contents::find_own(planner).await,
        }
    }

    async fn find_attached(planner: &Planner<'_>, name: &str) -> Result<Self> {
        let executor = &planner.executor;
        let _paused = executor.timer.pause();
        let database = executor.storage.attachments.get(name)?;
        let default_schema = database.default_schema().map(str::to_string);
        let StoredTables { tables, denied } = databases::lock_tables(executor, database).await?;
        // Without them, the export would be incomplete, and would delete their earlier copies.
        if !denied.is_empty() {
            let names = denied.into_iter().map(|(schema, table)| format!("{schema}.{table}"));
            let names = format_first(names, NAMES_SHOWN_MAX);
            return Err(Error::sql(format!("permission denied to export {names}"))
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("grant the user SELECT on each table, and USAGE on its schema")
                .hint("to export one schema, attach the database with (SCHEMA 'name')"));
        }
        // An empty export would delete the earlier one.
        if tables.is_empty() {
            return Err(Error::sql(format!("database `{name}` has no tables to export"))
                .with_code(ErrorCode::UndefinedTable)
                .hint("to export a view: COPY (FROM database.view) TO 'file.parquet'"));
        }
        let mut contents = Contents::default();
        for (schema, table) in tables {
            let source = ObjectName::from([name, &schema, &table].map(build::name).to_vec());
            let is_default =
                default_schema.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&schema));
            let schema = (!is_default).then_some(schema);
            if let Some(schema) = &schema {
                contents.add_schema(schema);
            }
            let declared = Declarations::default();
            contents.tables.push(ExportedTable { source, schema, name: table, declared });
        }
        Ok(contents)
    }

    async fn find_own(planner: &mut Planner<'_>) -> Result<Self> {
        let catalog = planner.catalog;
        enter_catalog(catalog, &mut planner.executor)?;
        let mut contents = Contents::default();
        for schema in catalog.schema_names() {
            contents.add_schema(&schema);
        }
        for (sequence, is_in_session) in catalog.sequences() {
            if !is_in_session || !catalog.has_catalog() {
                contents.definitions.push(sequence.remainder().to_sql());
            }
        }
        contents.definitions.extend(stored_macro_definitions(catalog)?);
        let macros = catalog.temporary_macros();
        contents.definitions.extend(macros.values().filter_map(|it| it.source.clone()));
        for relation in catalog.relation_names() {
            if !relation.is_internal() && !catalog.is_temporary(&relation.key()) {
                contents.add_relation(planner, relation).await?;
            }
        }
        // As for an attached database. A forgotten `--catalog` is the likely cause.
        if contents.definitions.is_empty()
            && contents.tables.is_empty()
            && contents.views.is_empty()
        {
            return Err(Error::sql("the database has nothing to export")
                .with_code(ErrorCode::UndefinedTable)
                .hint("to export a catalog, start swath with --catalog")
                .hint("to export an attached database: EXPORT DATABASE name TO 'directory'"));
        }
        for definition in contents.definitions.iter().chain(&contents.views) {
            check_no_secret(Kind::View, definition)?;
        }
        Ok(contents)
    }

    fn add_schema(&mut self, name: &str) {
        let statement = format!("CREATE SCHEMA {}", quote_name(name));
        if ![DEFAULT_SCHEMA, MAIN_SCHEMA, HIDING_SCHEMA].contains(&name)
            && !self.definitions.contains(&statement)
        {
            self.definitions.push(statement);
        }
    }

    /// Skips the entries of a served directory, and the tables that a program has registered.
    async fn add_relation(&mut self, planner: &Planner<'_>, relation: RelationName) -> Result<()> {
        let catalog = planner.catalog;
        let key = relation.key();
        let reference = relation.reference();
        match catalog.relation_kind(&key) {
            Some(Kind::View) => self.views.extend(create_statement(catalog, &key).await?),
            Some(_) => {
                let provider = catalog.context().table_provider(reference.clone()).await?;
                if !catalog.is_stored(&reference) && !provider.is::<MemTable>() {
                    return Ok(());
                }
                self.tables.push(ExportedTable {
                    source: qualified_name(&relation.schema, build::name(&relation.name)),
                    schema: (relation.schema != DEFAULT_SCHEMA).then_some(relation.schema),
                    name: relation.name,
                    declared: table_declarations(catalog, &reference).await?,
                });
            }
            None => {}
        }
        Ok(())
    }
}
