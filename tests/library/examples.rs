//! Runs the programs in `examples/`. They are included as modules, because linking each is slow.

#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/convert.rs"]
mod convert;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/import.rs"]
mod import;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/profile.rs"]
mod profile;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/provider.rs"]
mod provider;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/report.rs"]
mod report;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/service.rs"]
mod service;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/threads.rs"]
mod threads;

fn printed(run: impl FnOnce(&mut Vec<u8>) -> Result<(), Box<dyn std::error::Error>>) -> String {
    let mut out = Vec::new();
    run(&mut out).expect("the example runs");
    String::from_utf8(out).expect("UTF-8")
}

#[test]
fn profile_describes_files_and_columns() {
    let text = printed(|out| profile::profile("testdata/sales", out));
    for part in ["CSV: ", "173 rows\n", "quantity BIGINT: 0.0% NULL, from \"1\" to \"9\"\n"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn convert_writes_parquet() {
    let dir = tempfile::tempdir().expect("a directory");
    let target = dir.path().join("it's.parquet").display().to_string();
    let text = printed(|out| convert::convert("testdata/sales", &target, out));
    assert!(text.contains("wrote 173 rows"), "{text}");
    let text = printed(|out| profile::profile(&target, out));
    assert!(text.starts_with("Parquet: ") && text.contains("173 rows\n"), "{text}");
}

#[test]
fn report_compares_years() {
    let text = printed(|out| report::report("testdata/sales", "2024", out));
    let first = "south: 6753.77 (+29.5%) from 24 orders of chair, desk, lamp, rug, shelf\n";
    assert!(text.starts_with(first), "{text}");
    let text = printed(|out| report::report("testdata/sales", "2023", out));
    assert_eq!(text.matches("(new)").count(), 4, "{text}");
}

#[test]
fn import_adds_a_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let catalog = dir.path().join("inventory").display().to_string();
    printed(|out| import::import("testdata/sales", &catalog, out));
    let text = printed(|out| import::import("testdata/sales", &catalog, out));
    assert_eq!(text.matches("+00").count(), 2, "{text}");
}

#[tokio::test]
async fn service_answers_each_line() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("binds");
    let address = listener.local_addr().expect("an address");
    let engine = swath::Engine::open().expect("opens");
    let total = engine.query("SELECT sum(amount) FROM 'testdata/sales' WHERE region = 'north'");
    let total: String = total.and_then(|it| it.scalar()).expect("a sum");
    tokio::spawn(service::serve(listener, engine, std::time::Duration::from_secs(600)));
    let (mut client, mut reply) =
        (tokio::net::TcpStream::connect(address).await.expect("connects"), String::new());
    client.write_all(b"north\nnowhere\n").await.expect("sends");
    client.shutdown().await.expect("ends");
    client.read_to_string(&mut reply).await.expect("reads");
    assert!(reply.starts_with(&format!("{total}\n0")), "{reply}");
}

#[tokio::test]
async fn provider_is_joined_with_a_directory() {
    let mut out = Vec::new();
    provider::compare("testdata/sales", &mut out).await.expect("the example runs");
    let expected = "north has reached its target\nsouth has missed its target\n";
    assert_eq!(String::from_utf8_lossy(&out), expected);
}

#[test]
fn threads_fill_one_table() {
    let text = printed(|out| threads::summarize("testdata/sales", out));
    let sql = "SELECT region || ': ' || round(sum(amount) * if(region = 'north', 1.2, 1.1))::BIGINT
               FROM 'testdata/sales' WHERE region IN ('north', 'south') GROUP BY region ORDER BY region";
    let expected =
        crate::slt::rows(&swath::Engine::open().expect("opens").query(sql).expect("rows"));
    assert_eq!(Vec::from_iter(text.lines()), expected.concat());
}
