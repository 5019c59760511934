//! The certificates and the login of a command. They come from its options, else from the
//! `GRYADKA_` variables (both are called "ours" below), else from the `ETCDCTL_` variables.
//!
//! etcdctl's variables may be set for another cluster. So they never change a connection that works
//! without them. The caller, `Nodes::security`, decides when they apply.

use std::env;
use std::io::{IsTerminal, stdin};
use std::path::PathBuf;
use std::str::FromStr;

use client::{Security, TOKEN_VARIABLE};
use net::tls::{Files, Policy, Tls, system_bundle};
use structopt::StructOpt;

#[derive(Clone, Default, StructOpt)]
pub struct Credentials {
    /// The CA certificate to trust; addresses without a scheme then use https
    #[structopt(long, value_name = "FILE", empty_values = false, parse(from_os_str))]
    cacert: Option<PathBuf>,
    /// A client certificate
    #[structopt(long, value_name = "FILE", empty_values = false, parse(from_os_str))]
    cert: Option<PathBuf>,
    /// The private key of the client certificate
    #[structopt(long, value_name = "FILE", empty_values = false, parse(from_os_str))]
    key: Option<PathBuf>,
    /// Log in as this user; without a password, ask for it
    #[structopt(long, value_name = "NAME[:PASSWORD]")]
    user: Option<String>,
    /// The user's password
    #[structopt(long, value_name = "PASSWORD", allow_hyphen_values = true)]
    password: Option<String>,
    // These options of etcdctl are hidden from `--help`, and documented in the manual.
    #[structopt(long, hidden = true, conflicts_with_all = &["user", "password"])]
    auth_jwt_token: Option<String>,
    #[structopt(long, hidden = true, require_equals = true)]
    insecure_skip_tls_verify: Option<Option<Switch>>,
    #[structopt(long, hidden = true, require_equals = true)]
    insecure_transport: Option<Option<Switch>>,
}

/// The certificate files of a TLS connection.
#[derive(Clone, Default)]
pub struct Certificates {
    /// The CA file. With `None`, the system's CAs are used.
    pub authority: Option<PathBuf>,
    /// The client certificate and its private key.
    pub own: Option<(PathBuf, PathBuf)>,
    pub skips_verification: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a client certificate needs both --cert and --key, or their variables")]
    IncompleteCertificate,
    #[error("the user's name is missing; give --user NAME:PASSWORD")]
    NoName,
    #[error("the password is missing; give --user NAME:PASSWORD, or set ETCDCTL_PASSWORD")]
    NoPassword,
    #[error(transparent)]
    Tls(#[from] net::tls::TlsError),
}

/// Reads an environment variable. An empty one counts as unset.
pub fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

pub fn path_variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// A boolean option or variable of etcdctl, which accepts Go's spellings such as `1` and `t`.
#[derive(Clone, Copy)]
pub struct Switch(bool);

impl FromStr for Switch {
    type Err = String;

    fn from_str(text: &str) -> Result<Switch, String> {
        match text.to_lowercase().as_str() {
            "1" | "t" | "true" => Ok(Switch(true)),
            "0" | "f" | "false" => Ok(Switch(false)),
            _ => Err(format!("{text:?} is neither true nor false")),
        }
    }
}

impl Switch {
    /// Returns the option's value, or `None` if it is absent. An option without a value is true.
    pub fn of_option(option: Option<Option<Switch>>) -> Option<bool> {
        option.map(|value| value.is_none_or(|Switch(value)| value))
    }

    fn of_variable(name: &str) -> Option<bool> {
        variable(name)?.parse().ok().map(|Switch(value)| value)
    }
}

impl Certificates {
    /// The certificates that etcdctl would use. `None` if it would not default to TLS.
    pub fn of_etcdctl() -> Option<Certificates> {
        let authority = path_variable("ETCDCTL_CACERT");
        let own = path_variable("ETCDCTL_CERT").zip(path_variable("ETCDCTL_KEY"));
        let is_forced = Switch::of_variable("ETCDCTL_INSECURE_TRANSPORT") == Some(false);
        let is_set = authority.is_some() || own.is_some() || is_forced;
        is_set.then(|| Certificates { authority, own, ..Certificates::without_files() })
    }

    /// The settings that etcdctl uses for an https address if it has no files.
    pub fn without_files() -> Certificates {
        let skips_verification =
            Switch::of_variable("ETCDCTL_INSECURE_SKIP_TLS_VERIFY") == Some(true);
        Certificates { skips_verification, ..Certificates::default() }
    }

