use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

const SEEDS: u64 = 200;

fn holder(client: u64, connection: u64) -> Holder {
    Holder { client, connection }
}

/// A scheduler beside plain lists of what it should know.
struct Model {
    scheduler: Scheduler<u64>,
    held: Vec<(Holder, usize)>,
    /// In order of arrival, with their amounts and numbers.
    waiting: Vec<(Ticket, usize, u64)>,
}

impl Model {
    fn held_by(&self, is_meant: impl Fn(Holder) -> bool) -> usize {
        self.held.iter().filter(|(holder, _)| is_meant(*holder)).map(|(_, amount)| amount).sum()
    }

    /// Nobody who waits may hold less than whoever is served.
    fn assert_fair(&self, served: Holder) {
        let of_client = |of: Holder| self.held_by(|it| it.client == of.client);
        for ((other, _), ..) in &self.waiting {
            assert!(of_client(served) <= of_client(*other), "{served:?} before {other:?}");
            let of_connection = |of| self.held_by(|it| it == of);
            assert!(
                other.client != served.client || of_connection(served) <= of_connection(*other)
            );
        }
    }

    fn serve(&mut self) {
        while let Some((holder, amount, number)) = self.scheduler.serve_next() {
            self.assert_fair(holder);
            let oldest = self.waiting.iter().position(|(ticket, ..)| ticket.0 == holder).unwrap();
            assert_eq!(self.waiting.remove(oldest).2, number, "a connection keeps its order");
            self.held.push((holder, amount));
        }
    }
}

#[test]
fn it_is_fair_and_nothing_is_idle_while_somebody_waits() {
    for seed in 0..SEEDS {
        let mut random_source = SmallRng::seed_from_u64(seed);
        let (capacity, largest) =
            (random_source.random_range(4..20), random_source.random_range(1..=4));
        let mut model =
            Model { scheduler: Scheduler::new(capacity, 12), held: vec![], waiting: vec![] };
        for number in 0..300 {
            let who = holder(random_source.random_range(0..4), random_source.random_range(0..3));
            let amount = random_source.random_range(1..=largest);
            match random_source.random_range(0..8) {
                0..3 if !model.held.is_empty() => {
                    let (who, amount) =
                        model.held.remove(random_source.random_range(0..model.held.len()));
                    model.scheduler.release(who, amount);
                }
                3 if !model.waiting.is_empty() => {
                    let gone =
                        model.waiting.remove(random_source.random_range(0..model.waiting.len()));
                    assert_eq!(model.scheduler.cancel(gone.0), Some(gone.2));
                }
                _ if model.scheduler.try_take(who, amount) => {
                    model.held.push((who, amount));
                    let of_client = |of: Holder| model.held_by(|it| it.client == of.client);
                    let before = of_client(who) - amount;
                    let mut others = model.waiting.iter().filter(|it| it.0.0.client != who.client);
                    assert!(others.all(|it| before <= of_client(it.0.0)), "seed {seed}");
                }
                _ => {
                    let (ticket, rejected) = model.scheduler.enqueue(who, amount, number);
                    model.waiting.push((ticket, amount, number));
                    if let Some(at) = model.waiting.iter().position(|it| Some(it.2) == rejected) {
                        let count =
                            |id| model.waiting.iter().filter(|it| it.0.0.client == id).count();
                        let most = (0..4).map(count).max();
                        assert_eq!(Some(count(model.waiting[at].0.0.client)), most, "seed {seed}");
                        model.waiting.remove(at);
                    }
                }
            }
            model.serve();
            let used = model.held_by(|_| true);
            assert!(
                used == model.scheduler.used() && used <= capacity && model.waiting.len() <= 12
            );
            assert!(model.waiting.is_empty() || used + largest > capacity, "seed {seed}");
        }
        while let Some((who, amount)) = model.held.pop() {
            model.scheduler.release(who, amount);
            model.serve();
        }
        assert!(model.scheduler.clients.is_empty() && model.scheduler.connections.is_empty());
    }
}

#[test]
fn nobody_starves_beside_clients_that_always_want_more() {
    for seed in 0..SEEDS {
        let mut random_source = SmallRng::seed_from_u64(seed);
        let (capacity, count) =
            (random_source.random_range(1..6), random_source.random_range(2..10));
        let all = Vec::from_iter((0..count).map(|it| holder(random_source.random_range(0..3), it)));
        let (mut scheduler, mut held) = (Scheduler::new(capacity, usize::MAX), Vec::new());
        for who in &all {
            (0..random_source.random_range(1..50)).for_each(|_| _ = scheduler.enqueue(*who, 1, ()));
        }
        let mut served_at = vec![0; all.len()];
        for step in 0..300 {
            while let Some((who, ..)) = scheduler.serve_next() {
                served_at[who.connection as usize] = step;
                held.push(who);
                scheduler.enqueue(who, 1, ());
            }
            scheduler.release(held.remove(0), 1);
            let longest_wait = step - served_at.iter().min().unwrap();
            assert!(longest_wait <= 3 * all.len() + capacity, "seed {seed}");
        }
    }
}

