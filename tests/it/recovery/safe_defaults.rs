//! With default settings, no backup replaces the only good copy, and no restore repeats a fencing
//! token, brings back outdated users or opens a protected store.

use crate::support::hosts::run_on_own_host;

/// `fresh COMMAND...` replaces the server with one on an empty directory, at the default endpoint.
const PRELUDE: &str = r#"set -x
    export ETCDCTL_ENDPOINTS=127.0.0.1:2379 XDG_STATE_HOME=$PWD/state
    fails() { if "${@:2}" >out 2>&1; then exit 1; fi; cat out; grep -q -- "$1" out; }
    soon() { local last=$((SECONDS + 100)); until "$@"; do ((SECONDS < last)); sleep 0.1; done; }
    end() { kill -9 $1; wait $1 || true; }
    start() { env -C data "$@" 2>>server.log & server=$!; soon curl -so /dev/null 127.0.0.1:2379/version; }
    fresh() { [[ ! $server ]] || end $server; rm -rf data; mkdir data; start "$@"; }
    member() { fresh gryadka-etcd --bcrypt-cost=4 "$@"; soon etcdctl member list; }
    protect() { etcdctl user add root:tulip; etcdctl user grant-role root root; etcdctl auth enable; }
    now() { date -u +%FT%T.%3NZ; }
    kept() { [[ $(find . -name "$1.kept-*" | wc -l) == "$2" ]]; }"#;

fn run(script: &str) {
    run_on_own_host(&format!("{PRELUDE}\n{script}"));
}

