//! What the programs and the client library are built from.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The packages of a build, each with its features.
fn packages(selection: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--frozen", "--prefix=none", "--color=never", "--format={p} {f}"]);
    let output = cargo.args(selection.split(' ')).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn the_servers_and_the_client_library_build_without_what_they_do_not_need() {
    let has = |selection: &str, name: &str| {
        let all = packages(&format!("--edges=no-dev {selection}"));
        all.iter().any(|package| package.split(' ').next() == Some(name))
    };
    for name in ["cli", "lab"] {
        assert!(has("--package=gryadka", name), "{name}");
        assert!(!has("--package=gryadka --no-default-features", name), "{name}");
    }
    assert!(has("--package=gryadka", "mimalloc"));
    assert!(!has("--package=client", "mimalloc"));
}

#[test]
fn no_program_can_have_a_planted_bug() {
    let has_bugs = |selection| packages(selection).iter().any(|it| it.contains("planted-bugs"));
    assert!(!has_bugs("--edges=no-dev --workspace"));
    assert!(has_bugs("--package=sim"));
}

/// `bin/check` compiles the servers without their default features, but with those of all libraries.
#[test]
fn the_servers_alone_enable_the_same_features_of_their_libraries() {
    let all = packages("--edges=no-dev --package=gryadka");
    let servers = packages("--edges=no-dev --package=gryadka --no-default-features");
    let different = Vec::from_iter(servers.difference(&all));
    assert!(different.iter().all(|it| it.starts_with("gryadka v")), "{different:#?}");
}

#[test]
fn the_programs_depend_on_neither_git_nor_the_manual() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let metadata = ["metadata", "--frozen", "--no-deps", "--format-version=1"];
    let output = Command::new(env!("CARGO")).args(metadata).output().unwrap();
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let targets = packages.iter().flat_map(|package| package["targets"].as_array().unwrap());
    // A build script can watch any file, and by default watches its whole package.
    let scripts = Vec::from_iter(targets.filter(|target| target["kind"][0] == "custom-build"));
    assert!(scripts.is_empty(), "{scripts:#?}");

    let mut pending = vec![root.join("src"), root.join("crates")];
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).unwrap();
            for included in source.split("include_").skip(1).filter_map(|it| it.split('"').nth(1)) {
                let file = path.parent().unwrap().join(included).canonicalize().unwrap_or_default();
                let is_manual = file.starts_with(root.join("docs")) || file.parent() == Some(root);
                assert!(!is_manual, "{} includes {included}", path.display());
            }
        }
    }
}
