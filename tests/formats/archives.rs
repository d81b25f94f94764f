//! ZIP archives: damage, limits and where they can be read from.

use std::fs;
use std::io::{Cursor, Write};
use std::path::Path;

use swath::{Engine, EngineBuilder, ErrorCode, NoteKind};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::rounds::some_of;

/// Offsets of fields in the local header and in the directory entry of a member.
const FLAGS: (usize, usize) = (6, 8);
const METHOD: (usize, usize) = (8, 10);
const CRC: (usize, usize) = (14, 16);
const LENGTH: (usize, usize) = (22, 24);

pub(crate) fn zip(members: &[(&str, &[u8])]) -> Vec<u8> {
    zip_with(CompressionMethod::DEFLATE, members)
}

fn zip_with(method: CompressionMethod, members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        let options = SimpleFileOptions::default().compression_method(method);
        writer.start_file(*name, options).expect("a new name");
        writer.write_all(bytes).expect("written");
    }
    writer.finish().expect("finished").into_inner()
}

/// Overwrites a field of the only member of an archive.
fn patched(mut archive: Vec<u8>, (local, central): (usize, usize), value: &[u8]) -> Vec<u8> {
    let entry = archive.windows(4).rposition(|bytes| bytes == b"PK\x01\x02").expect("an entry");
    for start in [local, entry + central] {
        archive[start..start + value.len()].copy_from_slice(value);
    }
    archive
}

/// An archive with a CSV file of the numbers below `count`, with about 100 bytes in each row.
fn numbers(count: u64) -> Vec<u8> {
    let padding = "x".repeat(90);
    let rows: String = (0..count).map(|n| format!("{n},{padding}\n")).collect();
    zip_with(CompressionMethod::STORE, &[("a.csv", format!("n,s\n{rows}").as_bytes())])
}

fn sum(engine: &Engine, location: &Path) -> swath::Result<String> {
    let answer = engine.query(&format!("SELECT sum(n) FROM '{}'", location.display()))?;
    Ok(crate::slt::rows(&answer).remove(0).remove(0))
}

/// Sums the column `n` of an archive. The result or the error must contain `expected`.
fn check(builder: EngineBuilder, archive: &[u8], expected: &str) -> Option<ErrorCode> {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("t.zip"), archive).expect("written");
    let result = sum(&builder.build().expect("an engine"), dir.path());
    let found = result.clone().unwrap_or_else(|error| error.to_string());
    assert!(found.contains(expected), "expected {expected}, found {found}");
    result.err().map(|error| error.code())
}

#[test]
fn members_are_read_from_memory_from_a_temporary_file_and_as_a_stream() {
    for count in some_of([10, 100_000, 360_000]) {
        let total = count * (count - 1) / 2;
        let archive = numbers(count);
        assert_eq!(check(Engine::builder().threads(4), &archive, &total.to_string()), None);
        let code = check(Engine::builder(), &patched(archive, CRC, &[0; 4]), "checksum");
        assert_eq!(code, Some(ErrorCode::BadFileFormat));
    }
}

#[test]
fn damaged_and_unsupported_archives_are_errors() {
    let good = || zip(&[("a.csv", b"n\n1\n2\n")]);
    for (archive, expected) in [
        (good()[..60].to_vec(), "truncated or invalid ZIP archive"),
        (patched(good(), LENGTH, &4_u32.to_le_bytes()), "longer than the archive declares"),
        (patched(good(), LENGTH, &9_u32.to_le_bytes()), "shorter than the archive declares"),
        (patched(good(), FLAGS, &[1]), "encrypted ZIP archives are not supported"),
        (patched(good(), METHOD, &[9]), "method 9 (Deflate64) is not supported"),
    ] {
        check(Engine::builder(), &archive, expected);
    }
}

#[test]
fn limits_are_checked_before_decompression() {
    let small = zip(&[("a.csv", b"n\n7\n")]);
    let nest = |inner: &[u8]| zip(&[("inner.zip", inner)]);
    assert_eq!(check(Engine::builder(), &nest(&nest(&small)), "7"), None);
    let large = patched(small.clone(), LENGTH, &1_000_000_000_u32.to_le_bytes());
    for (archive, expected) in [
        (nest(&nest(&nest(&small))), "nested more than 3 levels deep"),
        (nest(&large), "expands to more than 200 times its size"),
        (large, "expands to more than 200 times its size"),
    ] {
        assert_eq!(check(Engine::builder(), &archive, expected), Some(ErrorCode::LimitExceeded));
    }
}

