# shellcheck shell=bash
set -x
touch journal taken
JOURNAL_STREAM=$(stat -c %d:%i journal); export JOURNAL_STREAM ETCD_UNKNOWN=1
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
