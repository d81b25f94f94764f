//! Streaming shuffle I/O, in Ballista's file layout and over its transport.
//!
//! Ballista's own writer buffers and copies the output of a task, and keeps running when the task
//! is canceled. Its reader holds whole remote files in memory, outside the memory limit.

mod reader;
mod writer;

pub(super) use self::reader::{detach_buffers, use_streaming_readers};
pub(super) use self::writer::StageWriter;
