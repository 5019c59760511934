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
    /// Terms that had a leader.
    leaders,
    /// Entries that replicas applied, each counted on each replica.
    applied,
    /// Snapshots that were installed.
    snapshots_installed,
    crashes,
    /// Crashes in the middle of what the storage wrote.
    crashes_within_a_group,
    /// Replicas that came back with an older copy of their disk, an empty one, or that
    /// of another cluster.
    old_copies,
    empty_disks,
    foreign_disks,
    /// How often they were told so.
    refused,
    /// Stores that were corrupted, and damage that came during a repair.
    corrupt_disks,
    damage_during_repairs,
    torn_tails_accepted,
    /// Stores that were set aside, and starts with a torn tail.
    stores_set_aside,
    torn_tails,
    network_cuts,
    /// Connections that their receiver saw closing.
    closed_connections,
    /// Syncs during which the storage went on with other jobs.
    background_syncs,
    /// Seeds in which only a quorum was healthy at last.
    liveness_phases,
    /// How long it took then until the quorum served.
    recovery_milliseconds,
    /// Short faults of a quorum whose other members were down.
    interruptions,
    /// Seeds in which all disks were full at last.
    filled_disks,
    messages,
    messages_lost,
    messages_late,
    messages_copied,
    /// Several commands that reached a leader together.
    forwarded_batches,
    /// Forwarded writes whose member required a login.
    forwarded_logins,
    members_added,
    /// Members that were added to remain learners, and their promotions.
    learners_added,
    learners_promoted,
    members_removed,
    hand_overs,
    /// Transfers to a member of the operator's choice.
    requested_transfers,
    /// Requests to campaign that have reached a member with the whole log.
    accepted_transfers,
    /// How often each of the documented limits was met.
    limit_ambiguous_copy,
    limit_undetected_copy,
    limit_torn_tail,
    limit_no_better_leader,
    limit_short_ttl,
    limit_voters_changed,
    locks,
    refreshes,
    expiries,
    /// Expiries that a follower proposed because the leader did not.
    forwarded_expiries,
    recursive_deletes,
    implicit_writes,
    /// Restores, merges and aborts that were finished.
    restores,
    /// Batches that the tool gave up on.
    abandoned_batches,
    pauses,
    v3_transactions,
    /// Commands that permissions or alarms rejected.
    v3_rejections,
    v3_events,
    v3_progress_responses,
    /// Mostly pages of history for watchers.
    v3_blocking_reads,
    v3_locks,
    v3_failed_locks,
    v3_renewals,
    v3_compacted_watchers,
    v3_expiries,
    /// Expiries that had no effect because a renewal came first.
    v3_outdated_expiries,
    /// What happened on hosts with little memory.
    flooded_keys,
    held_back_deletes,
    large_responses,
    full_members,
    fitted_rounds,
    foreign_shortages,
    virtual_milliseconds;
    /// From the end of an interruption until the whole quorum served.
    slowest_return
}
