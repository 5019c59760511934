//! Deprecated names from the release at commit 900dea8, each forwarding to its successor, and the
//! released paths of items that have since moved to other modules.
//!
//! A crate in which items were renamed is exported as a module with the whole crate plus the
//! aliases. `#[deprecated]` has no effect on `pub use`, so re-exports are used only where a type
//! alias does not work: modules, traits, and tuple structs with a public constructor.

macro_rules! types {
    ($($old:ident $(<$parameter:tt>)? = $($new:ident)::+;)*) => {$(
        #[doc = concat!("Now `gryadka", $("::", stringify!($new),)+ "`.")]
        #[deprecated = concat!("use `gryadka", $("::", stringify!($new),)+ "`")]
        pub type $old $(<$parameter>)? = crate::$($new)::+ $(<$parameter>)?;
    )*};
}

macro_rules! constants {
    ($($old:ident: $type:ty = $($new:ident)::+;)*) => {$(
        #[doc = concat!("Now `gryadka", $("::", stringify!($new),)+ "`.")]
        #[deprecated = concat!("use `gryadka", $("::", stringify!($new),)+ "`")]
        pub const $old: $type = crate::$($new)::+;
    )*};
}

pub mod actors {
    pub use crate::actors::{
        LocalView as Inspect, LocalView as LocalReads, LocalView as MemberList,
        Preempted as Overtaken,
    };
    pub use crate::operations::{
        AcceptorAdmin, AcceptorPage, Collector, CollectorStatus, CollectorView, Location,
        RescanError, Rescanned, WipeError,
    };

    types! {
        Acceptors = actors::AcceptorAdmin;
        Chaos = chaos::Chaos;
        ChaosError = chaos::ChaosError;
        ClientConnection = chaos::ClientConnection;
        MessageCounts = chaos::MessageCounts;
        LoadGenerator = perseus::load::LoadGenerator;
        LoadHandle = perseus::load::LoadHandle;
        AcceptorLink = rpc::AcceptorLink;
        AcceptorParty = rpc::AcceptorDestination;
        Destination = rpc::AcceptorRoute;
        Link<D> = rpc::Link;
        Post = rpc::PeerClient;
        ReplicaLinks = rpc::ReplicaLinks;
        ReplicaPeers = rpc::OtherReplicas;
        Serve = rpc::ServeAcceptor;
        ServeReplica = rpc::ServeReplica;
    }
}

/// Deprecated: moved to [`crate::perseus::bench`].
pub mod bench {
    use crate::perseus::bench;

    types! {
        BenchError = perseus::bench::BenchError;
        Dimension = perseus::bench::Dimension;
        Figure = perseus::bench::Figure;
        Growth = perseus::bench::Growth;
        GrowthOptions = perseus::bench::GrowthOptions;
        Load<'a> = perseus::bench::Load;
        Options = perseus::bench::Options;
        Running = perseus::bench::RunningCluster;
        Shape = perseus::bench::ClusterSize;
        Soak = perseus::bench::Soak;
        SoakOptions = perseus::bench::SoakOptions;
        Subject = perseus::bench::Subject;
        Table = perseus::bench::Table;
        Work = perseus::bench::Work;
    }

    /// Forwards to `gryadka::perseus::bench::measure`.
    #[deprecated = "use `gryadka::perseus::bench::measure`"]
    pub async fn measure(options: &bench::Options) -> Result<bench::Table, bench::BenchError> {
        bench::measure(options).await
    }

    /// Forwards to `gryadka::perseus::bench::measure_growth`.
    #[deprecated = "use `gryadka::perseus::bench::measure_growth`"]
    pub async fn measure_growth(options: &bench::GrowthOptions) -> bench::Growth {
        bench::measure_growth(options).await
    }

    /// Forwards to `gryadka::perseus::bench::soak`.
    #[deprecated = "use `gryadka::perseus::bench::soak`"]
    pub async fn soak(options: &bench::SoakOptions) -> Result<bench::Soak, bench::BenchError> {
        bench::soak(options).await
    }
}

/// Everything in [`::caspaxos`], and deprecated aliases.
pub mod caspaxos {
    #[doc(no_inline)]
    pub use ::caspaxos::*;

    pub use ::caspaxos::CollectedKeys as Batch;

    types! {
        Floor = caspaxos::TombstoneFloor;
        Place = caspaxos::AcceptorAddress;
        Standing = caspaxos::Membership;
        Value = caspaxos::RegisterValue;
    }

