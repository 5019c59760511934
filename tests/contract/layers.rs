//! The layers of `docs/internals/architecture.md`: no crate or folder imports from a later one in
//! its tables, and no files import each other in a circle. The large crates list their own parts in
//! `lib.rs`, under the same rule.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// A module or an item, from its crate on.
type ItemPath = Vec<String>;

/// A module with a file of its own.
struct Module {
    file: String,
    /// What it and the modules inside it name of this workspace.
    uses: BTreeSet<ItemPath>,
    /// Names that it takes over from elsewhere, and from where.
    exports: BTreeMap<String, ItemPath>,
}

type Modules = BTreeMap<ItemPath, Module>;

/// Reads the files below a directory. Tests may import what they like.
fn read(directory: &Path, module: &ItemPath, modules: &mut Modules) {
    for entry in fs::read_dir(directory).expect("a directory").flatten() {
        let (path, name) = (entry.path(), entry.file_name().into_string().expect("UTF-8"));
        let stem = name.trim_end_matches(".rs");
        let mut inner = module.clone();
        if !["lib", "main", "mod"].contains(&stem) {
            inner.push(stem.into());
        }
        if stem == "bin" || stem.ends_with("tests") {
            continue;
        }
        if path.is_dir() {
            read(&path, &inner, modules);
        } else if name.ends_with(".rs") {
            let text = fs::read_to_string(&path).expect("a file");
            let file = path.strip_prefix(env!("CARGO_MANIFEST_DIR")).expect("it is in here");
            let file = file.display().to_string();
            let (uses, exports) = (BTreeSet::new(), BTreeMap::new());
            let mut read = Module { file, uses, exports };
            note_uses(&text, &inner, &mut read);
            modules.insert(inner, read);
        }
    }
}

fn note_uses(text: &str, module: &ItemPath, read: &mut Module) {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = text.lines().map(|line| line.split("//").next().unwrap_or_default());
    let code = lines.collect::<Vec<_>>().join(" ");
    for (at, _) in code.match_indices("use ") {
        let (before, rest) = code.split_at(at);
        if before.ends_with(|c: char| c.is_alphanumeric() || c == '_') {
            continue;
        }
        let tree = rest[4..].split(';').next().unwrap_or_default();
        let is_export = before.trim_end().ends_with("pub");
        for (path, name) in expand("", tree) {
            let path = absolute(&path, module, &code);
            // A module that shows what is inside it does not depend on it.
            if !(is_export && path.starts_with(module)) {
                read.uses.insert(path.clone());
            }
            if is_export {
                read.exports.insert(name, path);
            }
        }
    }
    for root in ["crate::", "super::"] {
        for (at, _) in code.match_indices(root) {
            let is_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
            if !code[..at].ends_with(is_path) {
                let path = code[at..].split(|c| !is_path(c)).next().unwrap_or_default();
                read.uses.insert(absolute(path.trim_end_matches(':'), module, &code));
            }
        }
    }
}

/// The paths of a `use` tree, and how each is called.
fn expand(start: &str, tree: &str) -> Vec<(String, String)> {
    let tree = tree.trim();
    let Some((head, inner)) = tree.split_once('{') else {
        let (path, name) = tree.split_once(" as ").unwrap_or((tree, tree));
        let path = format!("{start}{path}").trim_end_matches("::self").to_owned();
        let name = name.rsplit("::").next().unwrap_or_default().trim().to_owned();
        return if tree.is_empty() { Vec::new() } else { vec![(path, name)] };
    };
    let (start, inner) = (format!("{start}{}", head.trim()), inner.trim_end_matches(' '));
    let (mut depth, mut from, mut all) = (0, 0, Vec::new());
    for (at, c) in inner.char_indices() {
        match c {
            '{' => depth += 1,
            ',' | '}' if depth == 0 => {
                all.extend(expand(&start, &inner[from..at]));
                from = at + 1;
            }
            '}' => depth -= 1,
            _ => {}
        }
    }
    all
}

/// A path from its crate on.
fn absolute(path: &str, module: &ItemPath, code: &str) -> ItemPath {
    let words: Vec<&str> = path.split("::").map(str::trim).collect();
    let ups = words.iter().take_while(|word| **word == "super").count();
    let (start, rest) = match words[0] {
        "" => (&module[..0], &words[1..]),
        "crate" => (&module[..1], &words[1..]),
        "self" => (&module[..], &words[1..]),
        "super" => (&module[..module.len() - ups], &words[ups..]),
        child if code.contains(&format!("mod {child};")) => (&module[..], &words[..]),
        _ => (&module[..0], &words[..]),
    };
    start.iter().cloned().chain(rest.iter().map(|word| word.to_string())).collect()
}

/// The module that has an item, whoever else shows it; `None` when it is of no crate
/// here.
fn home<'a>(path: &[String], modules: &'a Modules) -> Option<&'a ItemPath> {
    let lengths = (1..=path.len()).rev();
    let (found, module) =
        lengths.filter_map(|length| modules.get_key_value(&path[..length])).next()?;
    let rest = &path[found.len()..];
    match rest.first().and_then(|name| module.exports.get(name)) {
        Some(from) => home(&[from, &rest[1..]].concat(), modules),
        None => Some(found),
    }
}

