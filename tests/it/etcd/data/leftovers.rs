//! Neither etcd nor its tools find old data, or none, in a directory of `gryadka-etcd`.

use super::servers::{ETCD, GRYADKA};
use crate::support::site::Site;

const CONFLICT: &str = "each may hold writes that the other lacks";

fn assert_guarded(site: &Site, number: u8) {
    assert!(site.rejection(ETCD, number).contains("is a directory"));
    let database = format!("{number}/member/snap/db");
    for tool in [
        format!("cp {database} copy.db"),
        format!("etcdctl snapshot status {database}"),
        format!("etcdctl snapshot restore {database} --skip-hash-check --data-dir copy{number}"),
        format!("etcdctl defrag --data-dir {number}"),
    ] {
        assert!(site.shell(&tool).is_err(), "{tool}");
    }
}

#[test]
fn etcds_files_are_kept_out_of_its_reach() {
    for (was_etcds, flags) in [(false, ""), (true, ""), (true, "--wal-dir=elsewhere")] {
        let site = Site::of(1);
        let wal = if flags.is_empty() { "1/member/wal" } else { "elsewhere" };
        let files = was_etcds.then(|| {
            site.stop(&mut site.serve(ETCD, 1, flags));
            [site.files("1/member/snap"), site.files(wal)]
        });
        let mut server = site.serve(GRYADKA, 1, flags);
        site.ctl(1, "put a 1");
        site.stop(&mut server);
        assert_guarded(&site, 1);
        if let Some(files) = files {
            let kept =
                ["1/member/snap", wal].map(|it| site.files(&format!("{it}/before-gryadka-1")));
            assert_eq!(kept, files);
        }
        let mut server = site.serve(GRYADKA, 1, flags);
        assert_eq!(site.ctl(1, "get a"), "a\n1\n");
        site.stop(&mut server);
        site.shell("rm -r 1/member/gryadka/store/*").unwrap();
        site.assert_refused(1, "store is gone");
        site.shell("rm -r 1/member/gryadka").unwrap();
        site.assert_refused(1, "gryadka is gone");
    }
}

#[test]
fn a_restore_that_appears_in_the_directory_is_refused_or_served() {
    let site = Site::of(1);
    let mut server = site.serve(GRYADKA, 1, "");
    site.ctl(1, "put a good");
    site.ctl(1, "snapshot save good.db");
    site.stop(&mut server);
    site.restore(1, "good.db");
    site.shell("cp -a 1 restored").unwrap();
    let mut server = site.serve(GRYADKA, 1, "");
    site.ctl(1, "put a bad");
    site.stop(&mut server);
    site.shell("cp -a 1 used").unwrap();
    for restore in [
        "cp good.db 1/member/snap/db",
        "cp -a restored/member/wal 1/member/",
        "rm -r 1/member/{snap,wal}; cp -a restored/member/* 1/member/",
    ] {
        site.shell(&format!("rm -r 1; cp -a used 1; {restore}")).unwrap();
        site.assert_refused(1, CONFLICT);
    }
    site.shell("mv 1/member/gryadka away").unwrap();
    let _server = site.serve(GRYADKA, 1, "");
    assert_eq!(site.ctl(1, "get a"), "a\ngood\n");
}

/// Members 1 and 2 of the archive were converted, and member 3 was added later. They keep their
/// stored peer URLs, at which nothing listens, so each is read by itself.
#[test]
fn directories_of_release_0_3_0_get_the_same_protection() {
    let site = Site::of(3);
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases/0.3.0/gryadka-etcd.txz");
    let unpack = format!("tar -xJf {archive}; for n in 1 2 3; do mv m$n $n; done");
    site.shell(&format!("{unpack}; cp -a 1 copy; etcdctl defrag --data-dir 2")).unwrap();
    for number in 1..=3 {
        let mut server = site.serve(GRYADKA, number, "--force-new-cluster");
        assert!(site.ctl(number, "--user root:secret get after/last").contains("value"));
        site.ctl(number, "--user root:secret snapshot save all.db");
        site.stop(&mut server);
        assert_guarded(&site, number);
    }
    site.restore(2, "all.db");
    site.shell("rm -r 1; mv copy 1; cp -a 1 copy; cp -a 2/member/snap/db 1/member/snap/").unwrap();
    site.assert_refused(1, CONFLICT);
    site.shell("rm -r 1; mv copy 1; rm -r 1/member/gryadka/store").unwrap();
    site.assert_refused(1, "store is gone");
}
