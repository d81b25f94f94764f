//! Delays the requests that carry a password, after failed logins. The interceptor that checks the
//! password could wait only by blocking a thread.

use std::sync::Arc;
use std::task::{Context, Poll};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use futures::future::{BoxFuture, poll_fn};
use tonic::body::Body;
use tonic::codegen::Service;

use super::connection::Connection;
use crate::client::{Login, Shared};

type Request = http::Request<Body>;

#[derive(Clone)]
pub(super) struct WithLoginDelay<S>(pub S, pub Arc<Shared>);

impl<S> Service<Request> for WithLoginDelay<S>
where
    S: Service<Request, Future: Send> + Clone + Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let WithLoginDelay(mut inner, server) = self.clone();
        let login = user_name(&request).zip(request.extensions().get::<Arc<Connection>>().cloned());
        Box::pin(async move {
            poll_fn(|context| inner.poll_ready(context)).await?;
            let response = match login {
                Some((user, connection)) => {
                    let _turn = connection.login_turn.lock().await;
                    let login = Login { protocol: "flight", peer: connection.peer, user: &user };
                    if let Some(delay) = server.throttle.delay(login) {
                        tokio::time::sleep(delay).await;
                    }
                    inner.call(request)
                }
                None => inner.call(request),
            };
            response.await
        })
    }
}

fn user_name(request: &Request) -> Option<String> {
    let header = request.headers().get("authorization")?.to_str().ok()?;
    let (scheme, credentials) = header.split_once(' ')?;
    scheme.eq_ignore_ascii_case("basic").then(|| decode_credentials(credentials).0)
}

/// The user name and the password of HTTP Basic authentication. Both are empty if it is malformed.
pub(super) fn decode_credentials(credentials: &str) -> (String, String) {
    let bytes = BASE64.decode(credentials.trim_end_matches('=')).unwrap_or_default();
    let text = str::from_utf8(&bytes).unwrap_or_default();
    let (user, password) = text.split_once(':').unwrap_or_default();
    (user.to_string(), password.to_string())
}
