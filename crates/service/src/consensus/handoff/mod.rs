//! Hands requests from connection threads to a *consensus loop*, the single-threaded event loop
//! that runs Raft or CASPaxos, and hands wake-ups back, in batches. A sender calls `Handoff::send`,
//! and awaits its reply through `Handoff::wait`. The loop reads an `Inbox`.
//!
//! Waking another thread costs more than a small request. So an [attached](attach) thread collects
//! what it sends during one turn of its event loop, and delivers it with one lock and one wake-up.
//! Replies use ordinary channels; only the wakers of their receivers travel back, the same way.
//! On the loop that owns the [`Inbox`], a send is a push onto a queue, and a wait is a plain poll.
//!
//! Nothing here is bounded: every item must hold an admission permit, or be bounded otherwise.

mod pace;

use std::any::Any;
use std::cell::RefCell;
use std::future::poll_fn;
use std::mem::take;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker, ready};
use std::thread::{self, ThreadId};

use futures::{Stream, StreamExt};
use tokio::time::{Instant, Sleep, sleep_until};

use self::pace::{BatchPacer, Counted, InFlight, MAX_WAIT};

thread_local! {
    static THREAD: ThreadId = thread::current().id();
    static TURN: RefCell<Option<Turn>> = const { RefCell::new(None) };
}

/// Creates a queue to an inbox that the current thread serves. That thread should call [`attach`].
pub fn channel<T>() -> (Handoff<T>, Inbox<T>) {
    let state = Queued { items: Vec::new(), wanted: 1, receiver: None, is_closed: false };
    let (home, in_flight) = (THREAD.with(|id| *id), InFlight::default());
    let pace = BatchPacer::new(in_flight.clone());
    let queue = Arc::new(Queue { home, in_flight, state: Mutex::new(state) });
    (Handoff(queue.clone()), Inbox { queue, pace, timer: None })
}

/// Makes the current thread batch what it sends, for as long as its `LocalSet` lives.
pub fn attach() {
    if TURN.with_borrow(Option::is_some) {
        return;
    }
    let (wakers, mut woken) = channel::<Waker>();
    TURN.set(Some(Turn { outboxes: Vec::new(), flusher: None, wakers }));
    let attachment = Attachment;
    // Once woken, this task runs after all tasks that are ready, which marks the end of the turn.
    tokio::task::spawn_local(poll_fn(move |context| {
        while let Poll::Ready(Some(wakers)) = woken.poll_next_unpin(context) {
            wakers.into_iter().for_each(Waker::wake);
        }
        attachment.flush(context.waker());
        Poll::<()>::Pending
    }));
}

/// Sends items to an [`Inbox`] from any thread. Items from the same thread arrive in order.
pub struct Handoff<T>(Arc<Queue<T>>);

impl<T> Clone for Handoff<T> {
    fn clone(&self) -> Self {
        Handoff(self.0.clone())
    }
}

impl<T: Send + 'static> Handoff<T> {
    /// Queues an item, or drops it if the inbox is gone.
    pub fn send(&self, item: T) {
        let mut item = Some(item);
        if !self.is_home() {
            with_turn(|turn| turn.outbox(&self.0).extend(item.take()));
        }
        // Deliver directly on the inbox's own thread, and on a thread that does not batch.
        if item.is_some() {
            // `false` wakes the receiver without waiting for a larger batch.
            self.0.deliver(item, false);
        }
    }

    /// Waits for a reply that the inbox's thread completes, sharing a wake-up with other replies.
    pub fn wait<F: Future + Unpin>(&self, reply: F) -> Relayed<F> {
        let home = if self.is_home() { None } else { with_turn(|turn| turn.wakers.clone()) };
        // Count the request as in flight, from which the inbox derives its batch size.
        let _counted = home.is_some().then(|| self.0.in_flight.enter());
        Relayed { reply, home, relay: None, _counted }
    }

    fn is_home(&self) -> bool {
        THREAD.with(|id| *id == self.0.home)
    }
}

/// The receiving end of a queue: an endless stream of nonempty batches of the items that arrived.
///
/// While many requests of other threads are in flight, it waits for a larger batch: see
/// `BatchPacer`.
pub struct Inbox<T> {
    queue: Arc<Queue<T>>,
    pace: BatchPacer,
    /// Limits the wait for a larger batch.
    timer: Option<Pin<Box<Sleep>>>,
}

