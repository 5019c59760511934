//! `gryadkactl user`: edits the users file.

use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cli::say;
use config::{EXIT_BAD_CONFIG, Role, Token, User, Users};
use gryadka::process::{fail, named_path};
use structopt::StructOpt;

use crate::runtime;

/// Add, update or remove a user
///
/// Prints the user's new token. It is shown only once, because the users file stores only its
/// hash. Updating a user rotates the token and keeps the settings you omit. Nodes load the file
/// ("users" in the deployment file) at startup and on SIGHUP.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    export GRYADKA_TOKEN=$(gryadkactl user ann --role admin users.json)
    gryadkactl user shop --role write --keys shop users.json
        restricts the user to the key shop and the keys under shop/
    gryadkactl user ann --remove users.json

EXIT CODES:
    0  success
    1  the file cannot be written
    2  invalid arguments or files")]
pub struct Arguments {
    /// User name. A client certificate with this name replaces the token
    #[structopt(name = "NAME")]
    name: String,
    /// The users file; created if missing
    #[structopt(name = "USERS.json", parse(try_from_str = named_path))]
    file: PathBuf,
    /// read (read-only), write (read and write keys) or admin (full access)
    #[structopt(long, value_name = "ROLE")]
    role: Option<Role>,
    /// Restrict the user to this key or directory; "" allows all keys
    #[structopt(long, value_name = "KEY")]
    keys: Option<String>,
    /// Keep the user's token, and so its open streams, instead of printing a new one
    #[structopt(long, conflicts_with = "remove")]
    keep_token: bool,
    /// Remove the user. The file keeps its name, so that its certificate cannot pass as a node's
    #[structopt(long, conflicts_with_all = &["role", "keys"])]
    remove: bool,
}

/// Changes the file, and exits.
pub fn run(Arguments { name, file, role, keys, keep_token, remove }: Arguments) -> ! {
    if Users::is_reserved(&name) {
        fail(EXIT_BAD_CONFIG, format!("{name:?} is the record of removed users; use another name"));
    }
    let _lock = os::files::lock(&file).unwrap_or_else(|error| {
        fail(1, format!("{}: cannot be written: {error}; check its directory", file.display()))
    });
    let mut users = match file.exists() {
        true => Users::load(&file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error)),
        false => Users::default(),
    };
    let shown = file.display();
    let old = users.0.remove(&name);
    if old.is_none() && (remove || keep_token) {
        fail(EXIT_BAD_CONFIG, format!("{shown}: there is no user {name:?}"));
    }
    let token = if remove {
        users.record_removal(name);
        None
    } else {
        let role = role.or(old.as_ref().map(|old| old.role));
        let role = role.unwrap_or_else(|| {
            fail(
                EXIT_BAD_CONFIG,
                "a new user needs a --role; for etcd's users, use `etcdctl user` instead",
            )
        });
        let kept = old.as_ref().and_then(|old| old.token.clone());
        let old = old.and_then(|old| old.keys).filter(|_| role != Role::Admin);
        let keys = keys.or(old).filter(|keys| !keys.is_empty());
        let new = (!keep_token).then(|| URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>()));
        users.0.insert(name, User { role, keys, token: new.as_deref().map(Token::of).or(kept) });
        new
    };
    if let Err(error) = users.check() {
        fail(EXIT_BAD_CONFIG, error);
    }
    if let Err(error) = users.save(&file) {
        fail(1, error);
    }
    token.iter().for_each(|token| say(token));
    runtime::end()
}
