//! The contents of the users file, of which each thread reads its own copy.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};

use config::Users;
use os::spawn_background;
use tokio::sync::{mpsc, oneshot};

/// New contents, and a sender that is dropped once they are in effect.
type Update = (Users, oneshot::Sender<()>);

/// The users of a node. Clones share them.
#[derive(Clone)]
pub struct SharedUsers(Arc<Mutex<State>>);

struct State {
    current: Users,
    /// The users before each reload. An editor may have removed some without a record in the file.
    earlier: BTreeSet<String>,
    copies: Vec<mpsc::UnboundedSender<Update>>,
}

impl SharedUsers {
    pub fn new(current: Users) -> Self {
        let state = State { current, earlier: BTreeSet::new(), copies: Vec::new() };
        SharedUsers(Arc::new(Mutex::new(state)))
    }

    /// The names of the current users, and of the removed ones.
    pub fn names(&self) -> (Vec<String>, Vec<String>) {
        let State { current, earlier, .. } = &*self.state();
        let (names, mut removed) = (current.names(), &current.removed() | earlier);
        removed.retain(|name| !current.0.contains_key(name));
        (names, Vec::from_iter(removed))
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
        let previous = std::mem::replace(&mut state.current, users);
        state.earlier.extend(previous.names());
        futures::future::join_all(applied)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic exits the process")
    }
}
