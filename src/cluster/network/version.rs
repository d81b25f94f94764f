//! All processes of a cluster must run one version, because plans are encoded by position.
//!
//! Each request names its version as the user agent, which the scheduler checks. A scheduler of
//! 0.1.4 or earlier does not, so an executor also asks.

use swath_common::error::{Error, ErrorCode, Result};
use tonic::{Code, Request, Status};

use super::flight_actions::{ActionRequest, ActionResponse, connect, send_action};
use super::key::Key;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The version of a process that does not say.
const UNNAMED: &str = "0.1.4 or earlier";
const AGENT_PREFIX: &str = "swath/";
const HINT: &str = "install the same version on all machines";

pub(crate) fn user_agent() -> String {
    format!("{AGENT_PREFIX}{VERSION}")
}

/// Refuses the request of an executor or a client with another version. The message is plain text,
/// which every version can show.
pub(crate) fn check_request(request: Request<()>) -> Result<Request<()>, Status> {
    let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
    let named = agent.and_then(|agent| agent.strip_prefix(AGENT_PREFIX)?.split(' ').next());
    match named.unwrap_or(UNNAMED) {
        VERSION => Ok(request),
        other => Err(Status::failed_precondition(format!("{}; {HINT}", mismatch(VERSION, other)))),
    }
}

/// Fails if a scheduler has another version. Whether it can be reached is left to the caller.
pub(crate) async fn check_scheduler(address: &str, key: &Key) -> Result<()> {
    let Ok(channel) = connect(address, key).await else { return Ok(()) };
    let version = match send_action(channel, &ActionRequest::Version).await {
        Ok(ActionResponse::Version(version)) if version != VERSION => version,
        Err(status) if status.code() == Code::InvalidArgument => UNNAMED.to_string(),
        _ => return Ok(()),
    };
    Err(Error::data(format!("cannot register at {address}: {}", mismatch(&version, VERSION)))
        .with_code(ErrorCode::ConnectionFailure)
        .hint(HINT))
}

fn mismatch(scheduler: &str, peer: &str) -> String {
    format!("the scheduler runs swath {scheduler}, and this process runs {peer}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(agent: &str) -> Option<String> {
        let mut request = Request::new(());
        request.metadata_mut().insert("user-agent", agent.parse().expect("a header"));
        check_request(request).err().map(|status| status.message().to_string())
    }

    #[test]
    fn only_the_same_version_is_accepted() {
        assert_eq!(refusal(&format!("{} tonic/0.14.2", user_agent())), None);
        for (agent, version) in [("swath/9.0.1 tonic/0.14.2", "9.0.1"), ("tonic/0.14.2", UNNAMED)] {
            let message = refusal(agent).expect("a refusal");
            assert!(message.contains(VERSION) && message.contains(version), "{message}");
        }
    }
}