/// The module or crate of the table that a file belongs to.
fn layer(module: &ItemPath) -> Option<&String> {
    if module[0] == "gryadka" { module.get(1) } else { module.first() }
}

#[test]
fn modules_import_from_below_and_never_in_a_circle() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut modules = Modules::new();
    read(&root.join("src"), &vec!["gryadka".into()], &mut modules);
    for entry in fs::read_dir(root.join("crates")).expect("crates").flatten() {
        let name = entry.file_name().into_string().expect("UTF-8").replace('-', "_");
        read(&entry.path().join("src"), &vec![name], &mut modules);
    }
    let text = fs::read_to_string(root.join("docs/internals/architecture.md")).expect("the page");
    let tables = text.split("## The path of a put").next().unwrap_or_default();
    let names = tables.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    let mut ranks: BTreeMap<String, usize> =
        names.map(|it| it.replace('-', "_")).zip(0..).collect();
    let unlisted = modules.keys().filter_map(layer).filter(|name| !ranks.contains_key(*name));
    assert_eq!(BTreeSet::from_iter(unlisted), BTreeSet::new(), "add these to the tables");
    for entry in fs::read_dir(root.join("src/bin")).expect("programs").flatten() {
        if entry.path().is_dir() {
            // The prefix tells a program from the library of the same name.
            let name = format!("bin/{}", entry.file_name().display());
            read(&entry.path(), &vec![name.clone()], &mut modules);
            ranks.insert(name, usize::MAX);
        }
    }

    let mut wrong = BTreeSet::new();
    let mut imports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (module, Module { file, uses, .. }) in &modules {
        let Some(own) = layer(module) else { continue };
        let homes = uses.iter().filter_map(|path| home(path, &modules));
        for home in homes.filter(|home| *home != module) {
            imports.entry(file).or_default().insert(&modules[home].file);
            let Some(other) = layer(home) else { continue };
            if ranks.get(own) < ranks.get(other) {
                wrong.insert(format!(
                    "{file} imports from {other}, which stands after {own} in the tables"
                ));
            }
        }
    }
    for (file, others) in &imports {
        for other in others.iter().filter(|other| leads_to(other, file, &imports)) {
            wrong.insert(format!("{file} is in a circle with {other}"));
        }
    }
    assert!(wrong.is_empty(), "{}", Vec::from_iter(wrong).join("\n"));
}

/// Whether a file imports another one, itself or through others.
fn leads_to(from: &str, to: &str, imports: &BTreeMap<&str, BTreeSet<&str>>) -> bool {
    let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
    while let Some(file) = next.pop() {
        if seen.insert(file) {
            next.extend(imports.get(file).into_iter().flatten());
        }
    }
    seen.contains(to)
}

/// What breaks the order of the table in a crate's `lib.rs`.
fn disorder(table: &str, modules: &Modules) -> BTreeSet<String> {
    let cells = table.lines().filter_map(|line| line.strip_prefix("//! | ")?.split('|').next());
    let parts = Vec::from_iter(cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)));
    let rank = |part: &String| parts.iter().position(|listed| listed == part);
    let mut wrong = BTreeSet::new();
    for (module, Module { file, uses, .. }) in modules {
        let Some(own) = module.get(1) else { continue };
        if rank(own).is_none() {
            wrong.insert(format!("the table lacks {own}"));
        }
        let used = uses.iter().filter_map(|path| home(path, modules)?.get(1));
        for other in used.filter(|other| rank(other) > rank(own)) {
            wrong.insert(format!("{file} imports from {other}, which stands after {own}"));
        }
    }
    let exists = |part: &str| modules.keys().any(|it| it.get(1).is_some_and(|own| own == part));
    wrong.extend(parts.iter().filter(|it| !exists(it)).map(|it| format!("there is no {it}")));
    wrong
}

/// Returns a crate's `lib.rs` and its modules.
fn read_crate(name: &str) -> (String, Modules) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates").join(name).join("src");
    let mut modules = Modules::new();
    read(&source, &vec![name.into()], &mut modules);
    (fs::read_to_string(source.join("lib.rs")).expect("a library"), modules)
}

#[test]
fn the_parts_of_a_large_crate_import_only_from_earlier_ones() {
    let wrong = Vec::from_iter(["raft", "caspaxos", "cli", "mvcc"].into_iter().flat_map(|name| {
        let (table, modules) = read_crate(name);
        disorder(&table, &modules).into_iter().map(move |why| format!("{name}: {why}"))
    }));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_import_from_a_later_part_is_found_even_through_the_root() {
    let (table, mut modules) = read_crate("raft");
    let path = ["raft", "storage", "log"].map(String::from).to_vec();
    note_uses("use crate::Replica;", &path, modules.get_mut(&path).expect("the module exists"));
    let expected =
        "crates/raft/src/storage/log.rs imports from replica, which stands after storage";
    assert_eq!(disorder(&table, &modules), BTreeSet::from([expected.into()]));
}
