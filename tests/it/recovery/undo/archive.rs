//! `gryadkactl backup --follow`, and what reads its archive.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use etcd_proto::{LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest};

use super::{
    call, contents, exits, follow, has, keys, put, run, time_between_writes, wait_for_archive,
};
use crate::support::{Cluster, Protocol, request, wait_for_log, wait_until};

pub fn files(cluster: &Cluster, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(cluster.dir.path().join("archive")).into_iter().flatten();
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut files =
        Vec::from_iter(paths.filter(|it| it.extension().is_some_and(|it| it == extension)));
    files.sort();
    files
}

pub fn restore(source: &Cluster, target: &Cluster, options: &str, code: i32) -> String {
    let line = format!("restore {}/archive {options}", source.dir.path().display());
    exits(target, line.trim_end(), code)
}

#[test]
fn an_archive_survives_its_follower_and_restores_any_revision() {
    let [cluster, target] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    run(&cluster, "put tree before");
    let metrics = format!("{}:9000", cluster.address);
    let mut follower = follow(&cluster, &format!("--metrics {metrics}"));
    wait_for_archive(&cluster, 1);
    has(&exits(&cluster, "backup --follow archive", 3), "another process");
    let response = request("GET", &format!("http://{metrics}/metrics"), None).unwrap();
    has(response.text(), "\ngryadka_archive_lag_seconds ");
    run(&cluster, "put tree after");
    let lease = call(&cluster, LeaseGrantRequest { id: 0, ttl: 3600 }).id;
    put(&cluster, "lock", "held", lease);
    wait_for_archive(&cluster, put(&cluster, "a", "1", 0));

    // The times of changes do not depend on when they reach the archive.
    follower.kill();
    let good = put(&cluster, "b", "1", 0);
    let (expected, time) = (keys(&cluster, 0), time_between_writes());
    call(&cluster, LeaseRevokeRequest { id: lease });
    run(&cluster, "v3 del --prefix --yes a");
    wait_until("the present is after the archive's end", || {
        let mut preview =
            super::command(&cluster, "v3 revert --prefix  --from archive --to 0s+ago");
        String::from_utf8_lossy(&preview.output().unwrap().stderr)
            .contains("the archive ends before")
    });
    has(
        &exits(&cluster, "v3 revert --prefix  --from archive --to 0s+ago --yes", 2),
        "the archive ends before",
    );
    follower.start().unwrap();
    wait_for_archive(&cluster, good + 2);

    follower.kill();
    (0..3).for_each(|_| _ = put(&cluster, "b", "2", 0));
    run(&cluster, "v3 compact current");
    has(&run(&cluster, "v3 compact current -w json"), "cluster_id");
    follower.start().unwrap();
    wait_for_archive(&cluster, good + 5);
    let periods = wait_for_archive(&cluster, put(&cluster, "c", "1", 0));
    let starts = periods.lines().map(|line| line.split([',', ':']).next().unwrap());
    assert!(starts.eq(["revisions 1 to 6", "gap", "revisions 9 to 10"]), "{periods}");
    follower.kill();
    let all = [files(&cluster, "backup"), files(&cluster, "changes")].concat();
    assert!(all.iter().all(|it| it.metadata().unwrap().permissions().mode() & 0o077 == 0));

    has(&run(&cluster, "v3 history a --from archive"), "\tdelete\ta\n");
    run(&cluster, &format!("v3 revert --prefix  --from archive --to {time} --deleted-only --yes"));
    assert_eq!(contents(&cluster), "a=1 b=2 c=1");

    has(&restore(&cluster, &target, "--at 7", 2), "revision 7 cannot be restored");
    let segment = &files(&cluster, "changes")[0];
    let whole = fs::read(segment).unwrap();
    fs::write(segment, &whole[..whole.len() - 1]).unwrap();
    has(&restore(&cluster, &target, &format!("--at {good}"), 2), "it is damaged");
    has(&exits(&cluster, "backup --verify archive", 2), "it is damaged");
    fs::remove_file(segment).unwrap();
    has(&restore(&cluster, &target, &format!("--at {time}"), 2), "cannot be restored");
    has(&exits(&cluster, "backup --verify archive", 2), "are missing");
    fs::write(segment, whole).unwrap();

    has(&restore(&cluster, &target, &format!("--at {time}"), 0), "all other keys are as of");
    assert_eq!(keys(&target, 0), expected);
    assert_eq!(call(&target, LeaseTimeToLiveRequest { id: lease, keys: false }).granted_ttl, 3600);
    assert_eq!(run(&target, "get tree"), "after\n");
    assert!(put(&target, "new", "", 0) > 1_000_000_010);
}

