//! Injects network and node faults into a running cluster, for `gryadkactl chaos` and the
//! dashboard. An `Operator` is an HTTP client for one node's admin listener. Its error is `Refused`
//! if the node rejected the request, and `Silent` if there was no usable response.
//!
//! Every node holds the whole connection matrix: the drop rate and delay for each pair of nodes. A
//! change starts from the newest matrix on any node, and is sent to all nodes with a higher
//! version. A restarted node gets the matrix with the next change.

use std::time::Duration;

use client::{ClusterPin, Operator, OperatorError};
use config::ChaosNode;
use futures::future::join_all;
use net::chaos::{BadMatrix, ConnectionMatrix, Delay, MatrixNode, Probability, Square};
use serde_json::{Value, json};

/// Why a fault was not injected.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The command names an unknown node, or has an invalid value.
    #[error("{0}")]
    Arguments(String),
    /// A node has rejected a request, or has not responded to it.
    #[error(transparent)]
    Node(#[from] OperatorError),
    /// A temporary failure. The same command may succeed later.
    #[error("{0}")]
    Unavailable(String),
}

/// The result of a command, as a message for the operator.
type Done = Result<String, ControlError>;

/// The nodes' admin listeners during one command. A node that failed the first request has that
/// error instead, so a hung node delays a command only once.
struct Admins(Vec<Result<Operator, OperatorError>>);

impl Admins {
    async fn ask_all<T>(
        &self,
        ask: impl AsyncFn(&Operator) -> Result<T, OperatorError>,
    ) -> Vec<Result<T, OperatorError>> {
        join_all(self.0.iter().map(async |admin| ask(admin.as_ref().map_err(Clone::clone)?).await))
            .await
    }
}

/// Injects faults into a cluster through the admin listeners of its nodes.
pub struct ChaosControl {
    nodes: Vec<MatrixNode>,
    /// The admin listeners, in the same order as `nodes`.
    admins: Vec<Operator>,
}

impl ChaosControl {
    const ADMIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
    /// The maximum attempts for a change that conflicts with concurrent changes.
    const TRIES: usize = 5;

    /// Controls the given nodes, and forwards `authorization` as the `Authorization` header. Must
    /// be called within an actix system.
    pub fn of(places: &[ChaosNode], authorization: Option<&str>) -> ChaosControl {
        let node =
            |place: &ChaosNode| MatrixNode { name: place.name.clone(), peer: place.peer.clone() };
        let admin =
            |place: &ChaosNode| Operator::new(&place.admin.to_string()).on_behalf_of(authorization);
        let (nodes, admins) = places.iter().map(|place| (node(place), admin(place))).unzip();
        ChaosControl { nodes, admins }
    }

    /// The number of nodes.
    fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Resolves a node's name, or its zero-based position in the cluster file, to its index.
    fn place(&self, node: &str) -> Result<usize, ControlError> {
        let by_name = self.nodes.iter().position(|each| each.name == node);
        let by_index = || node.parse().ok().filter(|place| *place < self.nodes.len());
        by_name.or_else(by_index).ok_or_else(|| {
            let names: Vec<&str> = self.nodes.iter().map(|node| node.name.as_str()).collect();
            ControlError::Arguments(format!(
                "there is no node {node:?}; there are {}, or 0 to {}",
                names.join(", "),
                names.len() - 1
            ))
        })
    }

    /// The matrix of a node; `None` when it has none.
    async fn matrix_of(admin: &Operator) -> Result<Option<ConnectionMatrix>, OperatorError> {
        let shown = admin.get("/chaos", Self::ADMIN_REQUEST_TIMEOUT).await?;
        let matrix = serde_json::from_value(shown["matrix"].clone());
        matrix.map_err(|error| admin.silent(format!("unexpected response to GET /chaos: {error}")))
    }

    /// The newest matrix that any node has.
    pub async fn newest(&self) -> Result<ConnectionMatrix, ControlError> {
        self.newest_in(&self.open().await?).await
    }

    /// The names of the nodes that simulate a crash.
    pub async fn killed(&self) -> Vec<&str> {
        let each = self.admins.iter().zip(&self.nodes).map(async |(admin, node)| {
            let shown = admin.get("/chaos", Self::ADMIN_REQUEST_TIMEOUT).await.ok()?;
            (shown["killed"] == true).then_some(node.name.as_str())
        });
        join_all(each).await.into_iter().flatten().collect()
    }

