use super::*;

const MB: u64 = 1_000_000;

/// One member with a quota of 100 MB, which applies each admitted write immediately.
struct Member {
    users: QuotaUsers,
    account: ResourceAccount,
    now: Duration,
}

impl Member {
    fn new(fits_history: bool) -> Member {
        let mut account = ResourceAccount { fits_history, ..ResourceAccount::default() };
        account.quota.limit_bytes = Some(100 * MB);
        Member { users: QuotaUsers::default(), account, now: Duration::ZERO }
    }

    fn admit(&mut self, user: &str, bytes: u64) -> Verdict {
        self.users.admit(&self.account, 3, Write { user, bytes })
    }

    fn apply(&mut self, user: &str, live_bytes: i64, stored_bytes: i64) {
        let (growth, needs_room) = (Growth { live_bytes, stored_bytes }, live_bytes >= 0);
        self.users.note(user.into(), Written { growth, needs_room });
        let quota = &mut self.account.quota;
        quota.live_bytes = quota.live_bytes.strict_add_signed(live_bytes);
        quota.history_bytes = quota.history_bytes.strict_add_signed(stored_bytes - live_bytes);
    }

    fn put(&mut self, user: &str, bytes: u64) -> bool {
        let is_admitted = self.admit(user, bytes) == Verdict::Admit;
        if is_admitted {
            self.users.settle(user, bytes);
            self.apply(user, bytes as i64, bytes as i64);
        }
        is_admitted
    }

    /// How many megabytes the user can add, until the quota is full at the latest.
    fn fill(&mut self, user: &str) -> usize {
        (self.account.quota.live_bytes / MB..100).filter(|_| self.put(user, MB)).count()
    }

    fn pass(&mut self, intervals: u32) {
        for _ in 0..intervals {
            self.now += DECAY_INTERVAL;
            self.users.tick(self.now, &self.account);
        }
    }
}

#[test]
fn each_flood_leaves_room_for_a_lighter_user() {
    for fits_history in [false, true] {
        let mut member = Member::new(fits_history);
        assert!(member.put("shop", 100));
        assert_eq!(["a", "b", "c"].map(|user| member.fill(user)), [84, 8, 4]);
        assert!(!member.put("a", 1) && member.put("shop", 100) && member.put("newcomer", 100));
        assert_eq!(member.admit("newcomer", 5 * MB), Verdict::Reject, "it would raise the alarm");
        assert!(member.put("newcomer", 100), "one large write does not make it heavy");
    }
}

#[test]
fn a_sole_writer_may_use_the_whole_quota() {
    assert_eq!(Member::new(false).fill("kubernetes"), 100);

    let mut member = Member::new(true);
    assert!(member.put("kubernetes", 95 * MB));
    member.apply("cleaner", -(MB as i64), 100);
    assert_eq!(member.fill("kubernetes"), 6, "a user who only deletes does not count");

    let mut member = Member::new(false);
    assert!(member.put("shop", 100));
    member.pass(REMEMBERED_INTERVALS);
    assert_eq!(member.fill("agent"), 84);
    member.pass(1);
    assert_eq!(member.fill("agent"), 16);
}

#[test]
fn the_lighter_of_two_heavy_users_gets_half_of_the_rest() {
    let mut member = Member::new(false);
    assert!(member.put("b", 40 * MB));
    assert_eq!(["a", "b"].map(|user| member.fill(user)), [45, 8]);
    assert!(member.put("newcomer", 100));
}

#[test]
fn what_a_user_added_earlier_does_not_use_up_its_part_of_the_rest() {
    let mut member = Member::new(true);
    assert!(member.put("shop", 12 * MB));
    assert_eq!(["agent", "batch"].map(|user| member.fill(user)), [73, 8]);
    assert!(member.put("shop", 100));
}

#[test]
fn after_a_restart_only_users_who_have_written_are_rivals() {
    for (has_rival, added) in [(false, 15), (true, 1)] {
        let mut member = Member::new(true);
        member.account.quota.live_bytes = 85 * MB;
        assert!(!has_rival || member.put("shop", 100));
        assert_eq!(member.fill("agent"), added);
    }
}

#[test]
fn a_leak_of_small_keys_leaves_room_for_their_tombstones_unless_fit_discards_those() {
    for (fits_history, verdict) in [(true, Verdict::Admit), (false, Verdict::Reject)] {
        let mut member = Member::new(fits_history);
        assert!(member.put("shop", 100) && member.put("agent", 50 * MB));
        member.account.tombstone_quota_bytes = 35 * MB;
        assert_eq!(member.admit("agent", 100), verdict);
        assert!(member.put("shop", 100));
    }
}