#[test]
fn a_file_replaces_a_member_only_if_it_has_the_same_content() {
    let row_count = 68_000;
    let rows = |n: u64| format!("n,s\n{}", format!("{n},{}\n", "x".repeat(997)).repeat(row_count));
    let archive = zip_with(CompressionMethod::STORE, &[("a.csv", rows(1).as_bytes())]);
    for (beside, expected) in some_of([(1, row_count), (2, 3 * row_count)]) {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("t.zip"), &archive).expect("written");
        fs::write(dir.path().join("a.csv"), rows(beside)).expect("written");
        let found = sum(&Engine::open().expect("an engine"), dir.path()).expect("a sum");
        assert_eq!(found, expected.to_string());
    }
}

#[test]
fn an_extracted_member_that_is_named_like_metadata_is_read_once() {
    for (beside, expected) in [("n\n1\n", "1"), ("n\n2\n", "3")] {
        let dir = tempfile::tempdir().expect("a directory");
        let archive = zip(&[("cargo_manifest.csv", b"n\n1\n")]);
        fs::write(dir.path().join("t.zip"), archive).expect("written");
        fs::write(dir.path().join("cargo_manifest.csv"), beside).expect("written");
        assert_eq!(sum(&Engine::open().expect("an engine"), dir.path()).expect("a sum"), expected);
    }
}

#[test]
fn an_archive_is_read_from_stdin() {
    let archive = zip(&[("k=1/a.csv", b"n\n1\n"), ("k=2/a.csv", b"n\n2\n")]);
    let engine = Engine::builder().stdin(Cursor::new(archive)).build().expect("an engine");
    let answer = engine.query("SELECT k, n FROM stdin ORDER BY k").expect("read");
    assert_eq!(crate::slt::rows(&answer), [["1", "1"], ["2", "2"]]);
}

#[test]
fn stdin_is_read_again_under_each_of_its_names() {
    let row = |n: u32| if n == 300_000 { "a,zz\n".to_string() } else { format!("a,{n}\n") };
    let text = format!("k,x\n{}", (0..900_000).map(row).collect::<String>());
    let archive = zip_with(CompressionMethod::STORE, &[("a.csv", text.as_bytes())]);
    for name in some_of(["stdin", "'-'", "'/dev/stdin'"]) {
        let count = |input: &[u8]| {
            let builder = Engine::builder().stdin(Cursor::new(input.to_vec()));
            builder.build().expect("an engine").query(&format!("SELECT count(x) FROM {name}"))
        };
        for input in [text.as_bytes(), &archive] {
            assert_eq!(crate::slt::rows(&count(input).expect("widened")), [["900000"]], "{name}");
        }
    }
}

#[test]
fn executors_read_the_members_themselves() {
    let builder = crate::cluster::statements::on_cluster(Engine::builder()).expect("an address");
    let engine = builder.build().expect("an engine");
    let answer = engine.query("SELECT sum(n) FROM 'testdata/archives/formats.zip'").expect("read");
    assert!(!answer.notes().iter().any(|note| note.kind == NoteKind::RanHere));
    assert_eq!(crate::slt::rows(&answer), [["31"]]);
}

#[test]
fn a_replaced_archive_is_read_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().cache_dir(dir.path().join("cache")).build().expect("an engine");
    let path = dir.path().join("t.zip");
    for (text, expected) in [(b"n,m\n1,2\n", "1"), (b"m,n\n1,2\n", "2")] {
        fs::write(&path, zip(&[("a.csv", text)])).expect("written");
        assert_eq!(sum(&engine, &path).expect("read"), expected);
    }
}

#[test]
fn writes_into_an_archive_are_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, archive) = (dir.path().join("t.zip"), zip(&[("a.csv", b"n\n1\n")]));
    fs::write(&path, &archive).expect("written");
    let engine = Engine::open().expect("an engine");
    for sql in [
        "COPY (SELECT 2 AS n) TO '{}' (FORMAT csv)",
        "COPY (SELECT 2 AS n) TO '{}' (FORMAT csv, APPEND)",
        "COPY (SELECT 2 AS n) TO '{}/b.csv'",
        "INSERT INTO '{}' VALUES (2)",
    ] {
        let error = engine.query(&sql.replace("{}", &path.to_string_lossy())).expect_err(sql);
        assert!(error.message().contains("ZIP archives are read-only"), "{sql}: {error}");
        assert_eq!(fs::read(&path).expect("read"), archive);
    }
}

