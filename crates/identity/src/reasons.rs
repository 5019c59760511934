//! The rejection messages that determine which error a client gets.
//!
//! `Refusal` carries only text, and so do the replies of peers that run release 0.9.0. So
//! `classify` recognizes a message by how it begins, and those beginnings must not change.

macro_rules! reasons {
    ($($reason:ident $start:literal { $($name:ident = $rest:literal,)+ })+) => {
        pub enum Reason { $($reason),+ }

        $($(pub const $name: &str = concat!($start, $rest);)+)+

        pub fn classify(text: &str) -> Option<Reason> {
            None$(.or(text.starts_with($start).then_some(Reason::$reason)))+
        }
    };
}

reasons! {
    Restoring "a restore is " {
        RESTORE_AWAITED = "awaited (--await-restore); run `gryadkactl restore`, or `gryadkactl \
            abort-restore` to serve without one",
        RESTORE_UNFINISHED = "unfinished; if it was interrupted, run `gryadkactl restore` again \
            with the same file, or `gryadkactl abort-restore`",
        RESTORING = "unfinished",
    }
    RestoreEnded "this restore has " { RESTORE_ENDED = "ended, or another has begun", }
    LevelTooLow "this needs feature level " { NEEDS_LEVEL = "", }
    Displaced "a member takes no writes, because its data directory " {
        DIRECTORY_GONE = "was deleted, moved or mounted over",
    }
    Alone "this member began as a cluster of one" {
        WRONGLY_ALONE = ", but its settings now list other members, so it takes no writes. To keep \
            its data, list only this member, or add the others (`etcdctl member add`) and start \
            them on empty directories. To join their cluster instead, stop it and move its data directory away",
    }
    ReplicaStopped "the replica has stopped" { REPLICA_STOPPED = "", }
    NodeStopped "the node stopped " {
        STOPPED_BEFORE_ANSWER = "before it had an answer",
        STOPPED_BEFORE_RESPONSE = "before it had a response",
        STOPPED_BEFORE_END = "before the request finished",
    }
}
