//! Connections to the Redis server that holds an acceptor's registers, and how they fail.
//! Credentials and TLS settings come from environment variables.

use std::net::SocketAddr;
use std::time::Duration;
use std::{env, fs};

use config::RedisAddress;
use redis::io::tcp::TcpSettings;
use redis::{
    Client, ClientTlsConfig, Connection, ConnectionAddr, ErrorKind, IntoConnectionInfo, Pipeline,
    RedisConnectionInfo, RedisResult, TlsCertificates, Value,
};

use crate::store::StoreError;

/// How long connecting may take, and each wait for the server after that.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a Redis server cannot be used as an acceptor's store.
#[derive(Debug, thiserror::Error)]
pub enum RedisError {
    /// The server is unreachable. A later attempt may succeed.
    #[error("{server}: {why}")]
    Unreachable {
        /// The address of the server.
        server: String,
        /// A description of the failure, such as a timeout or a wrong password.
        why: String,
    },
    /// The server's data is in the format of the first release (commit 900dea8), and must be
    /// migrated.
    #[error("{server}: {NEEDS_MIGRATION}")]
    NeedsMigration {
        /// The address of the server.
        server: String,
    },
    /// The server may lose acknowledged writes. It is rejected until an operator changes its
    /// settings, or sets the acceptor's `isTransient`, which permits such a loss.
    #[error("{server} is unsafe: {why}; to fix it: {remedy}")]
    Unsafe {
        /// The address of the server.
        server: String,
        /// The setting, its value, and what it leads to.
        why: String,
        /// The command or setting that fixes the problem.
        remedy: String,
    },
    /// The server holds data of the JavaScript Gryadka, this project's upstream, which this store
    /// would silently ignore.
    #[error(
        "{server} holds data of the original Gryadka, as {key}/promise, {key}/ballot and \
         {key}/value, which is not read here; to keep it: give the acceptor an empty Redis and \
         import it (bin/import-gryadka.sh --help); to drop it: redis-cli {options} flushall"
    )]
    Original {
        /// The address of the server.
        server: String,
        /// One of the JavaScript Gryadka's keys, as an example for the message.
        key: String,
        /// The address as redis-cli takes it.
        options: String,
    },
}

const NEEDS_MIGRATION: &str = "it holds data of the first release (900dea8); stop all nodes and \
    run `gryadka-migrate --cluster-id ID DEPLOYMENT.json` (docs/origins/migrate.md)";

impl From<RedisError> for StoreError {
    fn from(error: RedisError) -> Self {
        match error {
            RedisError::Unreachable { server, why } => StoreError::Unreachable { server, why },
            RedisError::NeedsMigration { server } => {
                StoreError::Unreachable { server, why: NEEDS_MIGRATION.into() }
            }
            RedisError::Unsafe { ref server, .. } | RedisError::Original { ref server, .. } => {
                StoreError::Unreachable { server: server.clone(), why: error.to_string() }
            }
        }
    }
}

/// The environment variables with the password and user for all Redis servers. Credentials are kept
/// out of the deployment file, because `/debug` and machine backups would expose that file.
const PASSWORD_VARIABLE: &str = "GRYADKA_REDIS_PASSWORD";
const USER_VARIABLE: &str = "GRYADKA_REDIS_USER";

/// The variables that name the servers' CA certificate, which turns on TLS, and the client's
/// certificate and key.
const AUTHORITY_VARIABLE: &str = "GRYADKA_REDIS_CACERT";
const CERTIFICATE_VARIABLE: &str = "GRYADKA_REDIS_CERT";
const KEY_VARIABLE: &str = "GRYADKA_REDIS_KEY";

/// Reads the file that an environment variable names; `None` if the variable is unset or empty.
fn file_of(variable: &str) -> Result<Option<Vec<u8>>, String> {
    let path = env::var_os(variable).filter(|path| !path.is_empty());
    let Some(path) = path else { return Ok(None) };
    let read = fs::read(&path);
    read.map(Some).map_err(|error| format!("{variable}: {}: {error}", path.display()))
}

fn certificates() -> Result<Option<TlsCertificates>, String> {
    let files = [AUTHORITY_VARIABLE, CERTIFICATE_VARIABLE, KEY_VARIABLE].map(file_of);
    let [authority, certificate, key] = files;
    let client_tls = match (authority.as_ref(), certificate?, key?) {
        (Ok(None), None, None) => return Ok(None),
        (_, None, None) => None,
        (Ok(Some(_)), Some(client_cert), Some(client_key)) => {
            Some(ClientTlsConfig { client_cert, client_key })
        }
        _ => {
            return Err(format!(
                "{CERTIFICATE_VARIABLE} and {KEY_VARIABLE} belong together, and need \
                 {AUTHORITY_VARIABLE}"
            ));
        }
    };
    Ok(Some(TlsCertificates { client_tls, root_cert: authority? }))
}