#[test]
fn a_lone_client_may_claim_everything_and_then_gives_way() {
    for modest in [holder(2, 2), holder(1, 2)] {
        let (mut scheduler, greedy) = (Scheduler::<()>::new(100, 0), holder(1, 1));
        assert!((0..100).all(|_| scheduler.claim(greedy) == Claim::Granted));
        assert_eq!(scheduler.claim(greedy), Claim::Rejected);
        assert!((0..10).all(|_| scheduler.claim(modest) == Claim::Granted));
        assert_eq!(scheduler.claim(greedy), Claim::Rejected);
        assert!((0..10).all(|_| scheduler.claim(modest) == Claim::Displaces(greedy)));
        assert_eq!(scheduler.claim(modest), Claim::Rejected, "the greedy one has not left yet");
        scheduler.release(greedy, 100);
        assert_eq!(scheduler.claim(modest), Claim::Granted);
    }
}

#[test]
fn only_a_slow_holder_of_much_more_gives_way_and_no_more_of_them_than_needed() {
    let holder = |client, connection| Holder { client, connection };
    let obstacles = |held: &[(Holder, usize)], wanted, slow_client, may_preempt| {
        let mut scheduler = Scheduler::new(100, 10);
        assert!(held.iter().all(|(holder, amount)| scheduler.try_take(*holder, *amount)));
        scheduler.enqueue(holder(9, 9), wanted, ());
        scheduler.obstacles(|it| it.client == slow_client, true, |_| may_preempt)
    };
    let many = [(holder(1, 1), 40), (holder(1, 2), 30), (holder(1, 3), 20), (holder(2, 4), 10)];
    assert_eq!(obstacles(&many, 45, 1, false), [holder(1, 1), holder(1, 2)]);
    assert_eq!(obstacles(&many, 10, 2, true), [], "an equal does not give way");
    let one = [(holder(1, 1), 70)];
    assert_eq!(obstacles(&one, 70, 1, true), [holder(1, 1)]);
    assert_eq!(obstacles(&one, 70, 1, false), []);
    assert_eq!(obstacles(&one, 70, 2, true), [], "a fast reader is waited for");
    assert_eq!(obstacles(&[(holder(9, 1), 70)], 70, 9, true), [], "its own client is spared");
    assert_eq!(obstacles(&[(holder(1, 1), 30), (holder(2, 2), 70)], 70, 1, true), [], "in vain");
}

#[test]
fn a_small_request_gets_past_a_full_limit_even_beside_its_own_clients_connections() {
    let mut scheduler = Scheduler::<()>::new(1600, 10);
    let holder = |client, connection| Holder { client, connection };
    assert!(scheduler.try_take(holder(1, 1), 1600) && !scheduler.try_borrow(holder(1, 1), 1, 200));
    let greedy = (2..100).filter(|at| scheduler.try_borrow(holder(1, *at), 15, 200)).count();
    assert_eq!(greedy, 4);
    assert!(
        scheduler.try_borrow(holder(1, 100), 5, 200)
            && scheduler.try_borrow(holder(2, 101), 30, 200)
    );
    (3..1000).for_each(|client| _ = scheduler.try_borrow(holder(client, 1000 + client), 1, 200));
    assert!(scheduler.used() <= 1800);
}

#[test]
fn a_throttled_limit_grants_any_amount_but_only_while_little_is_in_use() {
    let [first, second] = [1, 2].map(|client| holder(client, client));
    let mut scheduler = Scheduler::new(100, 10);
    scheduler.throttle(25);
    assert!(scheduler.try_take(first, 60));
    scheduler.enqueue(second, 10, ());
    assert_eq!(scheduler.serve_next(), None);
    assert_eq!(scheduler.obstacles(|_| true, false, |_| true), [first]);
    scheduler.release(first, 35);
    assert_eq!(scheduler.serve_next(), Some((second, 10, ())));
    assert!(!scheduler.try_take(second, 10));
    scheduler.throttle(usize::MAX);
    assert!(scheduler.try_take(second, 10));
}

#[test]
fn borrowers_neither_pass_a_throttle_by_much_nor_starve_its_waiter() {
    let mut scheduler = Scheduler::new(1000, 10);
    scheduler.throttle(100);
    (0..50).for_each(|client| _ = scheduler.try_borrow(holder(client, client), 10, 100));
    assert_eq!(scheduler.used(), 180);
    let large = holder(99, 99);
    scheduler.enqueue(large, 500, ());
    assert_eq!(scheduler.serve_next(), Some((large, 500, ())));
}

#[test]
fn small_requests_pass_the_uploads_that_a_throttle_holds_back() {
    let [running, waiting] = [1, 2].map(|connection| holder(1, connection));
    let mut scheduler = Scheduler::new(1000, 10);
    scheduler.throttle(100);
    assert!(scheduler.try_take(running, 300));
    scheduler.enqueue(waiting, 300, ());
    let small = (3..100).filter(|at| scheduler.try_borrow(holder(1, *at), 10, 200)).count();
    assert_eq!(small, 8);
    scheduler.release(running, 199);
    assert_eq!(scheduler.serve_next(), None);
    scheduler.release(running, 1);
    assert_eq!(scheduler.serve_next(), Some((waiting, 300, ())));
}