#[test]
fn a_cluster_that_was_put_back_starts_a_new_period() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let (data, copy) = (cluster.dir.path().join("data"), cluster.dir.path().join("copy"));
    let copy_to = |from: &Path, to: &Path| {
        assert!(
            std::process::Command::new("cp").arg("-a").args([from, to]).status().unwrap().success()
        );
    };
    cluster.kill(0);
    copy_to(&data, &copy);
    cluster = cluster.started();
    put(&cluster, "lost", "first", 0);
    let mut follower = follow(&cluster, "");
    wait_for_archive(&cluster, 2);
    // First the timeline ends with a full backup, and then with a segment.
    for (revision, has_segment) in [(3, true), (5, false)] {
        follower.kill();
        cluster.kill(0);
        fs::remove_dir_all(&data).unwrap();
        copy_to(&copy, &data);
        cluster = cluster.started();
        while put(&cluster, "other", &revision.to_string(), 0) < revision {}
        follower.start().unwrap();
        has(&wait_for_archive(&cluster, revision), &format!("replaced\nrevisions {revision} to"));
        if has_segment {
            wait_for_archive(&cluster, put(&cluster, "lost", "second", 0));
        }
    }
    follower.kill();
    cluster.kill(0);
    fs::remove_dir_all(&data).unwrap();
    cluster = cluster.started();
    put(&cluster, "new", "", 0);
    follower.start().unwrap();
    wait_for_archive(&cluster, 2);
    has(&exits(&cluster, "restore archive --merge keep", 2), "went back, so choose a time");
    has(&exits(&cluster, "restore archive --merge keep --at 2", 2), "several periods");
}

#[test]
fn a_real_etcd_is_followed() {
    let (etcd, target) = (Cluster::etcd(1), Cluster::start(Protocol::Raft, 1));
    let lease = call(&etcd, LeaseGrantRequest { id: 0, ttl: 3600 }).id;
    let first = put(&etcd, "lock", "held", lease);
    let mut follower = follow(&etcd, "");
    wait_for_archive(&etcd, first);
    let good = put(&etcd, "a", "1", 0);
    wait_for_archive(&etcd, put(&etcd, "a", "2", 0));
    restore(&etcd, &target, &format!("--at {good}"), 0);
    assert_eq!(keys(&target, 0), keys(&etcd, good));

    follower.kill();
    let missed = put(&etcd, "a", "3", 0);
    // The outage must be longer than the uncertainty that a restore accepts.
    std::thread::sleep(Duration::from_secs(3));
    let time = time_between_writes();
    follower.start().unwrap();
    wait_for_archive(&etcd, missed);
    has(&restore(&etcd, &target, &format!("--at {time}"), 2), "it was not following");
}

#[test]
fn caspaxos_gets_full_backups_and_old_ones_are_removed() {
    let [cluster, target] = [1; 2].map(|size| Cluster::start(Protocol::Caspaxos, size));
    run(&cluster, "put color green");
    let mut follower = follow(&cluster, "--keep 1s");
    let mut first = None;
    wait_until("the first backup is removed", || {
        first = first.take().or(files(&cluster, "backup").into_iter().next());
        first.as_ref().is_some_and(|first| !first.exists())
    });
    follower.kill();
    has(&run(&cluster, "backup --verify archive"), "; no changes between them");
    has(&restore(&cluster, &target, "", 0), "restoring the full backup");
    assert_eq!(run(&target, "get color"), "green\n");
}

#[test]
fn the_lag_on_caspaxos_is_the_age_of_the_last_full_backup() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let address = format!("{}:9000", cluster.address);
    let follower = follow(&cluster, &format!("--metrics {address}"));
    wait_for_log(&follower, "saved");
    let saved = Instant::now();
    wait_until("the lag grows", || {
        let age = saved.elapsed().as_secs_f64();
        let response = request("GET", &format!("http://{address}/metrics"), None).unwrap();
        let metrics = response.text().to_owned();
        has(&metrics, "\ngryadka_archive_only_full_backups 1\n");
        let lag = metrics.lines().find_map(|it| it.strip_prefix("gryadka_archive_lag_seconds "));
        assert!(lag.unwrap().parse::<f64>().unwrap() >= age - 0.01, "after {age} s: {metrics}");
        age > 1.0
    });
}

#[test]
fn the_first_archive_format_is_restored() {
    let target = Cluster::start(Protocol::Raft, 1);
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases/0.6.0/archive");
    std::os::unix::fs::symlink(archive, target.dir.path().join("archive")).unwrap();
    has(&run(&target, "backup --verify archive"), "revisions 2 to 6, from 2026-12-30T");
    run(&target, "restore archive --at 5");
    assert_eq!(contents(&target), r"a=1 b=2 lock=held \xff=binary");
    let lease = keys(&target, 0)[2].lease;
    assert_eq!(call(&target, LeaseTimeToLiveRequest { id: lease, keys: false }).granted_ttl, 3600);
    assert_eq!(run(&target, "get tree"), "v2\n");
}
