//! The status of a cluster, and the text by which it lists a statement.

use std::sync::{Arc, OnceLock};

use swath_common::error::Result;
use swath_common::secrets::mask_secrets;
use swath_sql::parser::split_statements;

use super::Cluster;
use super::errors::unexpected_reply;
use crate::network::flight_actions::{ActionRequest, ActionResponse};
use crate::status::ClusterStatus;

const LABEL_CHARS_MAX: usize = 200;

/// A statement of a script.
#[derive(Debug, Default)]
pub(super) struct StatementLabel {
    script: Arc<str>,
    index: Option<usize>,
    text: OnceLock<String>,
}

impl StatementLabel {
    /// Its start on one line, without secrets. The first call reads the whole script.
    pub(super) fn text(&self) -> &str {
        self.text.get_or_init(|| {
            let own = self.index.and_then(|at| split_statements(&self.script).get(at).copied());
            let masked = mask_secrets(own.unwrap_or(&self.script));
            let line = Vec::from_iter(masked.split_whitespace()).join(" ");
            line.chars().take(LABEL_CHARS_MAX).collect()
        })
    }
}

impl Cluster {
    /// The same cluster, whose status lists the jobs as those of this statement of a script.
    #[must_use]
    pub fn for_statement(self, script: &Arc<str>, index: Option<usize>) -> Self {
        let label = StatementLabel { script: Arc::clone(script), index, text: OnceLock::new() };
        Cluster { label: Arc::new(label), ..self }
    }

    /// Asks the scheduler, and then each of its executors.
    ///
    /// # Errors
    /// When the scheduler cannot be reached.
    pub async fn status(&self) -> Result<ClusterStatus> {
        let ActionResponse::Status(mut status) = self.ask_scheduler(ActionRequest::Status).await?
        else {
            return Err(unexpected_reply("the status"));
        };
        let questions = status.executors.iter_mut().map(|executor| async {
            let response = self.ask_executor(&executor.address, &ActionRequest::Describe).await;
            if let Some(ActionResponse::Process(process)) = response {
                executor.process = Some(process);
            }
        });
        futures::future::join_all(questions).await;
        Ok(status)
    }
}