    /// Finds the nodes that respond. Fails if they belong to different clusters.
    async fn open(&self) -> Result<Admins, ControlError> {
        let pin = ClusterPin::default();
        let identified = self.admins.iter().map(async |admin| {
            admin
                .clone()
                .with_pin(&pin)
                .identify(Self::ADMIN_REQUEST_TIMEOUT)
                .await
                .map(|_| admin.clone())
        });
        let admins = join_all(identified).await;
        match admins.iter().find(|admin| matches!(admin, Err(OperatorError::Refused { .. }))) {
            Some(Err(rejection)) => Err(rejection.clone().into()),
            _ => Ok(Admins(admins)),
        }
    }

    async fn newest_in(&self, cluster: &Admins) -> Result<ConnectionMatrix, ControlError> {
        let answers = cluster.ask_all(async |admin| Self::matrix_of(admin).await).await;
        let mut newest = self.healthy(0)?;
        let (mut silent, mut silence) = (0, None);
        for answer in answers {
            match answer {
                Ok(Some(matrix)) if matrix.version > newest.version => newest = matrix,
                Ok(_) => {}
                Err(error @ OperatorError::Refused { .. }) => return Err(error.into()),
                Err(error @ OperatorError::Silent { .. }) => {
                    (silent, silence) = (silent + 1, Some(error))
                }
            }
        }
        match silence {
            Some(error) if silent == self.size() => {
                Err(ControlError::Unavailable(format!("no node answers; start them: {error}")))
            }
            // The matrix lists different nodes than the cluster file, so start from a healthy one.
            _ if newest.nodes() != self.nodes => self.healthy(newest.version),
            Some(_) | None => Ok(newest),
        }
    }

    fn healthy(&self, version: u64) -> Result<ConnectionMatrix, ControlError> {
        ConnectionMatrix::healthy(version, self.nodes.clone()).map_err(bad)
    }

    /// Applies a change to the matrix on all nodes. Returns a message with the new version.
    async fn change(&self, change: impl Fn(&mut ConnectionMatrix)) -> Done {
        self.change_in(&self.open().await?, change).await
    }

    async fn change_in(&self, cluster: &Admins, change: impl Fn(&mut ConnectionMatrix)) -> Done {
        for _ in 0..Self::TRIES {
            let mut matrix = self.newest_in(cluster).await?;
            change(&mut matrix);
            matrix.version += 1;
            if self.install(cluster, &matrix).await? {
                return Ok(format!("version {} at {} nodes", matrix.version, self.size()));
            }
        }
        Err(ControlError::Unavailable("concurrent changes to the matrix; try again".into()))
    }

    /// Sends a matrix to all nodes. Returns false if a node has the same or a newer version.
    async fn install(
        &self,
        cluster: &Admins,
        matrix: &ConnectionMatrix,
    ) -> Result<bool, ControlError> {
        let body = serde_json::to_value(matrix).expect("a matrix can be written");
        let sent = cluster
            .ask_all(async |admin| admin.put("/chaos", &body, Self::ADMIN_REQUEST_TIMEOUT).await);
        let mut silent = Vec::new();
        for (node, answer) in self.nodes.iter().zip(sent.await) {
            match answer {
                Ok(_) => {}
                Err(OperatorError::Refused { status: 409, .. }) => return Ok(false),
                Err(error @ OperatorError::Refused { .. }) => return Err(error.into()),
                Err(OperatorError::Silent { .. }) => silent.push(node.name.as_str()),
            }
        }
        match silent[..] {
            [] => Ok(true),
            _ => Err(ControlError::Unavailable(format!(
                "version {} was not installed at {} (no response); the other nodes have it",
                matrix.version,
                silent.join(", ")
            ))),
        }
    }

    /// Replaces all drop probabilities.
    pub async fn upload(&self, text: &str) -> Done {
        let drop: Square<Probability> = Square::read(text, self.size()).map_err(bad)?;
        self.change(|matrix| matrix.drop = drop.clone()).await
    }

    /// Replaces all delays.
    pub async fn upload_delay(&self, text: &str) -> Done {
        let delay: Square<Delay> = Square::read(text, self.size()).map_err(bad)?;
        self.change(|matrix| matrix.delay = delay.clone()).await
    }

