//! Tracks one node of a `ClusterHandle`: whether it hangs, and when it last confirmed its cluster.
//!
//! The handle skips a hung node while another one responds, so that not every request waits for its
//! timeout. `Operator` is the node's HTTP client, and `OperatorError::Silent` means that no usable
//! response came.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use client::{ClusterPin, Operator, OperatorError};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::error::login;

/// A node whose request fails faster than this is not treated as hung.
const QUICK_FAILURE: Duration = Duration::from_secs(1);
/// How long a confirmed cluster ID is trusted before the node is checked again.
const CONFIRMED_FOR: Duration = Duration::from_secs(1);
const RECHECK_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, derive_more::Deref)]
pub struct Node {
    name: String,
    #[deref]
    operator: Operator,
    /// When the node last responded as a member of the cluster; `None` if it has failed since.
    confirmed: Rc<Cell<Option<Instant>>>,
    contact: Rc<RefCell<Contact>>,
}

/// The result of the latest request to the node.
enum Contact {
    /// The node has not been contacted yet, or could not be reached.
    None,
    Responded,
    /// A request timed out with this error. The task polls the node until it no longer hangs.
    Hung(OperatorError, JoinHandle<()>),
}

impl Drop for Contact {
    fn drop(&mut self) {
        if let Contact::Hung(_, task) = self {
            task.abort();
        }
    }
}

impl Node {
    pub(super) fn new(name: String, operator: Operator) -> Node {
        Node { name, operator, confirmed: Rc::default(), contact: Rc::new(Contact::None.into()) }
    }

    /// Returns this node with `pin` as the cluster ID that it must report.
    pub(super) fn with_pin(&self, pin: &ClusterPin) -> Node {
        let operator = self.operator.clone().with_pin(pin);
        Node { operator, confirmed: Rc::default(), ..self.clone() }
    }

    /// Gives the node this name, unless the user has given it one.
    pub(super) fn or_named(&self, name: &str) -> Node {
        let is_renamed = !name.is_empty() && self.url().ends_with(&format!("//{}", self.name));
        Node { name: if is_renamed { name } else { &self.name }.into(), ..self.clone() }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn confirm(&self) {
        self.confirmed.set(Some(Instant::now()));
    }

    /// Forgets the confirmation, so that the cluster ID is checked before the next request.
    pub(super) fn doubt(&self) {
        self.confirmed.set(None);
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmed.get().is_some_and(|at| at.elapsed() < CONFIRMED_FOR)
    }

    pub(super) fn has_responded(&self) -> bool {
        matches!(*self.contact.borrow(), Contact::Responded)
    }

    /// Returns the error of the node's last request, as long as the node hangs.
    pub(super) fn hang(&self) -> Option<OperatorError> {
        match &*self.contact.borrow() {
            Contact::Hung(error, task) if !task.is_finished() => Some(error.clone()),
            _ => None,
        }
    }

    /// Marks the node as hung, and waits in the background for it to respond.
    pub(crate) fn suspect(&self, why: String) {
        let error = self.silent(why);
        self.contact.replace(Contact::Hung(error, actix::spawn(wait_for(self.operator.clone()))));
    }

    /// Runs a request, updates the node's state from the result, and explains a denied login.
    pub(super) async fn observe<T>(
        &self,
        dial_timeout: Duration,
        request: impl Future<Output = Result<T, OperatorError>>,
    ) -> Result<T, OperatorError> {
        let began = Instant::now();
        let result = request.await;
        match &result {
            Err(OperatorError::Silent { why, .. })
                if began.elapsed() >= QUICK_FAILURE.min(dial_timeout) =>
            {
                self.suspect(why.clone());
            }
            Err(OperatorError::Silent { .. }) => drop(self.contact.replace(Contact::None)),
            Ok(_) | Err(_) => drop(self.contact.replace(Contact::Responded)),
        }
        result.map_err(login::explain)
    }
}

/// Returns when the node responds, or when a request fails quickly because the node is down.
async fn wait_for(node: Operator) {
    loop {
        let began = Instant::now();
        let result = node.download("/livez", RECHECK_TIMEOUT, |_| Ok(())).await;
        if !matches!(result, Err(OperatorError::Silent { .. })) || began.elapsed() < QUICK_FAILURE {
            return;
        }
    }
}
