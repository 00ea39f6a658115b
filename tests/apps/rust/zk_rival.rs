// zk_rival HOST:PORT: contends with the Lock of zookeeper-client, or the LeaderLatch of the crate zookeeper.
// tests/interop/test_one_lock.py describes its input and output.
use std::collections::HashMap;
use std::sync::{mpsc, Arc};
use std::time::Duration;

use zookeeper::recipes::leader::LeaderLatch;
use zookeeper_client::{Acls, Client, CreateMode, LockOptions, LockPrefix};

fn lock(hosts: &str, path: &str, hold: impl FnOnce()) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _context = runtime.enter(); // dropping the guard spawns a task
    let client = runtime.block_on(Client::connect(hosts)).unwrap();
    let parents = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let options = LockOptions::new(Acls::anyone_all()).with_ancestor_options(parents).unwrap();
    let prefix = LockPrefix::new_curator(path, "lock-").unwrap();
    let held = runtime.block_on(client.lock(prefix, b"", options)).unwrap();
    hold();
    runtime.block_on(client.delete(held.lock_path(), None)).unwrap();
}

fn latch(hosts: &str, id: &str, path: &str, hold: impl FnOnce()) {
    let client = zookeeper::ZooKeeper::connect(hosts, Duration::from_secs(60), |_| {}).unwrap();
    let latch = LeaderLatch::new(Arc::new(client), id.into(), path.into());
    latch.start().unwrap();
    while !latch.has_leadership() {
        std::thread::sleep(Duration::from_millis(2));
    }
    hold();
    latch.stop().unwrap();
}

fn main() {
    let hosts = std::env::args().nth(1).unwrap();
    let mut drops = HashMap::new();
    for line in std::io::stdin().lines() {
        let words: Vec<String> = line.unwrap().split(' ').map(String::from).collect();
        let [verb, id, recipe, path] = <[String; 4]>::try_from(words).unwrap();
        if verb == "drop" {
            drops.remove(&id);
            continue;
        }
        let (sender, dropped) = mpsc::channel::<()>();
        drops.insert(id.clone(), sender);
        let hosts = hosts.clone();
        std::thread::spawn(move || {
            let hold = || {
                println!("holds {id}");
                dropped.recv().unwrap_err();
            };
            if recipe == "Lock" { lock(&hosts, &path, hold) } else { latch(&hosts, &id, &path, hold) }
        });
    }
}