#[test]
fn a_leak_that_keeps_trying_stays_rejected_for_a_day() {
    let mut member = Member::new(true);
    for _ in 0..2 * 2880 {
        assert!(member.put("shop", 100));
        member.apply("shop", -100, 100);
        member.put("agent", 30_000);
        member.pass(1);
    }
    assert_eq!(member.account.quota.live_bytes, 84_990_000);
}

#[test]
fn history_counts_only_if_no_compaction_will_discard_it() {
    for (fits_history, verdict) in [(true, Verdict::Admit), (false, Verdict::Reject)] {
        let mut member = Member::new(fits_history);
        member.apply("shop", 100, 100);
        member.apply("agent", MB as i64, 90 * MB as i64);
        assert_eq!(member.admit("agent", 100), verdict);
    }
    for fits_history in [false, true] {
        let mut member = Member::new(fits_history);
        member.account.quota.live_bytes = 90 * MB;
        member.apply("shop", 100, 100);
        member.apply("busy", 1000, 5 * MB as i64);
        if !fits_history {
            // An operator compacts.
            member.account.quota.history_bytes = 0;
        }
        assert!(member.put("busy", 100), "its overwrites do not rank it");
    }
}

#[test]
fn root_has_no_rivals_and_is_not_one() {
    let mut member = Member::new(true);
    member.apply("root", 100, 100);
    assert_eq!(member.fill("agent"), 100);
    assert!(!member.users.has_rivals("agent") && !member.users.has_rivals("root"));
    assert!(member.users.has_rivals("admin"));
}

#[test]
fn announced_writes_are_judged_like_the_writes_themselves() {
    const KEY_BYTES: i64 = 10_000;
    // The data of a heavy rival, and of nobody, and how many keys are deleted first.
    for (rival_bytes, unowned_bytes, deleted) in
        [(100, 50 * MB, 0), (80 * MB, 0, 0), (80 * MB, 8 * MB, 0), (100, 90 * MB, 1000)]
    {
        for fits_history in [false, true] {
            let mut member = Member::new(fits_history);
            member.account.quota.live_bytes = unowned_bytes;
            member.apply("shop", rival_bytes as i64, rival_bytes as i64);
            assert!(member.put("admin", 100));
            member.pass(1);
            let before = QuotaUsers { users: member.users.users.clone(), ..QuotaUsers::default() };
            let account = member.account;
            let admits = |keys: i64| {
                let writes = ShareRequest {
                    deleted_bytes: deleted * KEY_BYTES,
                    added_bytes: keys * KEY_BYTES,
                    stored_bytes: keys * KEY_BYTES + deleted * 100,
                    tombstone_bytes: keys * 100,
                };
                before.admits_all(account, "admin", writes)
            };
            member.apply("admin", -deleted * KEY_BYTES, deleted * 100);
            let mut keys = 0;
            while member.put("admin", KEY_BYTES as u64) {
                member.account.tombstone_quota_bytes += 100;
                keys += 1;
            }
            let case = format!("{rival_bytes} {unowned_bytes} {deleted} {fits_history}: {keys}");
            assert!(keys == 0 || admits(keys - 1), "{case}");
            assert!(!admits(keys + 1) && !admits(1 << 40), "{case}");
        }
    }
}

#[test]
fn announced_sizes_may_be_nonsense() {
    let mut member = Member::new(false);
    member.apply("shop", 100, 100);
    for (bytes, fits) in [(i64::MIN, true), (i64::MAX, false)] {
        let writes = ShareRequest {
            deleted_bytes: bytes,
            added_bytes: bytes,
            stored_bytes: bytes,
            tombstone_bytes: bytes,
        };
        assert_eq!(member.users.admits_all(member.account, "agent", writes), fits);
    }
}

#[test]
fn concurrent_writes_wait_until_those_in_flight_are_counted() {
    let mut member = Member::new(false);
    member.apply("shop", 100, 100);
    let admitted = (0..100).filter(|_| member.admit("agent", MB) == Verdict::Admit).count();
    assert_eq!(admitted, 28, "the other two members may admit as many");
    assert_eq!(member.admit("agent", MB), Verdict::Wait);
    assert!(member.put("shop", 100));
    member.users.settle("agent", 28 * MB);
    assert!(member.put("agent", MB), "those writes have failed, and count no longer");
}
