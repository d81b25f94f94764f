//! Any text is a location that is listed, or an error, and never leaves the sandbox.
#![no_main]

use std::path::PathBuf;
use std::sync::OnceLock;

use libfuzzer_sys::fuzz_target;
use swath::parts::location::{StorageContext, list};
use swath::parts::{Objects, Sandbox};

fn storage() -> &'static (StorageContext, PathBuf, tempfile::TempDir) {
    static STORAGE: OnceLock<(StorageContext, PathBuf, tempfile::TempDir)> = OnceLock::new();
    STORAGE.get_or_init(|| {
        let dir = tempfile::tempdir().expect("a folder");
        for folder in ["a/year=2024", "a/year=2025", "b"] {
            std::fs::create_dir_all(dir.path().join(folder)).expect("made");
            std::fs::write(dir.path().join(folder).join("f.csv"), "x\n1\n").expect("written");
        }
        let root = dir.path().canonicalize().expect("there");
        std::env::set_current_dir(&root).expect("the folder");
        let sandbox = Sandbox::new(std::slice::from_ref(&root)).expect("a folder");
        let objects = Objects::default();
        objects.set_trace(|request| panic!("a store outside the sandbox was asked: {request}"));
        let home = Some(root.join("b"));
        let storage = StorageContext { home, sandbox, objects, ..StorageContext::default() };
        (storage.confined(), root, dir)
    })
}

fuzz_target!(|data: &[u8]| {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let (storage, root, _) = storage();
    let Ok(listing) = list(&[text.to_string()], storage) else { return };
    for file in &listing.files {
        let path = file.path().expect("local").canonicalize().expect("there");
        assert!(path.starts_with(root), "{text:?} gave {path:?}");
    }
});