impl<T> Stream for Inbox<T> {
    type Item = Vec<T>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Vec<T>>> {
        let Inbox { queue, pace, timer } = self.get_mut();
        let mut state = queue.lock();
        while state.items.len() < state.wanted {
            state.receiver = Some(context.waker().clone());
            drop(state);
            let Some(running) = timer else { return Poll::Pending };
            ready!(running.as_mut().poll(context));
            // The batch did not fill in time, so take whatever there is.
            *timer = None;
            pace.forget();
            state = queue.lock();
            state.wanted = 1;
        }
        let (items, wanted) = (take(&mut state.items), pace.next_size());
        state.wanted = wanted;
        drop(state);
        *timer = (wanted > 1).then(|| Box::pin(sleep_until(Instant::now() + MAX_WAIT)));
        Poll::Ready(Some(items))
    }
}

impl<T> Drop for Inbox<T> {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        state.is_closed = true;
        let items = take(&mut state.items);
        // Unlock first: dropping an item may send another one, which takes the lock.
        drop(state);
        drop(items);
    }
}

struct Queue<T> {
    /// The thread that serves the inbox.
    home: ThreadId,
    in_flight: InFlight,
    state: Mutex<Queued<T>>,
}

struct Queued<T> {
    items: Vec<T>,
    /// The number of items at which the receiver is woken. At least 1.
    wanted: usize,
    receiver: Option<Waker>,
    is_closed: bool,
}

impl<T> Queue<T> {
    fn lock(&self) -> MutexGuard<'_, Queued<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues `items` and wakes the receiver. With `may_wait`, the receiver is woken only once the
    /// queue holds `wanted` items.
    fn deliver(&self, items: impl IntoIterator<Item = T>, may_wait: bool) {
        let mut state = self.lock();
        if state.is_closed {
            // Parameters are dropped after locals, so the items are dropped outside the lock.
            return;
        }
        state.items.extend(items);
        if !may_wait {
            state.wanted = 1;
        }
        let is_due = state.items.len() >= state.wanted;
        let receiver = state.receiver.take_if(|_| is_due);
        drop(state);
        receiver.into_iter().for_each(Waker::wake);
    }
}

/// The items that an attached thread has collected during this turn of its event loop.
struct Turn {
    outboxes: Vec<Box<dyn Deliver>>,
    /// The task that delivers the outboxes, or `None` if it has already been woken.
    flusher: Option<Waker>,
    /// The queue to which other threads send the wakers of this thread's tasks.
    wakers: Handoff<Waker>,
}

impl Turn {
    fn outbox<T: Send + 'static>(&mut self, to: &Arc<Queue<T>>) -> &mut Vec<T> {
        self.flusher.take().into_iter().for_each(Waker::wake);
        let found = self.outboxes.iter().position(|outbox| {
            let outbox: &dyn Any = &**outbox;
            outbox.downcast_ref::<Outbox<T>>().is_some_and(|it| Arc::ptr_eq(&it.to, to))
        });
        let at = found.unwrap_or_else(|| {
            self.outboxes.push(Box::new(Outbox { to: to.clone(), items: Vec::new() }));
            self.outboxes.len() - 1
        });
        let outbox: &mut dyn Any = &mut *self.outboxes[at];
        &mut outbox.downcast_mut::<Outbox<T>>().expect("it was found by its type").items
    }
}

/// Runs `work` on the state in which this thread batches outgoing items (its `Turn`). Returns
/// `None` if the thread has not called `attach`, or is exiting.
fn with_turn<R>(work: impl FnOnce(&mut Turn) -> R) -> Option<R> {
    TURN.try_with(|turn| turn.borrow_mut().as_mut().map(work)).ok().flatten()
}

struct Outbox<T> {
    to: Arc<Queue<T>>,
    items: Vec<T>,
}

/// Erases the item type of an [`Outbox`], so that one list holds the outboxes of all queues.
trait Deliver: Any {
    fn deliver(self: Box<Self>);
}

impl<T: 'static> Deliver for Outbox<T> {
    fn deliver(self: Box<Self>) {
        self.to.deliver(self.items, true);
    }
}

/// Detaches the thread when its event loop ends, so that its last replies still wake their tasks.
struct Attachment;

impl Attachment {
    fn flush(&self, flusher: &Waker) {
        let outboxes = with_turn(|turn| {
            turn.flusher = Some(flusher.clone());
            take(&mut turn.outboxes)
        });
        outboxes.into_iter().flatten().for_each(Deliver::deliver);
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        let turn = TURN.try_with(RefCell::take).ok().flatten();
        turn.into_iter().flat_map(|turn| turn.outboxes).for_each(Deliver::deliver);
    }
}

