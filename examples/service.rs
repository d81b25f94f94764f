//! An async service: it answers each line that a client sends with the sales of that region.
//!
//! Run it with `cargo run --example service`, and then `echo north | nc localhost 7878`.

use std::time::Duration;

use swath::{Engine, params};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const SQL: &str = "SELECT coalesce(sum(amount), 0) FROM 'testdata/sales' WHERE region = $region";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let listener = TcpListener::bind("127.0.0.1:7878").await?;
    Ok(serve(listener, Engine::open()?, Duration::from_secs(2)).await?)
}

pub(crate) async fn serve(
    listener: TcpListener,
    engine: Engine,
    limit: Duration,
) -> std::io::Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        tokio::spawn(answer(client, engine.session(), limit));
    }
}

async fn answer(
    mut client: TcpStream,
    session: swath::Session,
    limit: Duration,
) -> std::io::Result<()> {
    let (input, mut output) = client.split();
    let mut lines = BufReader::new(input).lines();
    while let Some(region) = lines.next_line().await? {
        let values = params! { "region" => &region };
        // The timeout drops the future, which cancels the statement.
        let reply = match tokio::time::timeout(limit, session.query_async(SQL, &values)).await {
            Ok(answer) => answer.and_then(|it| it.scalar()).unwrap_or_else(|it| it.to_string()),
            Err(_) => "timed out".to_string(),
        };
        output.write_all(format!("{reply}\n").as_bytes()).await?;
    }
    Ok(())
}