    /// Everything in [`::caspaxos::acceptor`], and deprecated aliases.
    pub mod acceptor {
        #[doc(no_inline)]
        pub use ::caspaxos::acceptor::*;

        use ::caspaxos::{Ballot, RegisterRequest, RegisterValue};

        /// Forwards to `gryadka::caspaxos::acceptor::step`.
        #[deprecated = "use `gryadka::caspaxos::acceptor::step`"]
        pub fn prepare(register: &Register, ballot: Ballot) -> Step {
            step(register, &RegisterRequest::Prepare { ballot })
        }

        /// Forwards to `gryadka::caspaxos::acceptor::step`.
        #[deprecated = "use `gryadka::caspaxos::acceptor::step`"]
        pub fn accept(
            register: &Register,
            ballot: Ballot,
            value: &RegisterValue,
            next: Ballot,
        ) -> Step {
            step(register, &RegisterRequest::Accept { ballot, value: value.clone(), next })
        }

        /// Forwards to `gryadka::caspaxos::acceptor::step`.
        #[deprecated = "use `gryadka::caspaxos::acceptor::step`"]
        pub fn read(register: &Register) -> Step {
            step(register, &RegisterRequest::Read)
        }

        /// Forwards to `gryadka::caspaxos::acceptor::step`.
        #[deprecated = "use `gryadka::caspaxos::acceptor::step`"]
        pub fn remove(register: &Register, accepted: Ballot, floor: u64) -> Step {
            step(register, &RegisterRequest::Remove { accepted, floor })
        }
    }
}

/// Everything in [`::client`], and deprecated aliases.
pub mod client {
    #[doc(no_inline)]
    pub use ::client::*;

    types! {
        Node = client::KeyNode;
    }
}

/// Deprecated: moved to [`crate::ctl`].
pub mod control {
    use std::path::Path;
    use std::time::Duration;

    use crate::ctl;
    pub use crate::ctl::single;

    types! {
        At = ctl::At;
        ChaosControl = ctl::ChaosControl;
        Control = ctl::AcceptorControl;
        ControlError = ctl::ControlError;
        Format = ctl::Format;
        KeyCommand = ctl::KeyCommand;
        KeyError = ctl::KeyError;
        Keys = ctl::Keys;
        Layout = ctl::Layout;
        Pace = ctl::Pace;
        ProposerAt = ctl::ProposerAt;
        Shape = ctl::KeyFormat;
        UnknownFormat = ctl::UnknownFormat;
    }

    /// Forwards to `gryadka::ctl::show_status`.
    #[deprecated = "use `gryadka::ctl::show_status`"]
    pub async fn show_status(
        file: &Path,
        within: Duration,
        format: ctl::Format,
    ) -> Result<(), ctl::ControlError> {
        ctl::show_status(file, within, None, format).await
    }

    /// Deprecated: moved to [`crate::ctl::plan`].
    pub mod plan {
        pub use crate::ctl::plan::*;

        types! {
            Refusal = ctl::plan::PlanError;
            Step = ctl::plan::NextLists;
        }
    }
}

pub mod http {
    use actix_web::web::ServiceConfig;

    use crate::http::{ADMIN_ROUTES, CLIENT_ROUTES, add_routes};

    constants! {
        SEND_PATIENCE: std::time::Duration = http::SEND_TIMEOUT;
    }

    /// Forwards to `gryadka::http::add_routes`.
    #[deprecated = "use `gryadka::http::add_routes`"]
    pub fn admin_routes(config: &mut ServiceConfig) {
        add_routes(ADMIN_ROUTES, config);
    }

    /// Forwards to `gryadka::http::add_routes`.
    #[deprecated = "use `gryadka::http::add_routes`"]
    pub fn client_routes(config: &mut ServiceConfig) {
        add_routes(CLIENT_ROUTES, config);
    }
}

/// Everything in [`::kv`], and deprecated aliases.
pub mod kv {
    #[doc(no_inline)]
    pub use ::kv::*;

    types! {
        Memory = kv::RequestTable;
        Once = kv::Applied;
    }
}

/// Everything in [`::perseus`], and deprecated aliases.
pub mod perseus {
    #[doc(no_inline)]
    pub use ::perseus::*;

    types! {
        CheckError = linearizability::CheckError;
        End = linearizability::End;
        History = linearizability::History;
        IndexOrder = linearizability::IndexOrder;
        Observation = linearizability::Observation;
        Operation = linearizability::Operation;
        OperationId = linearizability::OperationId;
        Seen = linearizability::Seen;
        Violation = linearizability::Violation;
    }

