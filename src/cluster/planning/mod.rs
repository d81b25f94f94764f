//! From a local plan to the stages of jobs: what runs where, with which exchanges and how many tasks.

pub(crate) mod broadcast;
pub(crate) mod distribute;
pub(crate) mod explain;
pub(crate) mod holistic;
pub(crate) mod measured_join;
mod outline;
pub(crate) mod placement;
pub(crate) mod seal;
pub(crate) mod stage_plan;
pub(crate) mod task_size;