#[cfg(unix)]
#[test]
fn an_archive_outside_the_sandbox_is_not_read() {
    let dir = tempfile::tempdir().expect("a directory");
    let (inside, archive) = (dir.path().join("in"), zip(&[("a.csv", b"n\n1\n")]));
    fs::create_dir(&inside).expect("created");
    fs::write(inside.join("t.zip"), &archive).expect("written");
    fs::write(dir.path().join("out.zip"), &archive).expect("written");
    std::os::unix::fs::symlink("../out.zip", inside.join("link.zip")).expect("linked");
    let builder = Engine::builder().roots(std::slice::from_ref(&inside)).expect("a root");
    let engine = builder.build().expect("an engine");
    for location in ["", "t.zip/a.csv", "*.zip/*.csv", "**/*.csv"] {
        assert_eq!(sum(&engine, &inside.join(location)).expect(location), "1");
    }
    for location in ["link.zip", "link.zip/a.csv", "../out.zip/*.csv"] {
        let error = sum(&engine, &inside.join(location)).expect_err(location);
        assert_eq!(error.code(), ErrorCode::InsufficientPrivilege, "{location}: {error}");
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("compressed");
    encoder.finish().expect("compressed")
}

#[test]
fn a_tar_file_is_an_error_unless_it_is_skipped() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().build().expect("an engine");
    let mut tar = vec![0_u8; 2048];
    for (at, bytes) in [(0, &b"a.csv"[..]), (257, &b"ustar  \0"[..]), (512, &b"k,n\na,1\n"[..])] {
        tar[at..at + bytes.len()].copy_from_slice(bytes);
    }
    for (name, bytes) in [("t.tar.gz", gzip(&tar)), ("t.tgz", gzip(&tar)), ("t.tar", tar)] {
        fs::write(dir.path().join(name), bytes).expect("written");
        let error = sum(&engine, &dir.path().join(name)).expect_err(name);
        assert!(error.to_string().contains("a tar archive"), "{error}");
    }
    let path = dir.path().join("t.tar").display().to_string();
    let sql = format!("FROM read_csv('{path}', skip => 1, header => false, ragged => 'reject')");
    assert!(engine.query(&sql).is_ok());
    fs::write(dir.path().join("a.csv"), "n\n5\n").expect("written");
    assert_eq!(sum(&engine, dir.path()).expect("read"), "5");
}

#[test]
fn compression_does_not_decide_whether_a_file_is_a_manifest() {
    let engine = Engine::builder().build().expect("an engine");
    for (manifest, expected) in [("n\n2\n", "3"), ("file,n\na.csv,2\n", "1")] {
        for compressed in ["", "a.csv", "x_manifest.csv"] {
            let dir = tempfile::tempdir().expect("a directory");
            for (name, text) in [("a.csv", "n\n1\n"), ("x_manifest.csv", manifest)] {
                let written = match name == compressed {
                    true => fs::write(dir.path().join(format!("{name}.gz")), gzip(text.as_bytes())),
                    false => fs::write(dir.path().join(name), text),
                };
                written.expect("written");
            }
            assert_eq!(sum(&engine, dir.path()).expect("read"), expected, "{compressed}");
        }
    }
}

#[test]
fn a_bzip2_block_may_be_longer_than_the_sample() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().build().expect("an engine");
    let noise = |row: u64| row.wrapping_mul(0x9e37_79b9_7f4a_7c15).swap_bytes().wrapping_pow(3);
    let csv: fn(u64) -> String = |noise| format!("1,x{noise:x}\r\n");
    let json: fn(u64) -> String = |noise| format!("{{\"n\":1,\"s\":\"x{noise:x}\"}}\n");
    for (name, header, line) in [("a.csv.bz2", "n,s\r\n", csv), ("a.jsonl.bz2", "", json)] {
        let text = String::from_iter((0..60_000).map(|row| line(noise(row))));
        let path = dir.path().join(name);
        let file = fs::File::create(&path).expect("created");
        let mut encoder = bzip2::write::BzEncoder::new(file, bzip2::Compression::best());
        encoder.write_all([header, &text].concat().as_bytes()).expect("written");
        encoder.finish().expect("finished");
        assert_eq!(sum(&engine, &path).expect(name), "60000");
    }
}

#[test]
fn an_empty_bzip2_file_adds_no_column() {
    let dir = tempfile::tempdir().expect("a directory");
    let empty = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::best());
    fs::write(dir.path().join("b.csv.bz2"), empty.finish().expect("finished")).expect("written");
    fs::write(dir.path().join("a.csv"), "n\n5\n").expect("written");
    let engine = Engine::builder().build().expect("an engine");
    let answer = engine.query(&format!("FROM '{}'", dir.path().display())).expect("read");
    assert_eq!(answer.schema().fields().len(), 1);
}
