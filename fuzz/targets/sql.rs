//! Any text is SQL that is answered, or an error: no crash, no hang, no file outside the roots.
#![no_main]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;
use std::time::Duration;

use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use swath::Engine;

/// As that of the program: a statement that asks for too much at once fails.
#[global_allocator]
static ALLOCATOR: Bounded = Bounded;

struct Bounded;

// SAFETY: calls are handed to the system's allocator as they came.
unsafe impl GlobalAlloc for Bounded {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        swath::parts::granted(layout.size(), 0, || unsafe { System.alloc(layout) })
    }

    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        unsafe { System.dealloc(old, layout) }
    }
}

fn engine() -> &'static Engine {
    static ENGINE: OnceLock<(Engine, tempfile::TempDir)> = OnceLock::new();
    let (engine, _) = ENGINE.get_or_init(|| {
        let dir = tempfile::tempdir().expect("a folder");
        std::fs::write(dir.path().join("t.csv"), "id,name,day\n1,a,2024-01-01\n2,,\n")
            .expect("a file");
        std::env::set_current_dir(dir.path()).expect("the folder");
        let builder = Engine::builder().threads(1).whole_process().memory("100MB").expect("a size");
        let builder = builder.timeout(Duration::from_secs(2));
        let builder = builder.roots(&[dir.path().to_path_buf()]).expect("the folder");
        // Panics below the session are errors of the statement: libFuzzer must not see them.
        std::panic::set_hook(Box::new(|_| {}));
        (builder.build().expect("an engine"), dir)
    });
    engine
}

fuzz_target!(|data: &[u8]| {
    let Ok(sql) = std::str::from_utf8(data) else { return };
    let session = engine().session();
    let _ = session.query("SET swath.planning_limit = '1s'");
    let Ok(answer) = session.query_stream(sql, &swath::Params::new(), &swath::Handle::default())
    else {
        return;
    };
    let _ = answer.take(100).try_for_each(|batch| batch.map(drop));
});

/// Values at which types end.
const EDGES: [&str; 24] = [
    "NULL",
    "0",
    "-1",
    "2147483647",
    "-2147483648",
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551615",
    "1e308",
    "'nan'::DOUBLE",
    "0.00000000000000000000000000000000000001",
    "99999999999999999999999999999999999999",
    "''",
    "'ß😀'",
    "'%'",
    "true",
    "[]",
    "[NULL, [1]]",
    "{a: 1}",
    "DATE '9999-12-31'",
    "TIMESTAMP '0001-01-01'",
    "INTERVAL '178000000 years'",
    "(SELECT 1)",
    "count(*)",
];

// Most changes of bytes end in the parser; a statement with another value or another word of its own is planned and run.
fuzz_mutator!(|data: &mut [u8], len: usize, len_max: usize, seed: u32| {
    let [how, first, second, _] = seed.to_le_bytes().map(usize::from);
    let text = String::from_utf8_lossy(&data[..len]).into_owned();
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let mut parts: Vec<&[u8]> = text.as_bytes().chunk_by(|a, b| is_word(a) && is_word(b)).collect();
    let begins = |at: &usize| {
        if how % 3 == 0 { parts[*at][0].is_ascii_digit() } else { is_word(&parts[*at][0]) }
    };
    let words: Vec<usize> = (0..parts.len()).filter(begins).collect();
    if how % 3 == 2 || words.is_empty() {
        return fuzzer_mutate(data, len, len_max);
    }
    let other = if how % 6 == 1 {
        parts[words[second % words.len()]]
    } else {
        EDGES[second % EDGES.len()].as_bytes()
    };
    parts[words[first % words.len()]] = other;
    let changed = parts.concat();
    let len = changed.len().min(len_max);
    data[..len].copy_from_slice(&changed[..len]);
    len
});
