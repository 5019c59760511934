# shellcheck shell=bash
member 1 --enable-v2
gryadkactl status --wait 100s
# shellcheck disable=SC2154 # The prelude sets `holder`.
for loss in 'gryadkactl del job' 'etcdctl del --prefix job/'; do
  hold gryadkactl lock job
  $loss
  code=0
  wait "$holder" || code=$?
  ((code == 75))
  gryadkactl lock job --wait 0s -- true
  # A loss just before the command ends is reported too.
  exits 75 'was lost' gryadkactl lock job --ttl 600 -- sh -c "$loss"
  gryadkactl lock job --wait 0s -- true
done
