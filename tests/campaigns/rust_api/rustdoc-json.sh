#!/bin/sh
# rustdoc with the output that cargo-semver-checks reads. Unstable options are enabled here and not
# for cargo, whose build scripts would notice and select other code.
RUSTC_BOOTSTRAP=1 exec rustdoc -Z unstable-options --output-format json \
  --document-private-items --document-hidden-items --cap-lints allow "$@"
