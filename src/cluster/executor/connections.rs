//! One connection to each other executor, which all small shuffle fetches share.
//!
//! Such a fetch reads its block to the end, so it cannot hold up the others. A broken connection
//! is opened again by its next request.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballista_core::client::BallistaClient;
use ballista_core::client_pool::{BallistaClientPool, PooledClient};
use ballista_core::error::Result;
use ballista_core::extension::BallistaConfigGrpcEndpoint;
use ballista_core::utils::GrpcClientConfig;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// By host and port.
#[derive(Default)]
pub(super) struct Connections(Mutex<HashMap<(String, u16), Connection>>);

struct Connection {
    client: Arc<OnceCell<BallistaClient>>,
    used_at: Instant,
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.lock().keys()).finish()
    }
}

impl Connections {
    fn client_of(&self, host: &str, port: u16) -> Arc<OnceCell<BallistaClient>> {
        let mut connections = self.0.lock();
        let now = Instant::now();
        let new = || Connection { client: Arc::default(), used_at: now };
        let connection = connections.entry((host.to_string(), port)).or_insert_with(new);
        connection.used_at = now;
        Arc::clone(&connection.client)
    }
}

#[async_trait::async_trait]
impl BallistaClientPool for Connections {
    async fn acquire(
        &self,
        host: &str,
        port: u16,
        config: &GrpcClientConfig,
        endpoint: Option<Arc<BallistaConfigGrpcEndpoint>>,
    ) -> Result<PooledClient> {
        self.evict_idle().await;
        let connect = || {
            BallistaClient::try_new(
                host,
                port,
                config.max_message_size,
                config.use_tls,
                endpoint,
                config.io_retries_times,
                config.io_retry_wait_time_ms,
                config.initial_connection_window_size,
                config.initial_stream_window_size,
            )
        };
        let client = self.client_of(host, port).get_or_try_init(connect).await?.clone();
        Ok(PooledClient::new(client, Box::new(drop)))
    }

    async fn evict_idle(&self) {
        self.0.lock().retain(|_, connection| connection.used_at.elapsed() < IDLE_TIMEOUT);
    }
}
