//! Redis's protocol, commands and scripts for single keys.
