//! Writes the messages of `proto/` and their JSON mapping to `generated/`. `generate.sh` runs it.

use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    let directory = "generated";
    let files = protox::compile(["lock.proto", "election.proto"], ["proto"])?;
    // A package that has left `proto/` must leave no code behind.
    std::fs::remove_dir_all(directory)?;
    std::fs::create_dir(directory)?;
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
