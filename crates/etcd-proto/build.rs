//! Generates the messages and their JSON mapping from `proto/`, without `protoc`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(["lock.proto", "election.proto"], ["proto"])?;
    let mut json = pbjson_build::Builder::new();
    for file in &files.file {
        json.register_file_descriptor(file.clone());
    }
    // Like etcd's gateway, accept the fields of newer clients.
    json.preserve_proto_field_names().ignore_unknown_fields().build(&["."])?;
    prost_build::Config::new().bytes(["."]).compile_fds(files)?;
    Ok(())
}
