//! The connections of a `Handle`, each of which serves one request at a time.

use std::cell::RefCell;

use super::Connection;

pub(crate) struct Pool {
    /// The pattern for new connections. Its current node is the one that requests go to.
    template: RefCell<Connection>,
    idle: RefCell<Vec<Connection>>,
}

impl Pool {
    pub fn new(template: Connection) -> Pool {
        Pool { template: template.into(), idle: RefCell::default() }
    }

    /// Runs `work` on a connection that nothing else uses meanwhile. If that has to fail over, all
    /// others follow it, so that a dead node does not cost each of them an error.
    pub async fn lend<T>(&self, work: impl AsyncFnOnce(&mut Connection) -> T) -> T {
        let (idle, node) = (self.idle.borrow_mut().pop(), self.template.borrow().current);
        let mut connection = idle.unwrap_or_else(|| self.template.borrow().duplicate());
        connection.move_to(node);
        let result = work(&mut connection).await;
        if self.template.borrow().current == node {
            self.template.borrow_mut().move_to(connection.current);
        }
        self.idle.borrow_mut().push(connection);
        result
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn no_two_requests_share_an_id() {
        let pool = Pool::new(Connection::new("http://node", Duration::from_secs(1)));
        let next_id = async |connection: &mut Connection| connection.numbering.next();
        let both = async |outer: &mut Connection| [next_id(outer).await, pool.lend(next_id).await];
        let ids = [pool.lend(both).await, pool.lend(both).await].concat();
        assert_eq!(BTreeSet::from_iter(&ids).len(), 4, "{ids:?}");
    }
}