    /// Sets one drop probability, or with `is_delay` one delay.
    pub async fn edit(&self, row: &str, column: &str, value: &str, is_delay: bool) -> Done {
        let (row, column) = (self.place(row)?, self.place(column)?);
        let wrong = |why| bad(BadMatrix::Value { row, column, value: value.to_owned(), why });
        if is_delay {
            let delay: Delay = value.parse().map_err(wrong)?;
            return self.change(|matrix| matrix.delay.set(row, column, delay)).await;
        }
        let drop: Probability = value.parse().map_err(wrong)?;
        self.change(|matrix| matrix.drop.set(row, column, drop)).await
    }

    /// Partitions the nodes into groups that cannot reach each other. In `groups`, commas separate
    /// names and slashes separate groups.
    pub async fn partition(&self, groups: &str) -> Done {
        let names = |group: &str| -> Result<Vec<usize>, ControlError> {
            let names = group.split([',', ' ']).filter(|name| !name.is_empty());
            names.map(|name| self.place(name)).collect()
        };
        let groups: Vec<Vec<usize>> = groups.split('/').map(names).collect::<Result<_, _>>()?;
        for (place, node) in self.nodes.iter().enumerate() {
            let found = match groups.iter().flatten().filter(|each| **each == place).count() {
                1 => continue,
                0 => "no group",
                _ => "two groups",
            };
            return Err(ControlError::Arguments(format!("{} is in {found}", node.name)));
        }
        self.change(|matrix| matrix.partition(&groups)).await
    }

    /// Partitions a node from all others.
    pub async fn isolate(&self, node: &str) -> Done {
        let place = self.place(node)?;
        self.change(|matrix| matrix.isolate(place)).await
    }

    /// Removes all drops and delays, and revives the nodes whose crash was simulated.
    pub async fn heal(&self) -> Done {
        let (cluster, nothing) = (self.open().await?, json!({}));
        let healed = self.change_in(&cluster, ConnectionMatrix::heal).await;
        let revive = async |admin: &Operator| {
            admin.post("/chaos/revive", &nothing, Self::ADMIN_REQUEST_TIMEOUT).await
        };
        let revived = cluster.ask_all(revive).await;
        // Report a failure to heal only now, so that an unreachable node does not prevent revivals.
        let done = healed?;
        revived.into_iter().try_for_each(|answer| answer.map(drop))?;
        Ok(done)
    }

    /// Formats the drop probabilities or delays of a node's matrix, or of the newest on any node.
    pub async fn get(&self, node: Option<&str>, is_delay: bool) -> Done {
        let matrix = match node {
            None => self.newest().await?,
            Some(node) => {
                let shown = Self::matrix_of(&self.admins[self.place(node)?]).await;
                shown?.map_or_else(|| self.healthy(0), Ok)?
            }
        };
        let text = if is_delay { matrix.delay.to_string() } else { matrix.drop.to_string() };
        Ok(text.trim_end().to_owned())
    }

    /// Simulates a crash by isolating a node from its peers and clients. With `process`, aborts
    /// the node's process instead.
    pub async fn kill(&self, node: &str, process: bool) -> Done {
        let place = self.place(node)?;
        // First check that the node responds, because an unanswered process kill counts as success.
        Self::matrix_of(&self.admins[place]).await?;
        let kill = json!({ "process": process });
        match self.admins[place].post("/chaos/kill", &kill, Self::ADMIN_REQUEST_TIMEOUT).await {
            Err(OperatorError::Silent { .. }) if process => {}
            answer => drop::<Value>(answer?),
        }
        Ok(format!("{} is killed", self.nodes[place].name))
    }

    /// Ends a simulated crash. It cannot restart a process that was aborted.
    pub async fn revive(&self, node: &str) -> Done {
        let place = self.place(node)?;
        let name = &self.nodes[place].name;
        let answer =
            self.admins[place].post("/chaos/revive", &json!({}), Self::ADMIN_REQUEST_TIMEOUT).await;
        match answer {
            Err(OperatorError::Silent { url, .. }) => Err(ControlError::Unavailable(format!(
                "{name} at {url} does not answer; if its process is gone, start it: \
                 bin/start_server.sh CONFIG"
            ))),
            answer => {
                answer?;
                Ok(format!("{name} lives"))
            }
        }
    }
}

fn bad(error: BadMatrix) -> ControlError {
    ControlError::Arguments(error.to_string())
}
