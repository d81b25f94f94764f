//! A cluster in the process of the tests.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use swath::Engine;
use swath::cluster::{
    ExecutorOptions, Key, Running, SchedulerOptions, run_executor, run_scheduler,
};

/// Starts a scheduler and two executors, which run until the process exits. Returns the address.
pub(super) fn start(writable: &[PathBuf]) -> String {
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
        let listen = (Ipv4Addr::LOCALHOST, 0).into();
        let options = SchedulerOptions {
            listen,
            advertise: None,
            jobs_dir: None,
            allowed_dirs: Vec::new(),
            key: Key::default(),
        };
        let started = move |running: Running| {
            sender.send(running.address.to_string()).expect("someone waits");
        };
        let never = std::future::pending();
        runtime.block_on(run_scheduler(options, started, never)).expect("it runs");
    });
    let scheduler = receiver.recv().expect("an address");
    let (sender, receiver) = std::sync::mpsc::channel();
    for number in 1..=2 {
        let (scheduler, sender, writable) = (scheduler.clone(), sender.clone(), writable.to_vec());
        std::thread::spawn(move || {
            let dir = tempfile::tempdir().expect("a folder");
            let runtime = tokio::runtime::Builder::new_multi_thread()
                .enable_all()
                .build()
                .expect("a runtime");
            let options = ExecutorOptions {
                scheduler,
                listen: IpAddr::V4(Ipv4Addr::LOCALHOST),
                port: 0,
                advertise: None,
                name: Some(number.to_string()),
                cores: 2,
                memory_bytes: Some(2 << 30),
                work_dir: dir.path().into(),
                is_whole_process: false,
                allowed_dirs: Vec::new(),
                writable_dirs: writable,
                objects: crate::stores::objects::objects(),
                key: Key::default(),
            };
            let started = move |_| sender.send(()).expect("someone waits");
            let executor = run_executor(options, started, || false);
            runtime.block_on(executor).expect("it runs");
        });
    }
    receiver.recv().expect("one executor");
    receiver.recv().expect("two executors");
    // The executors may not have registered yet.
    let session = Engine::open().expect("an engine").session();
    let both = || session.connect(Some(&scheduler)).is_ok_and(|members| members.len() == 2);
    for _ in 0..200 {
        if both() {
            return scheduler;
        }
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    panic!("the executors did not come");
}