#[test]
fn a_file_is_replaced_only_by_a_later_one_of_its_cluster() {
    run(r#"
        save() {
          gryadkactl backup own; gryadkactl backup --etcd $ETCDCTL_ENDPOINTS single
          gryadkactl export-etcd exported; gryadkactl import-etcd $ETCDCTL_ENDPOINTS --output imported
          kill $server; wait $server || true
          env -C data gryadka-etcd snapshot save ../offline
          start gryadka-etcd; soon etcdctl get k
          for file in own single exported imported offline; do kept $file $1; done
        }
        has_keys() {
          for file in {own,single,exported,imported,offline}$1; do
            [[ $(gryadkactl backup --verify $file) == "$2 keys" ]]
          done
        }
        ln -s target own
        kept() { [[ $(find . -name "${1/own/target}.kept-*" | wc -l) == "$2" ]]; }
        ln -s target.kept-1 own.kept-1; ln -s target.kept-2 own.kept-2; ln -s target.kept-3 own.kept-3
        member; save 0; save 0; has_keys '' 0
        etcdctl put a 1; save 0
        end $server; cp -a data early; start gryadka-etcd; soon etcdctl put b 1
        save 0

        # The cluster goes back, then loses its keys, and then is replaced.
        end $server; rm -r data; mv early data; start gryadka-etcd; soon etcdctl get a
        save 1; has_keys .kept-1 2
        etcdctl del a; save 2; save 2; has_keys .kept-2 1
        member; for key in a b c d; do etcdctl put $key 1; done
        save 3; save 3; has_keys '' 4; has_keys .kept-1 2
        [[ -L own ]]
    "#);
}

#[test]
fn the_backup_of_an_etcd_that_began_again_is_kept_although_its_id_is_the_same() {
    run(r#"
        save() { gryadkactl import-etcd $ETCDCTL_ENDPOINTS --output saved; }
        fresh etcd; soon etcdctl put a 1; etcdctl put b 1; save
        etcdctl del a; etcdctl put a 2; etcdctl put b 2; save; kept saved 0
        fresh etcd; soon etcdctl put c 1; for key in d e f g h i; do etcdctl put $key 1; done
        save; kept saved 1
    "#);
}

#[test]
fn the_v2_backup_of_a_real_etcd_succeeds_and_outlasts_its_data() {
    run(r#"
        fresh etcd --enable-v2; soon etcdctl put only-v3 1
        curl -fsS -XPUT 127.0.0.1:2379/v2/keys/k -d value=v
        for _ in 1 2; do gryadkactl backup --etcd 127.0.0.1:2379 saved; done; kept saved 0
        fresh etcd --enable-v2; soon etcdctl get k
        gryadkactl backup --etcd 127.0.0.1:2379 saved
        [[ $(gryadkactl backup --verify saved.kept-1) == '1 keys' ]]
    "#);
}

#[test]
fn an_archive_keeps_the_last_backup_of_a_lost_cluster_but_not_of_a_compacted_one() {
    // A new etcd has the ID of the lost one.
    for server in ["gryadka-etcd", "etcd"] {
        run(&format!(
            r#"
            follow() {{ gryadkactl backup --follow archive --keep 1s 2>>follower.log & follower=$!; }}
            has() {{ compgen -G "archive/$1"; }}
            lacks() {{ ! has "$1"; }}
            expire() {{ soon has "$1_*.backup"; soon lacks "$(basename "$(has "$1_*.backup" | sort | tail -1)")"; }}
            fresh {server}; soon etcdctl put k first
            follow; soon has '0001_*.backup'; end $follower
            etcdctl put k second; etcdctl put k second; etcdctl put k evergreen; etcdctl compact 5
            follow; soon lacks '0001_*'; soon has '0002_*.backup'; end $follower

            fresh {server}; soon etcdctl get k
            follow; expire 0003
            for n in {{1..9}}; do etcdctl put other $n; done
            soon has '0003_000000000010_*.backup'; expire 0003; expire 0003; end $follower
            [[ $(has '0002_*.backup' | wc -l) == 1 ]]
            member; gryadkactl restore archive/0002_*.backup
            [[ $(gryadkactl v3 get k) == evergreen ]]
        "#
        ));
    }
}

#[test]
fn the_charts_job_keeps_the_last_backup_with_keys_of_each_cluster() {
    run(r#"
        mkdir bin tmp place
        cat >bin/rclone <<<'#!/bin/bash
          case $1 in
            lsf) find "$7" -name "$6" -printf "%f\n" ;;
            deletefile) rm "$2" ;; copyto) cp "$2" "$3" ;; moveto) mv "$2" "$3" ;; cat) cat "$2" ;;
          esac'
        cat >bin/date <<<'#!/bin/bash
          echo 20270101T0000${TICK}Z'
        chmod +x bin/*; sed "s|/tmp/|$PWD/tmp/|g" "$ROOT/configs/chart/scripts/transfer.sh" >transfer.sh
        tick=10
        upload() {
          echo $1 >tmp/cluster-id; echo $2 >tmp/backup; rm -f tmp/empty
          [[ $2 != none ]] || touch tmp/empty
          PATH=$PWD/bin:$PATH TICK=$((++tick)) OWNER=n.g PLACE=place sh transfer.sh upload 1
          [[ $(cat place/*.backup | xargs) == "$3" ]]
        }
        upload 1 none none; upload 1 a a; upload 1 b b
        upload 1 none 'b none'; upload 1 none 'b none'; upload 1 c c
        [[ $(ls place | wc -l) == 1 ]]
        upload 2 none 'c none'; upload 2 d 'c d'
    "#);
}

#[test]
fn a_backup_fails_if_its_role_would_omit_keys() {
    run(r#"
        unset ETCDCTL_ENDPOINTS; export GRYADKA_ENDPOINTS=127.0.0.1:2379
        admin=$(gryadkactl user ops users.json --role admin)
        reader=$(gryadkactl user nightly users.json --role read)
        limited=$(gryadkactl user shop users.json --role read --keys shop)
        save() { GRYADKA_TOKEN=$1 gryadkactl backup --etcd $GRYADKA_ENDPOINTS saved; }
        export GRYADKA_TOKEN=$admin
        fresh raftkvd --port 2379 --users ../users.json; soon gryadkactl put k v
        [[ $(save $reader) == '1 keys' ]]
        cp saved listed
        fails 'would omit any v3 keys' save $limited
        gryadkactl v3 put k v
        fails 'would omit 1 v3 keys' save $reader
        cmp saved listed
        [[ $(save $admin) == '2 keys' ]]

        # A backup does not have the users file.
        fresh raftkvd --port 2379 --users ../users.json; soon gryadkactl ls
        gryadkactl restore saved
        unset GRYADKA_TOKEN; fresh raftkvd --port 2379; soon gryadkactl ls
        for file in saved listed; do fails --allow-open gryadkactl restore $file; done
        gryadkactl restore saved --allow-open
    "#);
}

#[test]
fn no_raft_token_repeats_whichever_file_is_restored_or_recovered() {
    run(r#"
        v2=0 v3=0
        issue() {
          soon gryadkactl put lock x
          local index=$(curl -fsS -XPUT 127.0.0.1:2379/v2/keys/lock -d value=x | grep -oP 'modifiedIndex":\K\d+' | head -1)
          local revision=$(etcdctl put lock x -w fields | sed -n 's/^"Revision" : //p')
          ((index > v2 && revision > v3 && index < 2 ** 52 && revision < 2 ** 52))
          v2=$index v3=$revision
        }
        member --enable-v2; issue; gryadkactl backup first
        fresh etcd --enable-v2; soon etcdctl get k; gryadkactl backup --etcd 127.0.0.1:2379 without-v3
        for file in first first second second first without-v3 without-v3; do
          member --enable-v2; gryadkactl restore $file; issue
          [[ -e second ]] || gryadkactl backup second
        done
        end $server; cp -a data copy
        for _ in 1 2; do
          rm -r data; cp -a copy data
          start gryadka-etcd --enable-v2 --force-new-cluster; issue; end $server
        done
        server=; member --enable-v2; gryadkactl restore first --bump-index 0
        (($(etcdctl put lock x -w fields | sed -n 's/^"Revision" : //p') < 10))
    "#);
}

#[test]
fn an_archive_gives_the_users_of_a_time_or_an_error() {
    for server in ["gryadka-etcd", "etcd"] {
        run(&format!(
            r#"
            follow() {{ GRYADKA_TOKEN=$ETCDCTL_USER gryadkactl backup --follow archive 2>>follower.log & follower=$!; }}
            files() {{ compgen -G "archive/*.$1" | wc -l; }}
            has_more() {{ (($(files $1) > $2)); }}
            change() {{ local count=$(files backup); "$@"; soon has_more backup $count; }}
            # Prints a time for which the archive has a later file.
            calm() {{ local time=$(now) count=$(files idle); soon has_more idle $((count + 1)); echo $time; }}
            fresh {server} --bcrypt-cost=4; soon etcdctl put k open
            change follow; change etcdctl user add root:tulip; change etcdctl user grant-role root root
            open=$(calm); end $follower
            etcdctl auth enable; export ETCDCTL_USER=root:tulip
            change follow; change etcdctl user add ann:x; etcdctl put k closed
            with_ann=$(calm); count=$(files backup); calm; [[ $(files backup) == $count ]]

            etcdctl user add bob:x; quick=$(now); etcdctl user delete bob; change etcdctl user add eve:x
            calm; end $follower
            etcdctl user delete ann; down=$(now); etcdctl put k down; etcdctl put k last
            etcdctl user delete eve
            change follow; calm; end $follower

            users() {{ [[ $(etcdctl user list --user root:tulip | xargs) == "$1" ]]; }}
            unset ETCDCTL_USER; member
            for at in $down 4; do fails 'which users' gryadkactl restore archive --at $at; done
            fails --allow-open gryadkactl restore archive --at 4 --merge keep
            gryadkactl restore archive --at 4 --merge keep --allow-open; users ''
            member; if gryadkactl restore archive --at $quick; then users 'ann bob root'; fi
            member; gryadkactl restore archive --at $open; users root; etcdctl get k
            member; gryadkactl restore archive --at $with_ann; users 'ann root'
            member; gryadkactl restore archive; users root
            fails 'user name is empty' etcdctl get k
        "#
        ));
    }
}

#[test]
fn a_corrupt_full_backup_does_not_bring_back_the_users_before_it() {
    run(r#"
        follow() { gryadkactl backup --follow archive "$@" 2>>follower.log & follower=$!; }
        has() { (($(compgen -G "archive/*.$1" | wc -l) >= $2)); }
        spoil() { : >"$(ls archive/*.backup | tail -1)"; }
        member; etcdctl user add ann:x; follow; soon has backup 1; end $follower
        follow --full-every 1s; soon has backup 2; end $follower
        follow; etcdctl put k 1; soon has changes 1; end $follower
        cp -a archive unchanged; count=$(ls archive/*.backup | wc -l)
        etcdctl user delete ann; follow; soon has backup $((count + 1)); end $follower

        member; spoil; fails 'which users' gryadkactl restore archive
        rm -r archive; mv unchanged archive; spoil
        gryadkactl restore archive; [[ $(etcdctl user list) == ann ]]
    "#);
}

#[test]
fn only_a_whole_restore_changes_users_and_none_opens_a_store_unasked() {
    run(r#"
        member; etcdctl put k secret; etcdctl user add ann:x; protect
        gryadkactl backup saved --user root:tulip; zstdcat saved | grep '^{"v3' >lines
        etcdctl auth disable --user root:tulip; etcdctl user delete ann; etcdctl del k
        fails --allow-open gryadkactl restore saved --merge keep
        fails --allow-open gryadkactl revert k --from saved --yes
        gryadkactl restore saved --merge keep --allow-open; [[ $(etcdctl user list) == root ]]
        for words in 'saved --merge keep' 'saved --merge replace --prefix k' '--lines lines'; do
          member; fails --allow-open gryadkactl restore $words; [[ ! $(etcdctl get k) ]]
          gryadkactl restore $words --allow-open
          [[ $(gryadkactl v3 get k) == secret && ! $(etcdctl user list) ]]
          member; protect; gryadkactl restore $words --user root:tulip
          [[ $(etcdctl user list --user root:tulip) == root ]]
        done
        revert() { gryadkactl revert k --from saved --yes "$@"; }
        member; fails --allow-open revert; [[ ! $(etcdctl get k) ]]
        revert --allow-open; [[ $(gryadkactl v3 get k) == secret ]]
        member; protect; revert --user root:tulip
    "#);
}

#[test]
fn a_snapshot_records_that_a_users_file_protects_its_keys() {
    run(r#"
        token=$(gryadkactl user ops users.json --role admin)
        fresh raftkvd --port 2379 --users ../users.json
        soon env GRYADKA_TOKEN=$token gryadkactl v3 put k secret
        GRYADKA_TOKEN=$token gryadkactl export-etcd saved
        member; fails --allow-open gryadkactl restore saved; [[ ! $(etcdctl get k) ]]
        mkdir unused; fails 'users file' gryadka-etcd snapshot restore saved --data-dir unused
    "#);
}

#[test]
fn an_import_from_a_protected_etcd_needs_a_protected_target() {
    run(r#"
        etcd --{listen,advertise}-client-urls=http://127.0.0.1:12379 --bcrypt-cost=4 \
          --listen-peer-urls=http://127.0.0.1:12380 2>etcd.log &
        (ETCDCTL_ENDPOINTS=127.0.0.1:12379; soon etcdctl put k secret; protect)
        import() { gryadkactl import-etcd 127.0.0.1:12379 --source-user root:tulip "$@"; }
        member; import --output saved
        fails --allow-open import --into 127.0.0.1:2379
        fails --allow-open gryadkactl restore saved
        [[ ! $(etcdctl get k) ]]
        import --into 127.0.0.1:2379 --allow-open
        echo rose >password; member --root-password-file=../password --await-restore
        GRYADKA_TOKEN=root:rose import --into 127.0.0.1:2379
        fails 'user name is empty' etcdctl get k
    "#);
}

#[test]
fn keys_that_no_client_could_read_are_an_error() {
    run(r#"
        echo '{"key": "color", "value": "green"}' >v2
        echo '{"v3Key": "color", "value": "green", "createRevision": 1, "modRevision": 1, "version": 1}' >v3
        member; fails 'v2 API is off' gryadkactl restore --lines v2
        gryadkactl restore --lines v3; [[ $(gryadkactl v3 get color) == green ]]
        member --enable-v2 --await-restore; gryadkactl restore --lines v2
        gryadkactl v3 put other 1; gryadkactl backup both
        member; fails 'v2 API is off' gryadkactl restore both
        gryadkactl restore both --merge keep --prefix other
    "#);
}