    /// Loads the files. Returns `None` if there is no CA, not even the system's.
    pub fn load(&self) -> Result<Option<Tls>, Error> {
        let mut policy = Policy::default();
        policy.trusts_any_server = self.skips_verification;
        let authorities = self.authority.clone().or_else(system_bundle);
        let files = authorities.map(|authorities| Files { authorities, own: self.own.clone() });
        Ok(files.map(|files| Tls::load_with(files, policy)).transpose()?)
    }
}

impl Credentials {
    /// The credentials for a second cluster, whose own options replace these where they are given.
    pub fn replaced_by(
        mut self,
        cacert: Option<PathBuf>,
        own: Option<(PathBuf, PathBuf)>,
        user: Option<String>,
    ) -> Credentials {
        if let Some((cert, key)) = own {
            (self.cert, self.key) = (Some(cert), Some(key));
        }
        if user.is_some() {
            (self.user, self.password, self.auth_jwt_token) = (user, None, None);
        }
        Credentials { cacert: cacert.or(self.cacert), ..self }
    }

    /// Whether an option asks for TLS.
    pub fn has_tls_option(&self) -> bool {
        [&self.cacert, &self.cert, &self.key].iter().any(|file| file.is_some())
            || Switch::of_option(self.insecure_transport) == Some(false)
    }

    /// The CA file from `--cacert` or `GRYADKA_CACERT`, ignoring etcdctl's variable.
    pub fn own_authority(&self) -> Option<PathBuf> {
        self.cacert.clone().or_else(|| path_variable("GRYADKA_CACERT"))
    }

    /// The certificates from our options and variables, with the gaps filled from `fallback`.
    pub fn certificates(&self, fallback: Certificates) -> Result<Certificates, Error> {
        // The variables supply what `--cert` and `--key` omit. A `GRYADKA_` variable is never
        // paired with one of etcdctl's, as that certificate and key need not match. To complete a
        // lone option, etcdctl's variables are read directly, because `fallback` has them only if
        // both are set.
        let [cert, key] = match ["GRYADKA_CERT", "GRYADKA_KEY"].map(path_variable) {
            [None, None] if self.cert.is_some() != self.key.is_some() => {
                ["ETCDCTL_CERT", "ETCDCTL_KEY"].map(path_variable)
            }
            [None, None] => {
                fallback.own.map_or([None, None], |(cert, key)| [Some(cert), Some(key)])
            }
            ours => ours,
        };
        let own = self.cert.clone().or(cert).zip(self.key.clone().or(key));
        if (self.cert.is_some() || self.key.is_some()) && own.is_none() {
            return Err(Error::IncompleteCertificate);
        }
        let option = Switch::of_option(self.insecure_skip_tls_verify);
        Ok(Certificates {
            authority: self.own_authority().or(fallback.authority),
            own,
            skips_verification: option.unwrap_or(fallback.skips_verification),
        })
    }

    /// Returns the login token. With `falls_back`, `ETCDCTL_USER` and `ETCDCTL_PASSWORD` supply
    /// what the options omit. If no password is found, `may_ask` or a login option allows a prompt.
    pub fn token(&self, falls_back: bool, may_ask: bool) -> Result<Option<String>, Error> {
        let has_option = self.user.is_some() || self.password.is_some();
        let ours = self.auth_jwt_token.clone().or_else(|| variable(TOKEN_VARIABLE));
        // Skip etcdctl's login, which would override our token or the user of our certificate.
        if !has_option && (ours.is_some() || path_variable("GRYADKA_CERT").is_some()) {
            return Ok(ours);
        }
        let etcdctls = |name| variable(name).filter(|_| falls_back);
        let Some(user) = self.user.clone().or_else(|| etcdctls("ETCDCTL_USER")) else {
            return if has_option { Err(Error::NoName) } else { Ok(None) };
        };
        // As in etcdctl, with `--password` all of `--user` is the name, even if it has a colon. The
        // exception is a `--user` that ends in `:` and that same password.
        let is_name = self.user.is_some()
            && self.password.as_ref().is_some_and(|it| !user.ends_with(&format!(":{it}")));
        let count = if is_name { 1 } else { 2 };
        let mut parts = os::text::without_mark(&user).splitn(count, ':');
        let name = parts.next().unwrap_or_default();
        let password = self.password.clone().or_else(|| parts.next().map(str::to_owned));
        let password = match password.or_else(|| etcdctls("ETCDCTL_PASSWORD")) {
            _ if has_option && name.is_empty() => return Err(Error::NoName),
            Some(password) => password,
            None if has_option || may_ask => ask_for_password()?,
            None => return Ok(None),
        };
        Ok(Some(Security::login_token(name, &password)))
    }
}

pub fn ask_for_password() -> Result<String, Error> {
    let terminal = console::Term::stderr();
    if !stdin().is_terminal() || !terminal.is_term() {
        return Err(Error::NoPassword);
    }
    let typed = terminal.write_str("Password: ").and_then(|()| terminal.read_secure_line());
    typed.map_err(|_| Error::NoPassword)
}
