#!/usr/bin/env bash
# A RUSTC_WORKSPACE_WRAPPER that adds libFuzzer's coverage counters on the stable toolchain.
# Cargo applies it only to our crates, so dependencies are shared with the debug build. There
# is no sanitizer, because our crates forbid unsafe code.
case ${CARGO_CRATE_NAME:-} in
  "" | build_script_*) exec "$@" ;;
  # No target reaches these.
  charts | client | linearizability | load | perseus | tls) exec "$@" -Copt-level=0 -Cdebuginfo=0 ;;
esac
exec "$@" -Copt-level=0 -Cdebuginfo=0 -Cpasses=sancov-module \
  -Cllvm-args=-sanitizer-coverage-{level=3,inline-8bit-counters,pc-table,trace-compares}