/// The future of [`Handoff::wait`]. Its wake-up reaches the waiting thread through the queue
/// `home`, in a batch with others. Without `home`, the task is woken directly.
pub struct Relayed<F> {
    reply: F,
    home: Option<Handoff<Waker>>,
    relay: Option<Arc<Relay>>,
    _counted: Option<Counted>,
}

impl<F: Future + Unpin> Future for Relayed<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Relayed { reply, home, relay, .. } = &mut *self;
        let Some(home) = home else { return Pin::new(reply).poll(context) };
        let task = context.waker();
        relay.take_if(|relay| !relay.task.will_wake(task));
        let new = || Arc::new(Relay { home: home.clone(), task: task.clone() });
        let waker = Waker::from(relay.get_or_insert_with(new).clone());
        Pin::new(reply).poll(&mut Context::from_waker(&waker))
    }
}

/// Wakes a task by sending its waker to its own thread.
struct Relay {
    home: Handoff<Waker>,
    task: Waker,
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.home.send(self.task.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use futures::FutureExt;
    use futures::future::join_all;
    use tokio::sync::oneshot;

    use super::*;

    type Request = (u32, oneshot::Sender<u32>);

    fn ask(handoff: &Handoff<Request>, number: u32) -> Relayed<oneshot::Receiver<u32>> {
        let (answer, reply) = oneshot::channel();
        handoff.send((number, answer));
        handoff.wait(reply)
    }

    #[actix::test]
    async fn the_own_loop_sends_and_replies_without_a_turn() {
        attach();
        let (handoff, mut inbox) = channel();
        let mut reply = ask(&handoff, 1);
        assert!((&mut reply).now_or_never().is_none());
        let (number, answer) = inbox.next().now_or_never().flatten().unwrap().remove(0);
        answer.send(number + 1).unwrap();
        assert!(with_turn(|turn| turn.outboxes.is_empty()).unwrap());
        assert_eq!(reply.now_or_never(), Some(Ok(2)));
    }

    #[actix::test]
    async fn a_turn_of_another_thread_arrives_as_one_batch_and_is_woken_as_one() {
        attach();
        let (handoff, mut inbox) = channel();
        let (waiting, is_waiting) = oneshot::channel();
        let client = thread::spawn(move || {
            actix::System::new().block_on(async {
                attach();
                let mut replies = Vec::from_iter((0..20).map(|number| ask(&handoff, number)));
                let mut replies = join_all(&mut replies);
                assert!(futures::poll!(&mut replies).is_pending());
                waiting.send(()).unwrap();
                replies.await
            })
        });
        is_waiting.await.unwrap();
        let batch = inbox.next().await.unwrap();
        assert_eq!(Vec::from_iter(batch.iter().map(|it| it.0)), Vec::from_iter(0..20));
        batch.into_iter().for_each(|(number, answer)| answer.send(2 * number).unwrap());
        assert_eq!(with_turn(|turn| turn.outboxes.len()), Some(1), "the wakers wait together");
        let replies = tokio::task::spawn_blocking(|| client.join().unwrap()).await.unwrap();
        assert_eq!(replies, Vec::from_iter((0..20).map(|number| Ok(2 * number))));
    }

    #[tokio::test(start_paused = true)]
    async fn under_load_a_batch_waits_until_it_is_large_or_overdue() {
        let (Handoff(queue), mut inbox) = channel();
        let _load = Vec::from_iter((0..40).map(|_| queue.in_flight.enter()));
        let mut deliver = |count, may_wait| {
            queue.deliver(0..count, may_wait);
            inbox.next().now_or_never().flatten().map(|batch| batch.len())
        };
        assert_eq!(deliver(1, true), Some(1), "the first one never waits");
        assert_eq!([deliver(29, true), deliver(1, true)], [None, Some(30)]);
        assert_eq!([deliver(1, true), deliver(1, false)], [None, Some(2)]);
        assert_eq!(deliver(1, true), None);
        assert_eq!(inbox.next().await, Some(vec![0]), "the timer ends the wait");
        queue.deliver([7], true);
        assert_eq!(inbox.next().now_or_never(), Some(Some(vec![7])));
    }

    #[test]
    fn requests_fail_once_the_loop_has_ended() {
        let (handoff, inbox) = actix::System::new().block_on(async {
            attach();
            channel()
        });
        assert!(with_turn(|_| ()).is_none(), "the thread is detached");
        let queued = ask(&handoff, 1);
        drop(inbox);
        assert_matches!(queued.now_or_never(), Some(Err(_)));
        assert_matches!(ask(&handoff, 2).now_or_never(), Some(Err(_)));
    }
}
