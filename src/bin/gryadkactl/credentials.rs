//! The certificates and the login of a command: from its options, else from our variables, else
//! from etcdctl's.
//!
//! etcdctl's variables may be set for another cluster. So they never change a connection that
//! works without them.

use std::env;
use std::io::{IsTerminal, stdin};
use std::path::PathBuf;

use gryadka::client::{Security, TOKEN_VARIABLE};
use gryadka::tls::{Files, Tls};
use structopt::StructOpt;

#[derive(StructOpt)]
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
}

/// Which of etcdctl's variables may stand in for missing credentials.
#[derive(Clone, Copy, PartialEq)]
pub enum Fallback {
    None,
    /// Only a name with a password, which a cluster without users ignores.
    Login,
    /// Only the certificates, which reveal no secret to the server.
    Certificates,
    All,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a client certificate needs all of --cacert, --cert and --key, or their variables")]
    IncompleteCertificate,
    #[error("the user's name is missing; give --user NAME:PASSWORD")]
    NoName,
    #[error("the password is missing; give --user NAME:PASSWORD, or set ETCDCTL_PASSWORD")]
    NoPassword,
    #[error(transparent)]
    Tls(#[from] gryadka::tls::TlsError),
}

/// An empty variable counts as unset.
pub fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

pub fn path_variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

impl Credentials {
    pub fn has_tls_option(&self) -> bool {
        self.cacert.is_some() || self.cert.is_some() || self.key.is_some()
    }

    /// The CA that an option or our variable names.
    pub fn own_authority(&self) -> Option<PathBuf> {
        self.cacert.clone().or_else(|| path_variable("GRYADKA_CACERT"))
    }

    pub fn load(&self, fallback: Fallback) -> Result<Security, Error> {
        let tls = self.files(fallback)?.map(Tls::load).transpose()?;
        Ok(Security { tls, token: self.token(fallback)? })
    }

    fn files(&self, fallback: Fallback) -> Result<Option<Files>, Error> {
        let falls_back = matches!(fallback, Fallback::Certificates | Fallback::All);
        let etcdctls = |name| path_variable(name).filter(|_| falls_back);
        let authorities = self.own_authority().or_else(|| etcdctls("ETCDCTL_CACERT"));
        // Our certificate is never paired with etcdctl's key.
        let pair = match ["GRYADKA_CERT", "GRYADKA_KEY"].map(path_variable) {
            [None, None] => ["ETCDCTL_CERT", "ETCDCTL_KEY"].map(etcdctls),
            ours => ours,
        };
        let [cert, key] = pair;
        let own = self.cert.clone().or(cert).zip(self.key.clone().or(key));
        if (self.cert.is_some() || self.key.is_some()) && (own.is_none() || authorities.is_none()) {
            return Err(Error::IncompleteCertificate);
        }
        Ok(authorities.map(|authorities| Files { authorities, own }))
    }

    fn token(&self, fallback: Fallback) -> Result<Option<String>, Error> {
        let has_option = self.user.is_some() || self.password.is_some();
        let ours = variable(TOKEN_VARIABLE);
        // A login would override the user of our certificate.
        if !has_option && (ours.is_some() || path_variable("GRYADKA_CERT").is_some()) {
            return Ok(ours);
        }
        let falls_back = matches!(fallback, Fallback::Login | Fallback::All);
        let etcdctls = |name| variable(name).filter(|_| falls_back);
        let Some(user) = self.user.clone().or_else(|| etcdctls("ETCDCTL_USER")) else {
            return if has_option { Err(Error::NoName) } else { Ok(None) };
        };
        let mut parts = user.trim_start_matches('\u{feff}').splitn(2, ':');
        let name = parts.next().unwrap_or_default();
        let password = self.password.clone().or_else(|| parts.next().map(str::to_owned));
        let password = match password.or_else(|| etcdctls("ETCDCTL_PASSWORD")) {
            _ if has_option && name.is_empty() => return Err(Error::NoName),
            Some(password) => password,
            None if has_option || fallback == Fallback::All => ask_for_password()?,
            None => return Ok(None),
        };
        Ok(Some(Security::login_token(name, &password)))
    }
}

fn ask_for_password() -> Result<String, Error> {
    let terminal = console::Term::stderr();
    if !stdin().is_terminal() || !terminal.is_term() {
        return Err(Error::NoPassword);
    }
    let typed = terminal.write_str("Password: ").and_then(|()| terminal.read_secure_line());
    typed.map_err(|_| Error::NoPassword)
}
