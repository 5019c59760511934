#!/usr/bin/env bash
# The process and browser tests pass several times in a row beside two busy loops
#
#   bin/campaign repeat [ROUNDS [FILTER...]]
#
# The tests have the build, the tools and the thread count of bin/check. The default is one round of
# all tests in tests/it. The first round with a failure runs to its end, so that its tests stop their
# nodes, and is the last one. A test that this machine cannot run is a failure. Each round's output
# stays in a new directory under target/repeat.
#
# GRYADKA_BIN names a directory with the programs to test.
#
# Examples:
#
#   bin/campaign repeat 5
#   bin/campaign repeat 20 cluster::failover::
set -euo pipefail
# shellcheck source=bin/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../bin/lib.sh"

read_arguments 0 "$#" -- "$@"
rounds=${words[0]:-1}
[[ $rounds =~ ^[1-9][0-9]{0,5}$ ]] || refuse "\"$rounds\" is not a number of rounds; use 1 to 999999"

cd "$root"
# shellcheck source=bin/unpack.sh
source "$root/bin/unpack.sh"
# shellcheck source=.ci/tests.sh
source "$root/.ci/tests.sh"
# That variable would run the tests at full size.
unset CAMPAIGN
provide_test_programs
[[ -n ${GRYADKA_BIN:-} ]] || build_programs
GRYADKA_BIN=$(absolute "${GRYADKA_BIN:-$release_programs}")
export GRYADKA_BIN
tests=(cargo test --workspace --exclude sim --locked --test it --config "$(timed_runner)")
"${tests[@]}" --no-run

logs=${CARGO_TARGET_DIR:-$root/target}/repeat
mkdir -p "$logs"
logs=$(mktemp -d "$logs/$(date +%FT%H-%M-%S).XXX")

# The loops stay in the tests' session, because Linux may share the cores between sessions first.
# Each also ends by itself if this script is killed.
loops=()
trap 'kill "${loops[@]}" 2>/dev/null || true' EXIT
for _ in 1 2; do
  while kill -0 $$; do :; done &>/dev/null &
  loops+=($!)
done

for ((round = 1; round <= rounds; round++)); do
  log=$logs/round-$round.log SECONDS=0
  echo "==> round $round of $rounds: $log"
  if ! RUST_TEST_THREADS=$(test_threads) "${tests[@]}" -- "${words[@]:1}" 2>&1 | tee "$log"; then
    echo "FAILED: round $round of $rounds; see $log"
    exit 1
  fi
  grep -q '^test result: ok\. [1-9]' "$log" || refuse "no test matches the filters"
  echo "==> round $round of $rounds passed in $SECONDS s"
done