fn open(
    address: &RedisAddress,
    at: SocketAddr,
    certificates: Option<TlsCertificates>,
) -> RedisResult<Client> {
    let server = (at.ip().to_string(), at.port()).into_connection_info()?;
    // Disable Nagle's algorithm, which would hold back the end of a batch.
    let server = server.set_tcp_settings(TcpSettings::default().set_nodelay(true));
    let login = with_password(server.redis_settings().clone());
    let server = server.set_redis_settings(login);
    let Some(certificates) = certificates else { return Client::open(server) };
    // With TLS, pass the host name instead of `at`, since the client verifies the host it is given.
    let (host, port) = (address.host.clone(), address.port);
    let secure = ConnectionAddr::TcpTls { host, port, insecure: false, tls_params: None };
    Client::build_with_tls(server.set_addr(secure), certificates)
}

fn with_password(settings: RedisConnectionInfo) -> RedisConnectionInfo {
    let settings = match env::var(USER_VARIABLE) {
        Ok(user) => settings.set_username(user),
        Err(_) => settings,
    };
    match env::var(PASSWORD_VARIABLE) {
        Ok(password) => settings.set_password(password),
        Err(_) => settings,
    }
}

/// Connects to a server without checking its settings or its data.
pub fn connect(address: &RedisAddress, timeout: Duration) -> Result<Connection, RedisError> {
    connect_to_any(address, timeout).map(|(connection, _)| connection)
}

/// A connection to the first address of the server that accepts one, and that address.
pub fn connect_to_any(
    address: &RedisAddress,
    timeout: Duration,
) -> Result<(Connection, SocketAddr), RedisError> {
    let certificates = certificates().map_err(|why| unreachable(address, why))?;
    let candidates = net::dns::resolve_blocking(&address.host, address.port, timeout);
    let mut failure = None;
    for at in candidates.map_err(|error| unreachable(address, error.to_string()))? {
        let connected = open(address, at, certificates.clone()).and_then(|client| {
            let connection = client.get_connection_with_timeout(timeout)?;
            connection.set_read_timeout(Some(timeout))?;
            connection.set_write_timeout(Some(timeout))?;
            Ok(connection)
        });
        match connected {
            Ok(connection) => return Ok((connection, at)),
            Err(error) => drop(failure.get_or_insert_with(|| reason(&error))),
        }
        // With TLS the client resolves the name itself, so another address would change nothing.
        if certificates.is_some() {
            break;
        }
    }
    Err(unreachable(address, failure.unwrap_or_default()))
}

/// Sends the commands as one pipeline, and returns a reply or an error for each.
pub fn run(
    connection: &mut Connection,
    commands: impl Iterator<Item = redis::Cmd>,
) -> RedisResult<Vec<RedisResult<Value>>> {
    let mut pipeline = Pipeline::new();
    commands.for_each(|command| {
        pipeline.add_command(command);
    });
    if pipeline.is_empty() {
        return Ok(Vec::new());
    }
    connection.send_packed_command(&pipeline.get_packed_pipeline())?;
    // Stop at the first timeout instead of waiting for each remaining reply.
    let answers = (0..pipeline.len()).map(|_| connection.recv_response());
    answers.map(|answer| answer.map(Value::extract_error)).collect()
}

/// Describes a failed command. Timeouts get their own text, because the operating system reports
/// them as an unavailable resource.
pub fn reason(error: &redis::RedisError) -> String {
    match error.is_timeout() {
        true => format!("no response within {}s", RESPONSE_TIMEOUT.as_secs()),
        false if wants_password(error) => format!("{error}; set {PASSWORD_VARIABLE}"),
        false => error.to_string(),
    }
}

/// Whether the password is missing or wrong.
pub fn wants_password(error: &redis::RedisError) -> bool {
    error.kind() == ErrorKind::AuthenticationFailed || error.code() == Some("NOAUTH")
}

pub fn name(address: &RedisAddress) -> String {
    format!("redis://{address}")
}

/// The error for a server that does not respond, or sends an invalid response.
pub fn unreachable(address: &RedisAddress, why: String) -> RedisError {
    RedisError::Unreachable { server: name(address), why }
}
