//! Statement lowering: statements that DataFusion lacks, or runs incorrectly, are converted into
//! queries or into other statements.

pub(crate) mod copy;
pub(crate) mod copy_from;
pub(crate) mod ddl;
pub(crate) mod dml;
pub(crate) mod external_table;
pub(crate) mod leading_with;
pub(crate) mod maintain;
pub(crate) mod merge;
pub(crate) mod no_effect;
pub(crate) mod on_conflict;
pub(crate) mod prepare;
pub(crate) mod refresh;
pub(crate) mod rename_view;
pub(crate) mod returning;
pub(crate) mod summarize;
pub(crate) mod table_names;
