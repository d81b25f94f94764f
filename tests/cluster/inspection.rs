//! Executors inspect files as the client would.

use swath::{Engine, Session};

use crate::rounds::some_of;

fn outcome(session: &Session, sql: &str) -> String {
    match session.query(sql) {
        Ok(answer) => format!("{:?} {:?}", crate::slt::rows(&answer), answer.notes()),
        Err(error) => error.to_string(),
    }
}

#[test]
fn an_odd_file_gives_the_local_columns_notes_and_errors() {
    let csv = "id,name,price\n1,a,1.5\n2,b,2.5\n";
    let json = "{\"id\":1,\"name\":\"a\"}\n";
    for (extension, usual, odd) in some_of([
        ("csv", csv, csv.as_bytes()),
        ("csv", csv, b"id;name;price\n3;c;3,5\n"),
        ("csv", csv, b"3,c,3.5\n4,d,4.5\n"),
        ("csv", csv, b"id,name,price,more\n3,c,3.5,x\n"),
        ("csv", csv, b"Report\n\nid,name,price\n3,caf\xe9,3.5\n4,d,1\nTotal,,4.5\n"),
        ("csv", csv, b"id,name,price\nx,c,3.5\n"),
        ("csv", csv, b"id,name,price\n3,c,3.5\n4,d,4.5,more,more\n"),
        ("csv", csv, b""),
        ("jsonl", json, b"{\"id\":\"x\",\"more\":[1]}\n"),
        ("jsonl", json, b"{\"id\":1}\n{\"id\":\n"),
    ]) {
        let dir = tempfile::tempdir().expect("a directory");
        for number in 0..80 {
            let bytes = if number == 57 { odd } else { usual.as_bytes() };
            std::fs::write(dir.path().join(format!("{number}.{extension}")), bytes)
                .expect("written");
        }
        compare(&dir.path().display().to_string());
    }
}

#[test]
fn parquet_files_with_several_schemas_give_the_local_result() {
    let dir = tempfile::tempdir().expect("a directory");
    let location = dir.path().display().to_string();
    let local = Engine::open().expect("an engine");
    for number in 0..80 {
        let columns = match number {
            31 => "i::INT AS id, 'x' AS more",
            57 => "i / 2 AS id",
            _ => "i AS id",
        };
        let sql = format!(
            "COPY (SELECT {columns} FROM range({number}, 90) t(i)) TO '{location}/{number}.parquet'"
        );
        local.query(&sql).expect(&sql);
    }
    compare(&location);
    std::fs::write(dir.path().join("60.parquet"), "PAR1 cut").expect("written");
    compare(&location);
}

fn compare(location: &str) {
    for sql in ["DESCRIBE 'DIR'", "FROM 'DIR' ORDER BY ALL", "SELECT count(*), max(id) FROM 'DIR'"]
    {
        let cluster = super::statements::on_cluster(Engine::builder()).expect("an address");
        let [remote, local] = [cluster, Engine::builder()].map(|builder| {
            let session = builder.build().expect("an engine").session();
            session.query("SET swath.threshold_divisor = 1000000").expect("a setting");
            outcome(&session, &sql.replace("DIR", location))
        });
        assert_eq!(remote, local, "{sql}");
    }
}
