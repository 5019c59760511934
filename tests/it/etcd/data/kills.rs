//! A kill between any two changes of the directory loses nothing.

use super::servers::{ETCD, GRYADKA};
use crate::support::site::Site;
use crate::support::{wait_for_end, wait_until};

fn site_with_a_key(server: &str) -> Site {
    let site = Site::of(1);
    let mut server = site.serve(server, 1, "");
    site.ctl(1, "put a 1");
    site.ctl(1, "snapshot save back.db");
    site.stop(&mut server);
    site.shell("mv 1 stopped").unwrap();
    site
}

#[test]
fn a_conversion_is_killed_at_each_step() {
    let site = site_with_a_key(ETCD);
    for count in 1.. {
        site.shell("rm -rf 1; cp -a stopped 1").unwrap();
        let mut doomed = site.start_doomed(1, "", count);
        let is_done = |log: String| log.contains("starting in cluster");
        wait_until("a kill, or the replica", || !doomed.is_running() || is_done(doomed.log()));
        doomed.kill();
        let _server = site.serve(GRYADKA, 1, "");
        assert_eq!(site.ctl(1, "get a"), "a\n1\n", "killed at sync {count}");
        if is_done(doomed.log()) {
            return assert!(count > 10, "only {count} steps");
        }
    }
}

#[test]
fn a_restore_is_killed_at_each_step() {
    let (site, restore) = (site_with_a_key(GRYADKA), "snapshot restore back.db");
    let files = || ["1/member/snap", "1/member/wal"].map(|it| site.files(it));
    site.shell("cp -a stopped 1").unwrap();
    site.offline(1, restore, "", 0);
    let expected = files();
    for count in 1.. {
        site.shell("rm -rf 1; cp -a stopped 1").unwrap();
        if wait_for_end(&mut site.start_doomed(1, restore, count)).success() {
            assert!(count > 10, "only {count} steps");
            break;
        }
        // etcd cannot start without its database.
        assert!(!site.path("1/member/snap/db").is_file() || files() == expected, "at sync {count}");
        site.offline(1, restore, "", 0);
        assert_eq!(files(), expected, "killed at sync {count}");
    }
    let _etcd = site.serve(ETCD, 1, "");
    assert_eq!(site.ctl(1, "get a"), "a\n1\n");
}

#[test]
fn a_conversion_that_never_served_is_undone_from_each_step() {
    let site = site_with_a_key(ETCD);
    let files = |name| ["snap", "wal"].map(|it| site.files(&format!("{name}/member/{it}")));
    let mut has_guarded = false;
    for count in 1.. {
        site.shell("rm -rf 1; cp -a stopped 1").unwrap();
        wait_for_end(&mut site.start_doomed(1, "", count));
        let is_guarded = site.path("1/member/snap/db").is_dir();
        if is_guarded && !has_guarded {
            site.shell("mkdir 1/member/snap/db/saved").unwrap();
            assert!(site.offline(1, "undo-conversion", "", 1).contains("saved is newer"));
            site.shell("rmdir 1/member/snap/db/saved").unwrap();
        }
        // The first attempt is killed too, if it has that many steps.
        wait_for_end(&mut site.start_doomed(1, "undo-conversion", 1 + count % 7));
        if !wait_for_end(&mut site.start_doomed(1, "undo-conversion", u16::MAX.into())).success() {
            break;
        }
        assert_eq!(files("1"), files("stopped"), "killed at sync {count}");
        has_guarded |= is_guarded;
        site.shell("rm -rf last; cp -a 1 last").unwrap();
    }
    assert!(has_guarded && site.path("1/member/snap/db").is_dir());
    assert!(site.offline(1, "undo-conversion", "", 1).contains("snapshot save"));
    site.shell("rm -rf 1; mv last 1").unwrap();
    assert!(site.offline(1, "undo-conversion", "", 0).contains("no conversion to undo"));
    let _etcd = site.serve(ETCD, 1, "");
    assert_eq!(site.ctl(1, "get a"), "a\n1\n");
}
