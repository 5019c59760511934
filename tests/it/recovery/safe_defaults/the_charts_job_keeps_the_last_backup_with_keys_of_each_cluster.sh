# shellcheck shell=bash
# shellcheck disable=SC2016 # It writes scripts, which expand their own variables.
# shellcheck disable=SC2086 # Some variables hold several arguments.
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
[[ $(find place -mindepth 1 -maxdepth 1 -not -name ".*" | wc -l) == 1 ]]
upload 2 none 'c none'; upload 2 d 'c d'
