//! The public fields and enum variants of release f643916.

structs! {
    durable_log::Contents { last_frame segments keys live_bytes torn };
    durable_log::Damage { path offset sequence why };
    durable_log::TornTail { path offset bytes sequence };
    durable_log::Usage { segments written_bytes live_bytes };
    gryadka::actors::ChangeMembers { change timeout answer permit };
    gryadka::actors::CollectorStatus { collected left collections backlog oldest_seconds waits_for
        };
    gryadka::actors::List { prefix scope timeout answer permit };
    gryadka::actors::MemberView { id name peer_url client_url is_voter is_leader };
    gryadka::actors::Preempted { 0 };
    gryadka::actors::Replica { 0 };
    gryadka::actors::Rescanned { rescanned config_version after };
    gryadka::actors::Siblings { 0 };
    gryadka::actors::Submit { key submission timeout answer permit };
    gryadka::caspaxos::AcceptorAddress { 0 };
    gryadka::caspaxos::AcceptorId { 0 };
    gryadka::caspaxos::AcceptorStatus { fence cluster nonce claim is_confirmed known registers dead
        };
    gryadka::caspaxos::Age { 0 };
    gryadka::caspaxos::Ballot { counter proposer incarnation };
    gryadka::caspaxos::Call { cluster epoch age request };
    gryadka::caspaxos::Caller { cluster epoch age };
    gryadka::caspaxos::Change { version ballot };
    gryadka::caspaxos::Collected { removed left };
    gryadka::caspaxos::CollectedKeys { 0 };
    gryadka::caspaxos::Configuration { epoch prepare accept held addresses };
    gryadka::caspaxos::ConfigurationStep { from prepare accept addresses is_rescanned };
    gryadka::caspaxos::Counts { phases reads accepts one_round_accepts conflicts given_up };
    gryadka::caspaxos::Epoch { 0 };
    gryadka::caspaxos::Fence { epoch configuration age floor collected };
    gryadka::caspaxos::Incarnation { 0 };
    gryadka::caspaxos::ListEntry { key accepted record };
    gryadka::caspaxos::ListPage { entries more_after };
    gryadka::caspaxos::ListRequest { kind prefix after limit_bytes };
    gryadka::caspaxos::Load { cached cached_bytes keys commands backing_off round_trip counts };
    gryadka::caspaxos::Membership { fence cluster nonce counter admitted generations known id };
    gryadka::caspaxos::MemoryRegisters { 0 };
    gryadka::caspaxos::OldCopy { acceptor told witness known };
    gryadka::caspaxos::Quorum { acceptors size };
    gryadka::caspaxos::RegisterValue { record lineage requests };
    gryadka::caspaxos::Settings { round_timeout time_per_byte read_timeout round_trip
        longest_backoff commands_per_round cached_bytes nearest };
    gryadka::caspaxos::StoreClaim { epoch claim };
    gryadka::caspaxos::StoreVersion { epoch generation };
    gryadka::caspaxos::Token { key round };
    gryadka::caspaxos::TombstoneFloor { counter index };
    gryadka::caspaxos::acceptor::Register { promise accepted value };
    gryadka::caspaxos::acceptor::Served { reply is_alarm };
    gryadka::caspaxos::acceptor::Step { write reply is_alarm };
    gryadka::chaos::ConnectionMatrix { version drop delay } [..];
    gryadka::chaos::MatrixNode { name peer };
    gryadka::chaos::MessageCounts { sent dropped received };
    gryadka::client::Bounds { connections connect handshake idle };
    gryadka::client::ClientError { endpoint kind mutation };
    gryadka::client::Conflict { reason cause index };
    gryadka::client::KeyNode { value created_index modified_index };
    gryadka::client::Retries { tries within };
    gryadka::client::Security { tls token };
    gryadka::config::AcceptorActor { id storage };
    gryadka::config::AcceptorRef { id place };
    gryadka::config::Actors { acceptor proposer raft load };
    gryadka::config::ChaosNode { name peer admin };
    gryadka::config::CollectionSettings { interval_ms retain_ms pause_ms };
    gryadka::config::Deployment { cluster node data_dir listen host tls users insecure peers clients
        chaos chaos_nodes slow_ms serves actors };
    gryadka::config::ElectionTimes { min max };
    gryadka::config::Listen { client peer admin };
    gryadka::config::LoadActor { endpoints format connections duration_seconds };
    gryadka::config::ProposerActor { id acceptors quorum shards collection };
    gryadka::config::QuorumSizes { read write };
    gryadka::config::RaftActor { id members join snapshot_dir settings };
    gryadka::config::RaftSettings { heartbeat_ms election_ms snapshot_entries snapshot_bytes
        keep_entries keep_bytes v2_default };
    gryadka::config::RedisAddress { host port };
    gryadka::config::TlsFiles { cert key ca };
    gryadka::config::User { role keys token };
    gryadka::config::Users { 0 };
    gryadka::config::raftkv::CommandLine { program id cluster host port join tls users insecure
        data_dir };
    gryadka::ctl::Import { acceptors quorum is_dry };
    gryadka::ctl::Layout { proposers } [..];
    gryadka::ctl::Pace { keys_per_second };
    gryadka::ctl::ProposerAt { name admin };
    gryadka::ctl::plan::Lists { epoch prepare accept rescan_needed };
    gryadka::ctl::plan::NextLists { prepare accept };
    gryadka::demo::Options { base_port duration format is_quiet };
    gryadka::http::Access { users routes };
    gryadka::http::ClientState { service node cluster cluster_id machines configuration protocol
        v2_reads chaos chaos_nodes disk metrics };
    gryadka::http::PeerState { cluster node acceptor proposers replica chaos };
    gryadka::http::Route { path } [..];
    gryadka::identity::Nonce { 0 };
    gryadka::identity::generation::Claim { generation tried };
    gryadka::identity::generation::Generation { count tag };
    gryadka::kv::Answer { outcome index position };
    gryadka::kv::Applied { outcome is_duplicate };
    gryadka::kv::Compare { value index };
    gryadka::kv::Listed { records index position };
    gryadka::kv::LogPosition { index term };
    gryadka::kv::Outcome { verdict before after };
    gryadka::kv::Record { value created_index modified_index };
    gryadka::kv::Submission { command request_id ignores_before };
    gryadka::kv::VersionedJson { ver val };
    gryadka::linearizability::Observation { verdict before after };
    gryadka::linearizability::Operation { client key command called end };
    gryadka::linearizability::Seen { value created_index modified_index };
    gryadka::linearizability::Violation { key linearized total prefix state stuck at };
    gryadka::perseus::bench::ClusterSize { nodes shards };
    gryadka::perseus::bench::Figure { requests duration_us p50_us p99_us p999_us errors };
    gryadka::perseus::bench::GrowthOptions { rounds duration dimensions subjects place };
    gryadka::perseus::bench::Load { work urls connections keys value_bytes duration };
    gryadka::perseus::bench::Options { rounds duration subjects many_keys place };
    gryadka::perseus::bench::Place { directory before };
    gryadka::perseus::bench::RunningCluster { directory urls } [..];
    gryadka::perseus::bench::SoakOptions { subject windows window keys place };
    gryadka::perseus::cluster::Cluster { nodes };
    gryadka::perseus::cluster::Node { name url admin_url process store };
    gryadka::perseus::lab::Evidence { text requests };
    gryadka::perseus::lab::Experiment { targets faults runs plan keeps_histories };
    gryadka::perseus::lab::Host { address } [..];
    gryadka::perseus::lab::Interval { client from to text };
    gryadka::perseus::lab::Latency { p50 p99 p999 };
    gryadka::perseus::lab::NodeFigures { per_second silence_ms latency return_ms recovery_ms
        by_tenth_of_second usage };
    gryadka::perseus::lab::Plan { victim before fault after rate timeout stale_reads };
    gryadka::perseus::lab::Product { name api port } [..];
    gryadka::perseus::lab::Results { began targets faults plan runs errors };
    gryadka::perseus::lab::Run { target fault victim hit_the_leader windows nodes latencies failures
        unknown verdict };
    gryadka::perseus::lab::Tried { name version };
    gryadka::perseus::lab::Usage { processors written_mib_per_second memory_mib };
    gryadka::perseus::lab::Window { from to };
    gryadka::perseus::load::Counts { attempts reads writes network_errors };
    gryadka::perseus::load::Failure { step cause };
    gryadka::perseus::load::Latency { p50 p99 p999 max };
    gryadka::perseus::load::LoadPlan { endpoints api format connections clients keys duration
        request_timeout quiet keeps_seconds output };
    gryadka::perseus::load::LoadReport { elapsed rows seconds output_error };
    gryadka::perseus::load::RowReport { name counts lost_races unknown failures last_failure latency
        };
    gryadka::perseus::suite::Counts { put_succeed put_unknown_error put_connection_error
        put_failed_after_many_attempts get_succeed get_key_doesnt_exist get_unknown_error
        get_connection_error get_failed_after_many_attempts };
    gryadka::perseus::suite::Layout { nodes serving };
    gryadka::perseus::suite::Mark { at what };
    gryadka::perseus::suite::Round { number disturbance leader counts elapsed };
    gryadka::perseus::suite::Sample { asked ending began took };
    gryadka::perseus::suite::SuiteNode { name url killed_at };
    gryadka::perseus::suite::SuitePlan { condition workload clients requests keys seed
        request_timeout };
    gryadka::perseus::suite::SuiteReport { counts verdict total average rounds seed last_error };
    gryadka::perseus::suite::SuiteVerdict { correct linearizable faults };
    gryadka::raft::Announcement { generation members };
    gryadka::raft::Applied { last changes };
    gryadka::raft::Belonging { cluster founders };
    gryadka::raft::Contact { silence round_trip };
    gryadka::raft::Identity { cluster nonce started_with founders nonces };
    gryadka::raft::Member { peer_url nonce };
    gryadka::raft::Members { membership profiles nonces retired };
    gryadka::raft::Message { cluster call };
    gryadka::raft::Profile { name client_url };
    gryadka::raft::Publication { id nonce profile };
    gryadka::raft::ReplicaGenerations { own known is_mark_due };
    gryadka::raft::Settings { id members joins profile heartbeat election snapshot_entries
        snapshot_bytes keep_entries keep_bytes seed bug };
    gryadka::raft::SnapshotChunk { vote meta offset data total_bytes };
    gryadka::raft::StateHash { applied keys hash };
    gryadka::raft::message::NotLeader { 0 };
    gryadka::raft::message::Probed { reaches_prober is_eligible is_full };
    gryadka::rpc::AcceptorDestination { cluster node acceptor route reply_to };
    gryadka::rpc::Batch { cluster sender timeout_ms calls };
    gryadka::rpc::LinkLoad { queued batches_under_way round_trip silence };
    gryadka::rpc::OtherReplicas { 0 };
    gryadka::rpc::Replies { from replies };
    gryadka::rpc::ServeAcceptor { calls answer held };
    gryadka::rpc::ServeReplica { from calls held };
    gryadka::store::AcceptorIdentity { cluster acceptor };
    gryadka::store::OriginalRegister { ballot value };
    gryadka::store::ReplicaIdentity { cluster id };
    gryadka::store::SnapshotFile { path size_bytes } [..];
    gryadka::store::StoredConfiguration { cluster configuration };
    gryadka::tls::Files { authorities own };
    gryadka::tls::TlsError { path why };
}

