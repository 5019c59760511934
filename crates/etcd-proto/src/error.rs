//! etcd's errors. Clients match them by text, so codes and texts are part of the wire contract.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A gRPC status code; `code as i32` is its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the gRPC specification defines them")]
pub enum Code {
    Ok = 0,
    Canceled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

impl From<i32> for Code {
    fn from(number: i32) -> Self {
        match number {
            0 => Self::Ok,
            1 => Self::Canceled,
            3 => Self::InvalidArgument,
            4 => Self::DeadlineExceeded,
            5 => Self::NotFound,
            6 => Self::AlreadyExists,
            7 => Self::PermissionDenied,
            8 => Self::ResourceExhausted,
            9 => Self::FailedPrecondition,
            10 => Self::Aborted,
            11 => Self::OutOfRange,
            12 => Self::Unimplemented,
            13 => Self::Internal,
            14 => Self::Unavailable,
            15 => Self::DataLoss,
            16 => Self::Unauthenticated,
            _ => Self::Unknown,
        }
    }
}

macro_rules! errors {
    ($($(#[$doc:meta])* $name:ident = $code:ident, $text:literal;)*) => {
        /// Why a v3 request failed. Errors travel between nodes: add variants at the end.
        #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
        #[serde(remote = "Self")]
        #[non_exhaustive]
        pub enum Error {
            /// An error for which etcd has no fixed text.
            #[error("{1}")]
            Other(Code, String),
            $($(#[$doc])* #[error($text)] $name,)*
        }

        impl Error {
            /// The error with this code and text: a named variant if there is one.
            pub fn new(code: Code, message: impl Into<String>) -> Self {
                let message = message.into();
                match (code, message.as_str()) {
                    $((Code::$code, $text) => Self::$name,)*
                    _ => Self::Other(code, message),
                }
            }

            /// The gRPC status code.
            pub fn code(&self) -> Code {
                match self {
                    Self::Other(code, _) => *code,
                    $(Self::$name => Code::$code,)*
                }
            }
        }
    };
}

errors! {
    /// The key is empty.
    EmptyKey = InvalidArgument, "etcdserver: key is not provided";
    /// A put keeps the value or lease of a key that does not exist.
    KeyNotFound = InvalidArgument, "etcdserver: key not found";
    /// A put sets both `value` and `ignore_value`.
    ValueProvided = InvalidArgument, "etcdserver: value is provided";
    /// A put sets both `lease` and `ignore_lease`.
    LeaseProvided = InvalidArgument, "etcdserver: lease is provided";
    /// A list of a transaction exceeds `max-txn-ops`.
    TooManyOps = InvalidArgument, "etcdserver: too many operations in txn request";
    /// A transaction writes one key twice.
    DuplicateKey = InvalidArgument, "etcdserver: duplicate key given in txn request";
    /// The sort order or target is unknown.
    InvalidSortOption = InvalidArgument, "etcdserver: invalid sort option";
    /// The revision precedes the last compaction.
    Compacted = OutOfRange, "etcdserver: mvcc: required revision has been compacted";
    /// The revision does not exist yet.
    FutureRevision = OutOfRange, "etcdserver: mvcc: required revision is a future revision";
    /// The disk is full.
    NoSpace = ResourceExhausted, "etcdserver: mvcc: database space exceeded";
    /// The lease expired, was revoked or never existed.
    LeaseNotFound = NotFound, "etcdserver: requested lease not found";
    /// The lease ID is in use.
    LeaseExists = FailedPrecondition, "etcdserver: lease already exists";
    /// The TTL exceeds the maximum.
    LeaseTtlTooLarge = OutOfRange, "etcdserver: too large lease TTL";
    /// Another member has this address.
    PeerUrlExists = FailedPrecondition, "etcdserver: Peer URLs already exists";
    /// A peer URL is missing or malformed.
    MemberBadUrls = InvalidArgument, "etcdserver: given member URLs are invalid";
    /// No member has this ID.
    MemberNotFound = NotFound, "etcdserver: member not found";
    /// The member already votes.
    MemberNotLearner = FailedPrecondition, "etcdserver: can only promote a learner member";
    /// The learner has not caught up.
    LearnerNotReady = FailedPrecondition,
        "etcdserver: can only promote a learner member which is in sync with leader";
    /// The proposed leader is not a voter.
    BadLeaderTransferee = FailedPrecondition, "etcdserver: bad leader transferee";
    /// The request exceeds the size limit.
    RequestTooLarge = InvalidArgument, "etcdserver: request is too large";
    /// The server is overloaded and did not run the request.
    TooManyRequests = ResourceExhausted, "etcdserver: too many requests";
    /// The call carries no credentials.
    UserEmpty = InvalidArgument, "etcdserver: user name is empty";
    /// The name or password is wrong.
    AuthFailed = InvalidArgument, "etcdserver: authentication failed, invalid user ID or password";
    /// The user's role or prefixes do not allow the request.
    PermissionDenied = PermissionDenied, "etcdserver: permission denied";
    /// The cluster has no users.
    AuthNotEnabled = FailedPrecondition, "etcdserver: authentication is not enabled";
    /// The client must authenticate again.
    InvalidAuthToken = Unauthenticated, "etcdserver: invalid auth token";
    /// The member knows no leader and did not run the request.
    NoLeader = Unavailable, "etcdserver: no leader";
    /// Only the leader serves this request.
    NotLeader = FailedPrecondition, "etcdserver: not leader";
    /// An election interrupted a read.
    LeaderChanged = Unavailable, "etcdserver: leader changed";
    /// The server is shutting down; the outcome is unknown.
    Stopped = Unavailable, "etcdserver: server stopped";
    /// The deadline passed; the outcome is unknown.
    Timeout = Unavailable, "etcdserver: request timed out";
    /// A membership change would endanger the quorum.
    Unhealthy = Unavailable, "etcdserver: unhealthy cluster";
    /// Stored data is corrupt.
    Corrupt = DataLoss, "etcdserver: corrupt cluster";
    /// Too few of the members have started for this change.
    NotEnoughStartedMembers = FailedPrecondition,
        "etcdserver: re-configuration failed due to not enough started members";
    /// The cluster has the maximum number of learners.
    TooManyLearners = FailedPrecondition, "etcdserver: too many learner members in cluster";
    /// Authentication needs a user named root.
    RootUserMissing = FailedPrecondition, "etcdserver: root user does not exist";
    /// Authentication needs root to have the role root.
    RootRoleMissing = FailedPrecondition, "etcdserver: root user does not have root role";
    /// The user name is in use.
    UserExists = FailedPrecondition, "etcdserver: user name already exists";
    /// No user has this name.
    UserNotFound = FailedPrecondition, "etcdserver: user name not found";
    /// The role name is in use.
    RoleExists = FailedPrecondition, "etcdserver: role name already exists";
    /// No role has this name.
    RoleNotFound = FailedPrecondition, "etcdserver: role name not found";
    /// The role name is empty.
    RoleEmpty = InvalidArgument, "etcdserver: role name is empty";
    /// A grant names no permission.
    PermissionNotGiven = InvalidArgument, "etcdserver: permission not given";
    /// The user does not have the role.
    RoleNotGranted = FailedPrecondition, "etcdserver: role is not granted to the user";
    /// The role does not have the permission.
    PermissionNotGranted = FailedPrecondition, "etcdserver: permission is not granted to the role";
    /// The change would lock root out, or its range is invalid.
    InvalidAuthManagement = InvalidArgument, "etcdserver: invalid auth management";
    /// Users or roles changed while the request was in progress.
    AuthOldRevision = InvalidArgument, "etcdserver: revision of auth store is old";
    /// Transactions are nested too deeply. etcd has neither this limit nor the next two.
    TxnTooDeep = InvalidArgument,
        "etcdserver: too many operations in txn request; it may have 32 levels of nesting";
    /// A transaction and its nested ones are too long in total.
    TooManyNestedOps = InvalidArgument,
        "etcdserver: too many operations in txn request; with its nested transactions it may have \
         4096, or 32 times a raised --max-txn-ops, up to 196608";
    /// A transaction compares or deletes too many ranges.
    TooManyScans = InvalidArgument,
        "etcdserver: too many operations in txn request; it may compare or delete 128 ranges, or \
         as many as a raised --max-txn-ops";
    /// A read exceeds its memory budget, or the largest message that gRPC clients accept.
    ResponseTooLarge = ResourceExhausted,
        "the response is too large; use a limit or a smaller range";
    /// The deadline that the client sent has passed; the outcome is unknown.
    DeadlineExceeded = DeadlineExceeded, "context deadline exceeded";
}

// `#[serde(remote = "Self")]` makes the derived `serialize` and `deserialize` inherent functions,
// which these implementations wrap.
impl Serialize for Error {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            // A peer on release 0.9.0 lacks these variants, and would reject the whole batch of
            // messages. So they travel as `Other`, which `deserialize` converts back.
            Self::ResponseTooLarge | Self::DeadlineExceeded => {
                Self::serialize(&Self::Other(self.code(), self.to_string()), serializer)
            }
            other => Self::serialize(other, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Error {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match Self::deserialize(deserializer)? {
            Self::Other(code, message) => Self::new(code, message),
            named => named,
        })
    }
}
