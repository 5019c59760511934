//! The contents of the users file, of which each thread reads its own copy.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::{mpsc, oneshot};
use util::spawn_background;

use crate::config::Users;

/// New contents, and a sender that is dropped once they are in effect.
type Update = (Users, oneshot::Sender<()>);

/// The users of a node. Clones share them.
#[derive(Clone)]
pub struct SharedUsers(Arc<Mutex<State>>);

struct State {
    current: Users,
    copies: Vec<mpsc::UnboundedSender<Update>>,
}

impl SharedUsers {
    pub fn new(current: Users) -> Self {
        SharedUsers(Arc::new(Mutex::new(State { current, copies: Vec::new() })))
    }

    pub fn names(&self) -> Vec<String> {
        self.state().current.0.keys().cloned().collect()
    }

    /// A copy for the calling thread, which a task of that thread keeps current.
    pub fn copy(&self) -> Rc<RefCell<Users>> {
        let (mut state, (sender, mut updates)) = (self.state(), mpsc::unbounded_channel());
        state.copies.push(sender);
        let copy = Rc::new(RefCell::new(state.current.clone()));
        let target = copy.clone();
        spawn_background(async move {
            while let Some((users, _applied)) = updates.recv().await {
                target.replace(users);
            }
        });
        copy
    }

    /// Replaces the users. The future resolves once every thread has the new ones.
    pub fn replace(&self, users: Users) -> impl Future + use<> {
        let mut state = self.state();
        let applied = Vec::from_iter(state.copies.iter().map(|copy| {
            let (sender, applied) = oneshot::channel();
            // A failed send is harmless: a thread that has exited serves no clients.
            drop(copy.send((users.clone(), sender)));
            applied
        }));
        state.current = users;
        futures::future::join_all(applied)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic exits the process")
    }
}