enums! {
    durable_log::Bug: SyncBeforeWrite, NextFrameTooEarly, RemovedTooEarly, IndexedTooEarly,
        SpareNotSynced, DirectoryNotSynced, TornRuleInverted, LastFrameNotWrittenAgain,
        ChainNotChecked;
    durable_log::Change<'static>: Put { space key value }, Remove { space key },
        RemoveBefore { space key },
        Drop { space };
    durable_log::Durability: Later, Now;
    durable_log::Error: Damaged { 0 }, Failed { path what kind why }, Full { path why };
    durable_log::Work: Sync, Upkeep;
    gryadka::actors::Location: Peer { 0 }, Redis { address is_transient };
    gryadka::actors::RescanError: NoQuorum, Reconfigured { 0 1 }, Refused { 0 1 };
    gryadka::actors::WipeError: Member { 0 }, Refused { 0 }, Silent { 0 };
    gryadka::backup::BackupError: Unreadable { 0 }, Foreign, OtherFormat { 0 }, CutOff { 0 },
        TooLong { 0 }, BadLine { line why }, Damaged { from to };
    gryadka::caspaxos::Bug: CachedPromiseSurvivesTimeout, ReadsFromOne, ReappliesUnknown,
        ForgetsRequests, CachedPromiseSurvivesConfiguration, CollectsWithoutAges, ForgetsPromises,
        HidesValues, GrantsEqual, PromiseNotDurable, IgnoresEpochs, IgnoresClusters,
        StrangersRaiseFence;
    gryadka::caspaxos::Effect: Send { to token call may_wait }, SetTimer { token after },
        Identified { 0 }, Unidentified { 0 }, FoundOldCopy { 0 }, Seeks { 0 }, Configured { 0 },
        Reconfigured { id result }, Collected { id collected }, Answer { id result };
    gryadka::caspaxos::Event: Started, Submitted { id key submission deadline }, Replied { token
        from reply }, FenceLearned { 0 }, TurnedAway { by reply }, MarkDue, Preempted { key by },
        Reconfigure { id step deadline }, Collect { id keys deadline }, TimerFired { token };
    gryadka::caspaxos::Failure: Failed, Unknown, Full { 0 };
    gryadka::caspaxos::Fate: Included, Excluded, Forgotten;
    gryadka::caspaxos::ListKind: Accepted, Dead;
    gryadka::caspaxos::ListingError: NoQuorum, TooLarge { limit_bytes };
    gryadka::caspaxos::MembershipRequest: RaiseFence { fence }, Admit { fence counter is_founding },
        Note { of claim }, Confirm { store_version tag }, Mark { tag }, Wipe;
    gryadka::caspaxos::ReconfigurationError: Unsafe { 0 }, Busy, NotEmpty { 0 }, OtherCluster { id
        held ours }, Foreign { 0 }, Unfinished { epoch silent }, Unreachable { 0 }, NoQuorum { 0 },
        NotFounded, Failed, Unknown;
    gryadka::caspaxos::RegisterRequest: Prepare { ballot }, Accept { ballot value next }, Read,
        Remove { accepted floor };
    gryadka::caspaxos::Reply: Prepared { accepted value }, Accepted, Conflict { seen },
        WasRead { accepted record }, Listed { 0 }, Fenced { 0 }, FenceRaised { is_aged fence },
        NotAMember, OtherCluster { held }, Behind, TooHigh, Unconfirmed { 0 }, Noted { 0 },
        Confirmed { 0 }, Marked { 0 }, NotEmpty, Removed { is_gone }, Wiped, Status { 0 }, Full;
    gryadka::caspaxos::Request: Register { 0 1 }, List { 0 }, Membership { 0 }, Status;
    gryadka::caspaxos::Unidentified: Silent { 0 }, TwoClusters { 0 1 }, OtherCluster { acceptor held
        previous }, OtherConfiguration { acceptor founded given }, Lost { holder cluster empty },
        AllLost { cluster empty }, NotEmpty { 0 }, OneStore { 0 1 };
    gryadka::caspaxos::UnsafeConfiguration: Twice { 0 }, TooMany { phase count }, Size { phase size
        count }, Mismatch { expected found }, Hidden { prepare held }, Missed { prepare accept },
        NeedNotMeet { prepare accept count };
    gryadka::chaos::BadMatrix: Rows { found expected }, Row { row found expected }, Value { row
        column value why }, Json { 0 }, Nodes { 0 };
    gryadka::chaos::ChaosError: IsOff, NotFromThere { 0 }, Stranger { 0 }, Outdated { found };
    gryadka::chaos::Delivery: Deliver, Delay { 0 }, Drop;
    gryadka::client::BadEndpoint: Address { url }, Name { name };
    gryadka::client::ConflictReason: CompareFailed, Exists;
    gryadka::client::ErrorKind: Connect { 0 }, Timeout { 0 }, Closed { 0 }, Status { status outcome
        error_code message }, IsDirectory, BadBody { 0 };
    gryadka::client::Expected<'static>: Index { 0 }, Value { 0 }, Both { index value };
    gryadka::client::OperatorError: Silent { url why }, Refused { url status code message };
    gryadka::client::StatedOutcome: Failed, Unknown;
    gryadka::client::Written: Done { before after }, Conflict { 0 }, NotFound { index };
    gryadka::config::AcceptorPlace: Node { node }, Redis { storage is_transient };
    gryadka::config::ChaosAccess: Nobody, Loopback, Anywhere;
    gryadka::config::DeployError: UnknownName { name known }, Write { path error };
    gryadka::config::Described: Cluster { 0 }, Node { 0 };
    gryadka::config::LoadFormat: Totals, Perseus, Counters;
    gryadka::config::LocalStorage: Embedded {};
    gryadka::config::ReadDefault: Linearizable, Stale;
    gryadka::config::Role: Read, Write, Admin;
    gryadka::config::Serving: Proposer, Raft;
    gryadka::ctl::At: All, Proposer { 0 };
    gryadka::ctl::ControlError: File { 0 }, Arguments { 0 }, Refused { 0 }, NotNow { 0 };
    gryadka::ctl::Format: Table, Json;
    gryadka::ctl::KeyCommand: Get { 0 }, Save { 0 1 }, Put { 0 1 }, Swap { 0 1 2 }, Delete { 0 },
        DeleteAll { directory is_confirmed }, List { directory all limit }, Increment { 0 };
    gryadka::ctl::KeyError: Failed { 0 }, Silent { 0 }, Arguments { 0 }, Absent { 0 },
        Unexpected { 0 }, Unknown { 0 };
    gryadka::ctl::KeyFormat: Simple, Raw, Json, Table;
    gryadka::ctl::Merge: Keep, Replace;
    gryadka::ctl::RebuildError: Refused { 0 }, AnotherCluster { asked id url members },
        Unusable { url answer }, DataRemains { 0 };
    gryadka::ctl::plan::Next: Done, Rescan, Step { 0 };
    gryadka::ctl::plan::Operation: Grow { 0 }, Shrink { 0 }, Replace { old new };
    gryadka::ctl::plan::PlanError: UnderWay { 0 }, UnknownShape { prepare accept },
        NoMajority { phase size count majority }, TooMany, Last { 0 }, NoMember { old new },
        ByItself { 0 };
    gryadka::ctl::single::SingleStep: AddAccept, AddPrepare, RemoveAccept, RemovePrepare;
    gryadka::demo::DemoError: Cluster { 0 }, Directory { 0 }, InUse, NoSuccess, Output { 0 };
    gryadka::http::ApiError: Malformed { 0 }, Forbidden { 0 }, Unauthorized { 0 },
        Misdirected { 0 }, MediaType { 0 }, NotFound { 0 }, Conflict { 0 }, MethodNotAllowed { 0 },
        TooLarge { 0 }, TooFragmented { pieces length }, TooSlow { 0 }, TooManyConnections { 0 },
        Refused { 0 };
    gryadka::http::Configurations: Fixed { 0 }, Acceptors { acceptors collector };
    gryadka::http::Protocol: Caspaxos, Raft;
    gryadka::kv::BadKey: Empty, TooLong;
    gryadka::kv::Command: Get, Set { 0 }, Create { 0 }, Update { 0 }, CompareAndSwap { 0 1 },
        Delete, CompareAndDelete { 0 }, Add { 0 }, WriteVersion { 0 };
    gryadka::kv::Consistency: Linearizable, Stale;
    gryadka::kv::Refusal: Failed { 0 }, Unknown { 0 }, Stopping, Overloaded, TooLarge { 0 },
        IdReused, Superseded, Full { 0 };
    gryadka::kv::Scope: All, Any;
    gryadka::kv::Verdict: Done, NotFound, AlreadyExists, CompareFailed, NotANumber, IdReused,
        Superseded;
    gryadka::linearizability::CheckError: NotLinearizable { 0 }, Clash { key one other at },
        GaveUp { key positions };
    gryadka::linearizability::End: Returned { at observation }, Unknown, Failed;
    gryadka::linearizability::IndexOrder: PerKey, Global;
    gryadka::node::StartError: Listen { listener address error }, Security { 0 }, Store { acceptor
        error }, Redis { acceptor error }, Configuration { 0 }, Thread { of error },
        ReplicaStore { id error }, ReplicaData { id error }, Snapshots { 0 }, Stranger { 0 },
        Replica { id error };
    gryadka::perseus::bench::BenchError: Program { program error }, Figures { 0 }, NoSuccess { 0 },
        NotFilled { url attempts why }, BrokenOff { 0 }, Picture { 0 }, Cluster { 0 };
    gryadka::perseus::bench::Dimension: Connections, Keys, ValueBytes, Nodes, Shards;
    gryadka::perseus::bench::Subject: Caspaxos, Raft, CaspaxosOnRedis, EtcdV2, EtcdV3, Limits,
        CaspaxosBefore, RaftBefore, CaspaxosOnRedisBefore;
    gryadka::perseus::bench::Work: Put, Get, StaleGet;
    gryadka::perseus::cluster::ClusterError: Config { 0 }, Deploy { 0 }, File { path error },
        Program { program error }, Ended { node status log tail }, NotReady { node seconds log
        tail };
    gryadka::perseus::cluster::Protocol: Caspaxos, Raft;
    gryadka::perseus::driver::Api: EtcdV2, EtcdV3, Zookeeper;
    gryadka::perseus::driver::Client: EtcdV2 { 0 }, EtcdV3 { 0 }, ZooKeeper { 0 };
    gryadka::perseus::jepsen::HistoryError: Unreadable { line why }, Unknown { number why shown };
    gryadka::perseus::lab::Direction: Both, In, Out;
    gryadka::perseus::lab::Fault: None, Kill, Terminate, Pause, KillAll, Isolate, IsolateIn,
        IsolateOut, Bridge, Flap, SlowDisk, FullDisk, Loss, RollingRestart;
    gryadka::perseus::lab::HostError: Program { program error }, Failed { what said };
    gryadka::perseus::lab::LabError: Host { 0 }, Cluster { 0 }, Missing { target why },
        OtherVersion { target before }, NotServing { node error }, File { path why };
    gryadka::perseus::lab::Target: Caspaxos, CaspaxosRedis, Raft, Etcd2, Etcd3, Product { 0 };
    gryadka::perseus::lab::Verdict: Linearizable, Undecided { 0 }, Wrong { 0 };
    gryadka::perseus::lab::Victim: Leader, Follower, Random;
    gryadka::perseus::load::Cause: Client { 0 }, Conflict { key }, NotACounter { key };
    gryadka::perseus::load::FailureLabel: Connect, Closed, Timeout, Status { 0 }, BadBody, Conflict,
        NotACounter;
    gryadka::perseus::load::Step: Read, Write;
    gryadka::perseus::load::Success: Wrote, LostRace;
    gryadka::perseus::suite::Asked: Put, Get;
    gryadka::perseus::suite::BadWorkload: Type { 0 }, Ratio { 0 };
    gryadka::perseus::suite::Condition: Static, Dynamic { rounds };
    gryadka::perseus::suite::Disturbance: Killed { 0 }, Revived { 0 };
    gryadka::perseus::suite::Ending: Succeeded, Absent, UnknownError, ConnectionError,
        FailedAfterManyAttempts;
    gryadka::perseus::suite::LayoutError: Config { 0 }, NoNodes { 0 }, TwoProtocols { 0 },
        NoVictims { 0 };
    gryadka::perseus::suite::Linearizable: Yes, Unknown, No;
    gryadka::perseus::suite::SuiteError: NoAnswer { error }, Kill { node error }, Revive { node url
        error }, Output { 0 }, Plot { 0 };
    gryadka::perseus::suite::Workload: PutsThenGets, Put, Get, PutThenGet, Mix { 0 };
    gryadka::process::LogFormat: Text, Json;
    gryadka::raft::Blocking: OnThreads, AtOnce;
    gryadka::raft::Bug: VoteNotDurable, ReadWithoutReadIndex, AppliedIndexApart,
        SnapshotOverNewerState, ForgetsRequests, HeartbeatsWithoutQuorum, LeadsUnreachable,
        OldCopyIsLetIn, EmptiedMemberIsLetIn, OtherClusterIsServed, FullDisksEndReads;
    gryadka::raft::Call: Append { 0 }, Vote { 0 }, PreVote { 0 }, TransferLeader { 0 },
        Snapshot { 0 }, ReadIndex, Submit { key submission timeout_ms }, Change { change
        timeout_ms }, Publish { 0 }, Identify, Join { 0 }, Hello, Probe, Announce { 0 };
    gryadka::raft::ChangeError: Conflict { 0 }, NotFound { 0 }, Refused { 0 };
    gryadka::raft::Changed: Done, Learner { why };
    gryadka::raft::End: Removed, Refused { 0 }, Broken { 0 };
    gryadka::raft::Job: Append { 0 1 }, Belong { 0 1 }, Note { 0 1 }, SaveVote { 0 1 }, Truncate { 0
        1 }, Purge { 0 1 }, Read { 0 1 2 }, Apply { 0 1 }, Look { 0 }, Install { 0 1 2 };
    gryadka::raft::Lane: Log, Control, Read, Forward, Members, Snapshot;
    gryadka::raft::MemberChange: Add { id peer_url }, Remove { id };
    gryadka::raft::Published: Noted, NotMember, OtherNonce;
    gryadka::raft::Reply: Appended { 0 }, Voted { 0 }, PreVoted { 0 }, Transferred { 0 },
        Snapshot { 0 }, ReadIndex { 0 }, Submitted { 0 }, Changed { 0 }, Noted, Published { 0 },
        Identity { 0 }, Joined { 0 }, OtherCluster { held }, NotLeader { leader }, Removed,
        Refused { 0 }, Probed { 0 }, Announced { known members };
    gryadka::raft::Request: Submit { 0 }, Publish { 0 };
    gryadka::raft::Response: Applied { 0 }, Published { 0 }, Nothing;
    gryadka::raft::RpcError: NotSent { 0 }, MaybeDelivered { 0 };
    gryadka::raft::SnapshotReply: Taken { next_offset }, Installed { vote }, HigherVote { vote };
    gryadka::raft::StartError: Settings { 0 }, Moved { id own known }, Raft { 0 };
    gryadka::rpc::AcceptorRoute: Local { 0 }, Remote { 0 }, Nowhere;
    gryadka::rpc::BatchCalls: Acceptor { to calls }, Replica { from to calls };
    gryadka::rpc::BatchReplies: Acceptor { 0 }, Replica { 0 };
    gryadka::rpc::CallId: Round { 0 }, Listing { 0 }, Inquiry { 0 };
    gryadka::rpc::WireError: Empty, Version { theirs }, Changed, Malformed { 0 };
    gryadka::store::ConfigurationFileError: Unreadable { path error }, Damaged { path error };
    gryadka::store::OpenError: InUse { directory }, Foreign { directory held wanted role },
        Format { directory found }, Unusable { directory what error remedy }, Failed { directory
        why };
    gryadka::store::OriginalBallot: Tick { 0 }, Ballot { 0 1 };
    gryadka::store::Received: Next { 0 }, Whole { 0 };
    gryadka::store::RedisError: Unreachable { server why }, Unsafe { server why remedy },
        Original { server key options };
    gryadka::store::SnapshotError: Damaged { path offset why }, Failed { path what error },
        InUse { directory }, Refused { name why };
    gryadka::store::Space: Owner, Acceptor, Registers, Dead, Meta, Log, State { 0 };
    gryadka::store::StoreError: Broken { path why }, Unreachable { server why };
    gryadka::tls::Callers: Certified, All;
    gryadka::tls::Holder<'static>: Node { name hosts }, Client { name };
}
