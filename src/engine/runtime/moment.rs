//! The moment at which one attempt at a statement reads other databases.

use swath_formats::sqlite::Transactions;

/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Moment {
    #[cfg(feature = "databases")]
    pub(crate) postgres: swath_postgres::Snapshots,
    pub(crate) sqlite: Transactions,
    /// Whether it is that of an enclosing statement, which ends it.
    is_borrowed: bool,
}

/// What the attempts at a statement leave to each other about those databases.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    #[cfg(feature = "databases")]
    postgres: swath_postgres::Findings,
}

impl Findings {
    pub(crate) fn begin_moment(&self) -> Moment {
        Moment {
            #[cfg(feature = "databases")]
            postgres: swath_postgres::Snapshots::new(self.postgres.clone()),
            sqlite: Transactions::default(),
            is_borrowed: false,
        }
    }
}

impl Moment {
    /// The same moment, for nested statements.
    pub(crate) fn borrow(&self) -> Self {
        Moment { is_borrowed: true, ..self.clone() }
    }

    /// Unlocks the SQLite files. That must precede the outcome, because the process may end then.
    pub(crate) fn end(&self) {
        if !self.is_borrowed {
            self.sqlite.close();
        }
    }
}
