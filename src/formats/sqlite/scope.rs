//! The SQLite transactions of one attempt at a statement.

use std::sync::{Arc, Weak};

#[cfg(feature = "sqlite")]
use parking_lot::Mutex;
use swath_common::commit_point::{CommitPoint, interrupted};
use swath_common::error::Result;
use swath_common::interruption::check_interruption;

#[cfg(feature = "sqlite")]
use super::transaction::Transaction;

/// Keeps the transactions of a statement open. Its clones share them.
#[derive(Debug, Clone, Default)]
pub struct Transactions(Arc<Open>);

#[derive(Debug, Default)]
struct Open {
    /// By file. All scans of the file see one state.
    #[cfg(feature = "sqlite")]
    shared: Mutex<Vec<(String, Arc<Transaction>)>>,
    /// Those that end with their scan.
    #[cfg(feature = "sqlite")]
    others: Mutex<Vec<Weak<Transaction>>>,
}

impl Transactions {
    /// For the scans of a statement, which lasts as long as `alive` does.
    pub fn scope(&self, commit_point: &CommitPoint, alive: &Arc<()>) -> Scope {
        let statement = Some((commit_point.clone(), Arc::downgrade(alive)));
        Scope { open: Arc::downgrade(&self.0), statement }
    }

    /// Unlocks all files, without waiting for the tasks of the statement to be dropped.
    pub fn close(&self) {
        #[cfg(feature = "sqlite")]
        {
            let shared = std::mem::take(&mut *self.0.shared.lock());
            let others = std::mem::take(&mut *self.0.others.lock());
            shared.iter().for_each(|(_, transaction)| transaction.close());
            others.iter().filter_map(Weak::upgrade).for_each(|transaction| transaction.close());
        }
    }
}

/// What a scan knows of its statement. A plan can outlive that, so this keeps no file open.
#[derive(Debug, Clone, Default)]
#[cfg_attr(not(feature = "sqlite"), expect(dead_code))]
pub struct Scope {
    open: Weak<Open>,
    statement: Option<(CommitPoint, Weak<()>)>,
}

impl Scope {
    /// Fails if the statement is canceled or has ended.
    pub fn check(&self) -> Result<()> {
        match &self.statement {
            Some((_, alive)) if alive.strong_count() == 0 => Err(interrupted()),
            Some((commit_point, _)) => commit_point.check(),
            None => check_interruption(),
        }
    }

    /// The transaction for a scan. Scans that give the same key share one.
    #[cfg(feature = "sqlite")]
    pub(super) fn find_or_begin(
        &self,
        key: Option<String>,
        begin: impl FnOnce() -> Result<Transaction>,
    ) -> Result<Arc<Transaction>> {
        let (Some(open), Some((commit_point, _))) = (self.open.upgrade(), &self.statement) else {
            return begin().map(Arc::new);
        };
        let begin = || swath_common::interruption::run_interruptibly(Some(commit_point), begin);
        let Some(key) = key else {
            let transaction = Arc::new(begin()?);
            let mut others = open.others.lock();
            others.retain(|other| other.strong_count() > 0);
            others.push(Arc::downgrade(&transaction));
            return Ok(transaction);
        };
        let mut shared = open.shared.lock();
        if let Some((_, known)) = shared.iter().find(|(known, _)| *known == key) {
            return Ok(Arc::clone(known));
        }
        let transaction = Arc::new(begin()?);
        shared.push((key, Arc::clone(&transaction)));
        Ok(transaction)
    }
}
