use tokio::sync::mpsc;

use super::*;

/// Tells whether each call was answered. A call's id says whether it is still wanted.
struct Answering(mpsc::UnboundedSender<bool>);

impl Destination for Answering {
    type CallId = bool;
    type Call = ();
    type Reply = ();

    fn url(&self) -> Option<&str> {
        None
    }

    fn gathers(&self) -> bool {
        false
    }

    fn size_bytes((): &()) -> usize {
        1
    }

    fn timeout(&self, is_wanted: &bool, _: Duration) -> Option<Duration> {
        is_wanted.then_some(Duration::MAX)
    }

    async fn exchange(&self, calls: Vec<()>, _: usize, _: Duration) -> Result<Vec<()>, RpcError> {
        Ok(calls)
    }

    fn end(&self, ended: Vec<CallResult<bool, ()>>) {
        ended.iter().for_each(|(_, reply)| self.0.send(reply.is_ok()).unwrap());
    }

    fn forget(&self, _: bool) {}
}

#[actix::test]
async fn a_congested_link_rejects_only_the_calls_that_may_wait() {
    let (sender, mut answered) = mpsc::unbounded_channel();
    let link = Link::new(&Context::default(), None, Answering(sender), Chaos::default());
    link.0.state.borrow_mut().window.resize(false, Duration::MAX, Duration::ZERO);
    (0..MAX_BATCH_CALLS).for_each(|_| link.send(true, (), false));
    link.send(true, (), true);
    assert_eq!(answered.try_recv(), Ok(false));
    for _ in 0..MAX_BATCH_CALLS {
        assert_eq!(answered.recv().await, Some(true));
    }
}

#[actix::test]
async fn a_call_that_may_wait_goes_after_all_before_it_were_given_up() {
    let (sender, mut answered) = mpsc::unbounded_channel();
    let link = Link::new(&Context::default(), None, Answering(sender), Chaos::default());
    // One became due while no batch could go.
    link.0.state.borrow_mut().queue.push_back(QueuedCall {
        submitted_at: Instant::now(),
        id: false,
        call: (),
    });
    link.0.state.borrow_mut().due = Some(Instant::now());
    link.send(true, (), true);
    drop(link);
    assert_eq!([answered.recv().await, answered.recv().await], [Some(false), Some(true)]);
}
