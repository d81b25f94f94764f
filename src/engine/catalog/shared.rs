//! The providers and functions that a program has registered for all sessions of a catalog.
//!
//! Each statement begins with the latest of them, also in a transaction. A registration is replaced
//! in one step, so no statement finds its name missing. A session's own tables and functions hide
//! them.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use datafusion::catalog::{TableFunctionImpl, TableProvider};
use datafusion::logical_expr::{AggregateUDF, ScalarUDF, WindowUDF};
use datafusion::prelude::SessionContext;
use parking_lot::Mutex;
use swath_sql::types::logical::LogicalTypes;

use super::session_catalog::SessionCatalog;

#[derive(Debug, Default)]
pub(crate) struct SharedRegistry(Mutex<Arc<Registrations>>);

/// By lower-case name.
#[derive(Debug, Clone, Default)]
pub(crate) struct Registrations {
    pub(crate) tables: BTreeMap<String, SharedTable>,
    pub(crate) functions: BTreeMap<String, Arc<Function>>,
}

#[derive(Debug, Clone)]
pub(crate) struct SharedTable {
    pub(crate) name: String,
    pub(crate) provider: Arc<dyn TableProvider>,
    pub(crate) logical_types: LogicalTypes,
}

/// A function of the program.
#[derive(Debug)]
pub(crate) enum Function {
    Scalar(ScalarUDF),
    Aggregate(AggregateUDF),
    Window(WindowUDF),
    Table(Arc<dyn TableFunctionImpl>),
}

/// What one session has of the functions of the program.
#[derive(Default)]
pub(super) struct SessionFunctions {
    /// The lower-case names of those that were registered in the session itself.
    own: HashSet<String>,
    shared: Arc<Registrations>,
}

impl SharedRegistry {
    pub(crate) fn latest(&self) -> Arc<Registrations> {
        Arc::clone(&self.0.lock())
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Registrations)) {
        change(Arc::make_mut(&mut self.0.lock()));
    }
}

impl Function {
    /// Takes the place of a function of the same kind and name.
    fn add_to(&self, context: &SessionContext, name: &str) {
        match self {
            Function::Scalar(function) => context.register_udf(function.clone()),
            Function::Aggregate(function) => context.register_udaf(function.clone()),
            Function::Window(function) => context.register_udwf(function.clone()),
            Function::Table(function) => context.register_udtf(name, Arc::clone(function)),
        }
    }
}

fn remove_from(context: &SessionContext, name: &str) {
    context.deregister_udf(name);
    context.deregister_udaf(name);
    context.deregister_udwf(name);
    context.deregister_udtf(name);
}

impl SessionCatalog {
    /// The shared provider that a key refers to, unless a table or a view hides it.
    pub(crate) fn shared_table(&self, key: &str) -> Option<Arc<dyn TableProvider>> {
        let provider = Arc::clone(&self.snapshot()?.shared.tables.get(key)?.provider);
        (!self.has_session_relation(key) && self.stored_kind(key).is_none()).then_some(provider)
    }

    /// Adds a function to the session itself, beside any of another kind with its lower-case name.
    pub(crate) fn add_function(&self, name: &str, function: &Function) {
        let mut functions = self.functions.lock();
        if functions.own.insert(name.to_string()) && functions.shared.functions.contains_key(name) {
            remove_from(self.context(), name);
        }
        self.record_udf();
        function.add_to(self.context(), name);
    }

    /// Removes the session's own functions with a lower-case name, which uncovers a shared one.
    pub(crate) fn remove_function(&self, name: &str) {
        let mut functions = self.functions.lock();
        functions.own.remove(name);
        self.record_udf();
        remove_from(self.context(), name);
        if let Some(shared) = functions.shared.functions.get(name) {
            shared.add_to(self.context(), name);
        }
    }

    /// Follows the changes of a registry.
    pub(super) fn sync_shared(&self, registry: &SharedRegistry) {
        let mut functions = self.functions.lock();
        let now = registry.latest();
        let before = std::mem::replace(&mut functions.shared, Arc::clone(&now));
        if Arc::ptr_eq(&before, &now) {
            return;
        }
        for table in now.tables.values() {
            self.default_schema().logical_types.set(&table.provider, table.logical_types.clone());
        }
        let names =
            HashSet::<&String>::from_iter(before.functions.keys().chain(now.functions.keys()));
        for name in names.into_iter().filter(|name| !functions.own.contains(*name)) {
            let old = before.functions.get(name);
            let new = now.functions.get(name);
            let kind = |function: &Arc<Function>| std::mem::discriminant(function.as_ref());
            if old.is_some() && old.map(kind) != new.map(kind) {
                remove_from(self.context(), name);
            }
            if let Some(new) = new
                && !old.is_some_and(|old| Arc::ptr_eq(old, new))
            {
                self.record_udf();
                new.add_to(self.context(), name);
            }
        }
    }

    /// Gives a new session the functions of another.
    pub(super) fn copy_functions(&self, from: &SessionCatalog) {
        if !from.has_udfs() {
            return;
        }
        self.record_udf();
        self.functions.lock().own = from.functions.lock().own.clone();
        let state = from.context().state();
        for function in state.scalar_functions().values() {
            self.context().register_udf(function.as_ref().clone());
        }
        for function in state.aggregate_functions().values() {
            self.context().register_udaf(function.as_ref().clone());
        }
    }
}
