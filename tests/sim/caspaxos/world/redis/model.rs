//! One key of a single Redis server, written without any code of the product.
//!
//! A command with an unknown outcome may take effect at any later time, or never. So the model
//! keeps every state that fits the replies so far.

use std::collections::BTreeSet;

use redis_commands::Reply;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Operation {
    /// `SETNX key 1`.
    Create,
    /// `SET key 1`, with a TTL or without.
    Set {
        expires: bool,
    },
    Increment,
    /// `PEXPIRE`, with a TTL that outlasts the run.
    Expire,
    /// `DEL`, or a script that deletes.
    Delete,
    Get,
    /// `PERSIST`, which tells whether the key had a TTL.
    Persist,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct State {
    value: Option<i64>,
    expires: bool,
    /// The commands that may yet take effect.
    late: Vec<Operation>,
}

impl State {
    fn apply(&mut self, operation: Operation) -> Reply {
        let exists = self.value.is_some();
        match operation {
            Operation::Create => {
                self.value.get_or_insert(1);
                Reply::Integer((!exists).into())
            }
            Operation::Set { expires } => {
                self.value = Some(1);
                self.expires = expires;
                Reply::OK
            }
            Operation::Increment => Reply::Integer(*self.value.insert(self.value.unwrap_or(0) + 1)),
            Operation::Expire => {
                self.expires = exists;
                Reply::Integer(exists.into())
            }
            Operation::Delete => {
                self.value = None;
                self.expires = false;
                Reply::Integer(exists.into())
            }
            Operation::Get => {
                self.value.map_or(Reply::Null, |it| Reply::Bulk(it.to_string().into()))
            }
            Operation::Persist => Reply::Integer(std::mem::take(&mut self.expires).into()),
        }
    }
}

#[derive(Debug)]
pub struct Model(BTreeSet<State>);

impl Default for Model {
    fn default() -> Model {
        Model([State::default()].into())
    }
}

impl Model {
    pub fn on_unknown(&mut self, operation: Operation) {
        let add = |mut state: State| {
            state.late.push(operation);
            state
        };
        self.0 = std::mem::take(&mut self.0).into_iter().map(add).collect();
    }

    /// Returns whether a Redis server could have replied this.
    pub fn on_reply(&mut self, operation: Operation, reply: &Reply) -> bool {
        let mut unvisited = Vec::from_iter(std::mem::take(&mut self.0));
        let mut visited = BTreeSet::new();
        while let Some(mut state) = unvisited.pop() {
            if !visited.insert(state.clone()) {
                continue;
            }
            for position in 0..state.late.len() {
                let mut next = state.clone();
                let late = next.late.remove(position);
                next.apply(late);
                unvisited.push(next);
            }
            if state.apply(operation) == *reply {
                self.0.insert(state);
            }
        }
        !self.0.is_empty()
    }

    /// Whether the key has a TTL in any state, or a command that is in flight may have set one.
    pub fn may_have_ttl(&self) -> bool {
        let sets_ttl =
            |it: &Operation| matches!(it, Operation::Expire | Operation::Set { expires: true });
        self.0.iter().any(|state| state.expires || state.late.iter().any(sets_ttl))
    }

    /// Whether the key certainly exists, and nothing that is under way can change that.
    pub fn is_settled(&self) -> bool {
        self.0.iter().all(|state| state.value.is_some() && state.late.is_empty())
    }
}
