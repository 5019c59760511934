//! What the seeds exercised.

seeds::statistics! {
    operations,
    done,
    unknown,
    failed,
    /// Requests of unknown outcome that were asked for again.
    retried,
    /// Those of them that got an outcome then.
    retried_and_done,
    /// Seeds whose history was too hard to judge.
    undecided,
    /// Changes that began with the accept of a kept ballot.
    rounds_of_one_trip,
    /// Changes that had to prepare.
    rounds_of_two_trips,
    /// Ballots that the proposer beside an acceptor was told of.
    preemptions_told,
    /// Tickets for a turn on a key that a rival overheard.
    tickets_heard,
    /// Pauses that ended because a rival returned its ticket.
    turns_handed_over,
    /// Reads answered without a write.
    reads_without_write,
    /// Rounds in which an earlier attempt was found to have taken effect.
    settled_as_included,
    /// Rounds in which commands were applied again, as their earlier attempt
    /// had provably taken none.
    settled_as_excluded,
    messages,
    messages_lost,
    messages_duplicated,
    acceptor_crashes,
    /// Acceptors that came back with the data of an earlier cluster.
    strangers,
    /// Acceptors that came back with an old copy of their disk.
    old_copies,
    /// How often a proposer found that out.
    old_copies_found,
    proposer_crashes,
    proposers_asleep,
    operator_crashes,
    network_cuts,
    /// Steps to another configuration.
    steps_made,
    /// Attempts to raise the feature level.
    upgrades,
    /// Rescans of all keys that were begun.
    rescans,
    /// Acceptors that were wiped before they came back into the cluster.
    wipes,
    /// Wipes that dropped the age of a collection.
    ages_dropped,
    /// Disks that were lost permanently.
    disks_lost,
    /// Admission requests that reached the replacement of a lost disk.
    late_admissions,
    /// Seeds that ended without a quorum because of a lost disk.
    quorums_lost,
    /// Damaged acceptors that became whole again.
    repairs,
    /// Those of the damages that put an old copy back.
    rollbacks,
    damage_during_repairs,
    /// Calls that were turned away by the fence.
    fenced,
    /// Keys whose deleted registers all acceptors have removed.
    collected,
    /// Registers that one acceptor has removed.
    registers_removed,
    /// Locks that were acquired or renewed.
    leases_granted,
    /// Increments that left the countdown running.
    countdowns_kept,
    /// Countdowns that a peer reported.
    countdowns_learned,
    redis_replies,
    redis_locks,
    redis_extensions,
    redis_releases,
    pipelined_replies,
    renewals_that_passed,
    /// Prepares that were sent for a pipeline's writes before their turn.
    prepares_ahead,
    watches_started,
    events_watched,
    expiries_watched,
    watches_resumed_by_index,
    /// Watches by index that got error 401.
    watches_sent_to_list,
    /// Events for watches by index that never reached their clients.
    events_lost,
    /// Restores, merges and aborts that were finished.
    restores,
    /// Batches that a proposer handled after the tool had given up on them.
    late_batches,
    virtual_milliseconds,
}
