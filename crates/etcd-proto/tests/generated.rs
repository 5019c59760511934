//! `generated/` is checked in, so that a build needs no protobuf compiler. After changing
//! `proto/`, run `UPDATE=1 cargo test --workspace --test generated`.

use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

const CHECKED_IN: &str = "generated";

/// Writes the messages and their JSON mapping.
fn generate(directory: &Path) -> Result<(), Box<dyn Error>> {
    let files = protox::compile(["lock.proto", "election.proto"], ["proto"])?;
    let mut json = pbjson_build::Builder::new();
    for file in &files.file {
        json.register_file_descriptor(file.clone());
    }
    // Like etcd's gateway, accept the fields of newer clients.
    json.out_dir(directory).preserve_proto_field_names().ignore_unknown_fields().build(&["."])?;
    let mut messages = prost_build::Config::new();
    for name in [".etcdserverpb.ExtendedStatusResponse", ".etcdserverpb.DowngradeInfo"] {
        messages.type_attribute(name, "#[doc(hidden)]");
    }
    messages.out_dir(directory).bytes(["."]).compile_fds(files)?;
    Ok(())
}

fn contents(directory: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let files = fs::read_dir(directory).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
}

#[test]
fn the_checked_in_code_is_current() {
    if std::env::var_os("UPDATE").is_some() {
        generate(Path::new(CHECKED_IN)).unwrap();
    }
    let fresh = tempfile::tempdir().unwrap();
    generate(fresh.path()).unwrap();
    assert!(
        contents(fresh.path()) == contents(Path::new(CHECKED_IN)),
        "{CHECKED_IN}/ is out of date; run UPDATE=1 cargo test --workspace --test generated"
    );
}
