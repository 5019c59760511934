//! The environment variables of a node.

use std::collections::BTreeMap;
use std::env;
use std::sync::OnceLock;

use crate::http::request::form::parse_flag;

static VARIABLES: OnceLock<BTreeMap<String, String>> = OnceLock::new();

/// Gives the node these variables instead of the environment's. `gryadka-etcd` reads them itself,
/// because it accepts two prefixes.
pub fn replace_variables(variables: BTreeMap<String, String>) {
    VARIABLES.get_or_init(|| variables);
}

/// Returns one of the node's environment variables, unless it is unset or empty.
pub fn variable(name: &str) -> Option<String> {
    match VARIABLES.get() {
        Some(variables) => variables.get(name).cloned(),
        None => Some(env::var_os(name).filter(|it| !it.is_empty())?.to_string_lossy().into()),
    }
}

/// Whether one of the node's environment variables is set to true.
pub fn is_on(name: &str) -> bool {
    variable(name).and_then(|text| parse_flag(&text)) == Some(true)
}
