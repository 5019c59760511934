//! Generates the messages from `proto/`.

fn main() {}