    /// Forwards to `gryadka::linearizability::check`.
    #[deprecated = "use `gryadka::linearizability::check`"]
    pub fn check(history: &linearizability::History) -> Result<(), linearizability::CheckError> {
        linearizability::check(history)
    }

    /// Forwards to `gryadka::linearizability::check_numbered`.
    #[deprecated = "use `gryadka::linearizability::check_numbered`"]
    pub fn check_numbered(
        history: &linearizability::History,
        order: linearizability::IndexOrder,
    ) -> Result<(), linearizability::CheckError> {
        linearizability::check_numbered(history, order)
    }

    /// Forwards to `gryadka::process::parse_duration`.
    #[deprecated = "use `gryadka::process::parse_duration`"]
    pub fn parse_duration(text: &str) -> Result<std::time::Duration, String> {
        crate::process::parse_duration(text)
    }

    /// Everything in [`::perseus::load`], and deprecated aliases.
    pub mod load {
        #[doc(no_inline)]
        pub use ::perseus::load::*;

        types! {
            Format = config::LoadFormat;
        }
    }

    /// Everything in [`::perseus::suite`], and deprecated aliases.
    pub mod suite {
        #[doc(no_inline)]
        pub use ::perseus::suite::*;

        types! {
            Judgement = perseus::suite::SuiteVerdict;
            Ledger = perseus::suite::Recorder;
        }
    }
}

/// Everything in [`::raft`], and deprecated aliases.
pub mod raft {
    #[doc(no_inline)]
    pub use ::raft::*;

    types! {
        Unanswered = raft::RpcError;
    }
}

/// Everything in [`::store`], and deprecated aliases.
pub mod store {
    #[doc(no_inline)]
    pub use ::store::*;

    types! {
        FjallDisk = store::Disk;
        FjallView = store::DiskView;
        Identity = store::AcceptorIdentity;
        MemoryDisk = store::Disk;
        MemoryView = store::DiskView;
        View = store::DiskView;
        MemoryStore = caspaxos::MemoryAcceptor;
    }

    /// Forwards to `gryadka::store::Disk::open`.
    #[deprecated = "use `gryadka::store::Disk::open`"]
    pub fn open_database(directory: &std::path::Path) -> Result<Disk, OpenError> {
        Disk::open(directory)
    }
}

/// Deprecated: moved to [`crate::rpc`] and [`crate::chaos`].
pub mod transport {
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use crate::rpc;

    types! {
        BadMatrix = chaos::BadMatrix;
        ConnectionMatrix = chaos::ConnectionMatrix;
        Delay = chaos::Delay;
        MatrixNode = chaos::MatrixNode;
        Probability = chaos::Probability;
        Square<T> = chaos::Square;
        Verdict = chaos::Delivery;
        Batch = rpc::Batch;
        BatchCalls = rpc::BatchCalls;
        BatchReplies = rpc::BatchReplies;
        WireError = rpc::WireError;
    }

    constants! {
        BATCH_BYTES: usize = rpc::BATCH_BYTES;
        BATCH_PATH: &str = rpc::BATCH_PATH;
        MAX_BATCH_CALLS: usize = rpc::MAX_BATCH_CALLS;
        MAX_MATRIX_NODES: usize = chaos::MAX_MATRIX_NODES;
        MAX_REPLY_BYTES: usize = rpc::MAX_REPLY_BYTES;
        MAX_REQUEST_BYTES: usize = rpc::MAX_REQUEST_BYTES;
        WIRE_VERSION: u8 = rpc::WIRE_VERSION;
    }

    /// Forwards to `gryadka::caspaxos::Request::size_bytes`.
    #[deprecated = "use `gryadka::caspaxos::Request::size_bytes`"]
    pub fn call_bytes(call: &caspaxos::Call) -> usize {
        call.request.size_bytes()
    }

    /// Forwards to `gryadka::rpc::decode`.
    #[deprecated = "use `gryadka::rpc::decode`"]
    pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, rpc::WireError> {
        rpc::decode(body)
    }

    /// Forwards to `gryadka::rpc::encode`.
    #[deprecated = "use `gryadka::rpc::encode`"]
    pub fn encode(message: &impl Serialize) -> Vec<u8> {
        rpc::encode(message)
    }

    /// Forwards to `gryadka::rpc::encode_replies`.
    #[deprecated = "use `gryadka::rpc::encode_replies`"]
    pub fn encode_replies(replies: rpc::BatchReplies) -> Vec<u8> {
        rpc::encode_replies(rpc::WIRE_VERSION, replies)
    }
}
