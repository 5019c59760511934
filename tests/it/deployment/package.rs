//! The files of the Debian package, and what the journal gets. `bin/campaign package` installs it.

use crate::support::hosts::run_on_own_host;

#[test]
fn the_units_start_with_the_shipped_settings() {
    run_on_own_host(
        r#"set -x
        start() (
          set -a
          source <(sed -n 's|/var/[a-z]*/||; s/^Environment=//p' "$ROOT/configs/$1.service")
          source <(sed 's|/var/[a-z]*/||' "$ROOT/configs/$1.default")
          eval "$(sed -n 's|^ExecStart=/usr/bin/||p' "$ROOT/configs/$1.service")"
        )
        mkdir -m 700 gryadka-etcd gryadka-archive
        start gryadka-etcd 2>member.log &
        gryadkactl v3 put k v
        start gryadka-archive &
        until gryadkactl backup --verify gryadka-archive | grep 'revisions 2'; do sleep 0.2; done
        until grep Put gryadka-etcd/audit.log; do sleep 0.2; done
        ! grep -E 'unknown variable|no effect' member.log
        "#,
    );
}

#[test]
fn a_purge_removes_the_links_to_the_packages_units_and_no_others() {
    let left = run_on_own_host(
        r#"export DPKG_ROOT=$PWD
        mkdir -p etc/systemd/system/multi-user.target.wants; cd "$_"
        ln -s /lib/systemd/system/{etcd,gryadka-etcd}.service .
        ln -s /usr/lib/systemd/system/gryadka-archive.service .
        ln -s /lib/systemd/system/gryadka@.service gryadka@r1.service
        ln -s /etc/systemd/system/gryadka@own.service .
        sh "$ROOT/configs/debian/postrm" upgrade; ls | wc -l
        sh "$ROOT/configs/debian/postrm" purge; ls
        "#,
    );
    assert_eq!(left, "5\netcd.service\ngryadka@own.service\n");
}

#[test]
fn only_the_journal_gets_priorities() {
    run_on_own_host(
        r#"set -x
        touch journal taken
        export JOURNAL_STREAM=$(stat -c %d:%i journal) ETCD_UNKNOWN=1
        for format in json console; do
          gryadka-etcd --data-dir=taken --log-format=$format --log-outputs=stderr,file 2>journal || :
          grep '^<4>.*ETCD_UNKNOWN' journal; grep '^<3>error: ' journal
          [[ $(grep -vc '^<[346]>' journal) == 0 && $(grep -c '^<' file) == 0 ]]
        done
        raftkvd --data-dir taken 2>journal || :
        grep '^<6>.*starting' journal; grep '^<3>.*taken' journal
        gryadkactl status --cluster c.json --endpoints 127.0.0.1:1 2>journal || :
        grep '^<4>warning' journal; grep '^<3>not ready' journal
        [[ $(gryadkactl undo 2>&1) == error* ]]
        "#,
    );
}
