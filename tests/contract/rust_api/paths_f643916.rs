//! Every public path of release f643916.

paths! {
    durable_log: Bug Change Contents Damage Dice Directory Durability Error File Log Pair
        RESERVE_BYTES RealDirectory SimulatedDirectory TornTail Usage View Work dump verify;
    gryadka::actors: Acceptor AcceptorAdmin AcceptorPage ChangeMembers Collector CollectorStatus
        CollectorView ConfigurationKeeper LinkTo List LocalView Location MemberView Permit Preempted
        Proposer ProposerView Replica RescanError Rescanned Service Siblings Submit WipeError
        end_with_broken_disk shard_of start_replica_storage;
    gryadka::backup: BackupError Reader Writer;
    gryadka::caspaxos: AcceptorAddress AcceptorId AcceptorStatus Age BadProposerId Ballot Bug Call
        Caller Change Collected CollectedKeys CommandId Configuration ConfigurationStep Counts
        Effect Epoch Event Failure Fate Fence Incarnation Instant KeyRange Lineage ListEntry
        ListKind ListPage ListRequest Listing ListingError Load MAX_ACCEPTORS MAX_LEAP Membership
        MembershipRequest MemoryAcceptor MemoryRegisters OldCopy PageBuilder Proposer ProposerId
        Quorum ReconfigurationError RegisterRequest RegisterValue Registers Reply Request Settings
        StoreClaim StoreVersion Token TombstoneFloor Unidentified UnsafeConfiguration identity kv;
    gryadka::caspaxos::acceptor: Acceptor MemoryAcceptor Register Served Step step;
    gryadka::chaos: BadMatrix Chaos ChaosError ClientConnection ConnectionMatrix Delay Delivery
        MAX_MATRIX_NODES MatrixNode MessageCounts Probability Square;
    gryadka::client: BadEndpoint Bounds ClientError Conflict ConflictReason Connection Endpoint
        ErrorKind Expected KeyNode MAX_ANSWER_BYTES Operator OperatorError Retries Security
        StatedOutcome TOKEN_VARIABLE Written http_client peer_url secure;
    gryadka::config: AcceptorActor AcceptorPlace AcceptorRef Actors BadUrl ChaosAccess ChaosNode
        Cluster CollectionSettings ConfigError DeployError Deployment Described EXIT_BAD_CONFIG
        ElectionTimes HttpUrl Listen LoadActor LoadFormat LocalStorage ProposerActor QuorumSizes
        RaftActor RaftSettings ReadDefault RedisAddress Role Serving TlsFiles Token User Users
        check_together parse_acceptor_id write_deployment wrong_beginning;
    gryadka::config::raftkv: CommandLine deployment parse_host parse_id parse_port;
    gryadka::ctl: AcceptorControl At ChaosControl ControlError Format Import KeyCommand KeyError
        KeyFormat Keys Layout Merge Pace ProposerAt RebuildError UnknownFormat WHAT_MAY_BE_LOST
        back_up back_up_listed found_anew how_to_go_on output_failure replace_member restore say
        show_status show_store show_top verify_backup write_members;
    gryadka::ctl::plan: Lists MAX_ACCEPTORS Next NextLists Operation PlanError listed majority next;
    gryadka::ctl::single: SingleStep describe;
    gryadka::demo: DemoError HIGHEST_BASE_PORT Options run;
    gryadka: generation;
    gryadka::http: ADMIN_ROUTES Access Activity ApiError CLIENT_ROUTES ClientState Configurations
        Connections Guard Metrics PeerState Portions Protocol Route SEND_TIMEOUT Stream add_routes
        peer_routes refuse;
    gryadka::identity: BadClusterId ClusterId Founding Nonce OwnCluster ReplicaId;
    gryadka::identity::generation: Claim Generation Generations;
    gryadka::kv: Answer Applied BadConsistency BadKey BadRequestId Cache Command Compare Consistency
        Key Listed LogPosition MAX_LISTING_BYTES MAX_VALUE_BYTES Outcome Record Refusal RequestId
        RequestTable SILENT Scope Submission Verdict VersionedJson Weighed apply apply_once;
    gryadka::linearizability: CheckError End History IndexOrder Observation Operation OperationId
        Seen Violation check check_numbered;
    gryadka::node: StartError run secure_connections tls_files try_addresses;
    gryadka::perseus::bench: BenchError ClusterSize Dimension Figure Growth GrowthOptions Load
        Options Place RunningCluster Soak SoakOptions Subject Table Work measure measure_growth
        soak;
    gryadka::perseus::cluster: Cluster ClusterError Node Process Protocol cluster_file
        ends_with_stdin etcd written_to_disk_of;
    gryadka::perseus::driver: Api Client leader;
    gryadka::perseus::jepsen: HistoryError read write;
    gryadka::perseus::lab: Direction Evidence Experiment Fault Host HostError Interval LabError
        Latency NodeFigures Plan Playground Product Results Run Target Tried Usage Verdict Victim
        Window isolated tell;
    gryadka::perseus::load: Cause Counts Failure FailureLabel Iteration Latency LoadGenerator
        LoadHandle LoadPlan LoadReport PAUSE_AFTER_ERROR RowReport SharedTally Step Success Tally;
    gryadka::perseus::load::counters: CounterClient DOWN_TIME;
    gryadka::perseus::load::increments: increment key_of run;
    gryadka::perseus: perform;
    gryadka::perseus::suite: Asked BadWorkload Condition Counts Disturbance Ending Layout
        LayoutError Linearizable MAX_CLIENTS MAX_REQUESTS Mark PlotError Ratio Recorder Round Sample
        Suite SuiteError SuiteNode SuitePlan SuiteReport SuiteVerdict Workload judge plot;
    gryadka::perseus::uplot: SCRIPT STYLE;
    gryadka::process: LogFormat arguments fail parse_duration run_node secure_connections start_log
        told_to_stop;
    gryadka::raft: Announcement Applied Belonging Blocking Bug Call ChangeError Changed Contact End
        Entry Identity Job Jobs KnownGenerations Lane LogId LogStore Member MemberChange Members
        Message OwnPeers Peers Profile Publication Published Replica ReplicaGenerations ReplicaId
        Reply Request Response RpcError Runtime Settings SharedLog SnapshotBuilder SnapshotChunk
        SnapshotMeta SnapshotReply Snapshots StartError State StateHash StateMachine Store
        StoredMembership Types Vote gather;
    gryadka::raft::message: Announcement Call ChangeError Changed Identity Lane MemberChange Message
        NotLeader Probed Reply SnapshotChunk SnapshotReply entry_bytes;
    gryadka::rpc: AcceptorDestination AcceptorLink AcceptorRoute BATCH_CONTENT_TYPE BATCH_PATH Batch
        BatchCalls BatchReplies CallId FORMER_WIRE_VERSION Held Link LinkLoad MAX_BATCH_CALLS
        MAX_REQUEST_BYTES OtherReplicas PeerClient RepeatedWarning ReplicaLinks Replies RpcError
        ServeAcceptor ServeReplica WIRE_HEADER WIRE_VERSION WireError decode decode_batch encode
        encode_in encode_replies;
    gryadka::store: AcceptorIdentity AcceptorStore ConfigurationFileError Contents Disk DiskView
        Durability EmbeddedStore OpenError OriginalAcceptor OriginalBallot OriginalRegister Pair
        Pairs RESERVE_BYTES Received RedisError RedisStore ReplicaIdentity STORE_FORMAT
        SimulatedDirectory SnapshotError SnapshotFile SnapshotLock SnapshotReader SnapshotReceiver
        SnapshotWriter Space StoppedStore StoreError StoredConfiguration TornTail Usage Work Writes
        check_space claim decode encode encode_behind prepare_snapshots read_configuration
        remove_snapshot sync_directory write_configuration;
    gryadka::tls: Authority Caller Callers Files Holder Tls TlsError;
}
