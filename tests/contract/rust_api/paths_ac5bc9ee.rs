//! The public paths of release ac5bc9ee that f643916 lacks.

paths! {
    caspaxos: acceptor identity kv;
    charts: uplot;
    charts::picture: Area COLOURS beside_names svg;
    client: v3;
    disk: Owner behind create_directory replace_json;
    disk::encoding: VERSION;
    durable_log: destroy;
    etcd_files: DataDirectory Database Member Members RaftState Snapshot Source is_snapshot
        verify_hash;
    etcd_proto: AlarmMember AlarmRequest AlarmResponse AlarmType AuthDisableRequest
        AuthDisableResponse AuthEnableRequest AuthEnableResponse AuthRoleAddRequest
        AuthRoleAddResponse AuthRoleDeleteRequest AuthRoleDeleteResponse AuthRoleGetRequest
        AuthRoleGetResponse AuthRoleGrantPermissionRequest AuthRoleGrantPermissionResponse
        AuthRoleListRequest AuthRoleListResponse AuthRoleRevokePermissionRequest
        AuthRoleRevokePermissionResponse AuthStatusRequest AuthStatusResponse AuthUserAddRequest
        AuthUserAddResponse AuthUserChangePasswordRequest AuthUserChangePasswordResponse
        AuthUserDeleteRequest AuthUserDeleteResponse AuthUserGetRequest AuthUserGetResponse
        AuthUserGrantRoleRequest AuthUserGrantRoleResponse AuthUserListRequest AuthUserListResponse
        AuthUserRevokeRoleRequest AuthUserRevokeRoleResponse AuthenticateRequest
        AuthenticateResponse CLUSTER_VERSION CampaignRequest CampaignResponse Code CompactionRequest
        CompactionResponse Compare DefragmentRequest DefragmentResponse DeleteRangeRequest
        DeleteRangeResponse Error Event HashKvRequest HashKvResponse HashRequest HashResponse
        KeyValue LeaderKey LeaderRequest LeaderResponse LeaseGrantRequest LeaseGrantResponse
        LeaseKeepAliveRequest LeaseKeepAliveResponse LeaseLeasesRequest LeaseLeasesResponse
        LeaseRevokeRequest LeaseRevokeResponse LeaseStatus LeaseTimeToLiveRequest
        LeaseTimeToLiveResponse LockRequest LockResponse Member MemberAddRequest MemberAddResponse
        MemberListRequest MemberListResponse MemberPromoteRequest MemberPromoteResponse
        MemberRemoveRequest MemberRemoveResponse MemberUpdateRequest MemberUpdateResponse
        MoveLeaderRequest MoveLeaderResponse Permission ProclaimRequest ProclaimResponse PutRequest
        PutResponse RangeRequest RangeResponse RangeStreamResponse RequestOp ResignRequest
        ResignResponse ResponseHeader ResponseOp Role SERVER_VERSION SnapshotRequest
        SnapshotResponse StatusRequest StatusResponse TxnRequest TxnResponse UnlockRequest
        UnlockResponse User UserAddOptions WatchCancelRequest WatchCreateRequest
        WatchProgressRequest WatchRequest WatchResponse;
    etcd_proto::alarm_request: AlarmAction;
    etcd_proto::compare: CompareResult CompareTarget TargetUnion;
    etcd_proto::event: EventType;
    etcd_proto::permission: Type;
    etcd_proto::range_request: SortOrder SortTarget;
    etcd_proto::request_op: Request;
    etcd_proto::response_op: Response;
    etcd_proto::watch_create_request: FilterType;
    etcd_proto::watch_request: RequestUnion;
    files: Replacement lock replace;
    gryadka::actors: V3 v3_error;
    gryadka::backup: Item;
    gryadka::caspaxos: Annotation Coverage FeedPosition Hint Lease Leases Lifetime Notice Observe
        Observed ObserverSettings Version WatcherId;
    gryadka::caspaxos::kv: Answer Applied BadConsistency BadKey BadRequestId Cache Command Compare
        Consistency DEFAULT_INDEX_BUMP Key Listed LogPosition MAX_LISTING_BYTES MAX_VALUE_BYTES
        Outcome Record Refusal RequestId RequestTable SILENT Scope Submission Verdict VersionedJson
        Weighed apply apply_once;
    gryadka::client: Change ChangeKind ClusterPin Entry Leader Lease Lock LockLost Pages Tls
        TlsError TlsFiles Watcher;
    gryadka::client::v3: Bidirectional Client Duplex Unary prefix_range;
    gryadka::config: AutoCompaction MemoryBudget NodeOptions OldData Threads;
    gryadka::config::raftkv: parse_name;
    gryadka::control::plan: NextLists PlanError;
    gryadka::ctl: EtcdSource abort_restore finish_upgrade parse_index_bump recover
        require_one_cluster restore_with_bump show_upgrade;
    gryadka::generation: Claim Generation Generations;
    gryadka::identity: FeatureLevel LevelTooLow Raise RestoreMark RestoreStep generation;
    gryadka::kv: DEFAULT_INDEX_BUMP;
    gryadka::kv::v2: Action Cursor Error ErrorCode Event Failure History Indexed Listing
        MAX_TTL_SECONDS Node Operation Page PageBuilder PageRequest Since Ttl Watch Write;
    gryadka::node: run_with;
    gryadka::perseus::bench: Accumulation RowResults Scale Selection;
    gryadka::perseus::lab: Regions;
    gryadka::perseus::load: perform;
    gryadka::perseus::load::driver: Api Client;
    gryadka::process: run_node_with;
    gryadka::raft: AUTH_LEVEL Admission Clock LEARNER_LEVEL Lag MAX_INDEX_FLOOR MAX_LEARNERS
        MachineCommand MachineOutput MemberRequest Observer RestoreBatch TREE_LEVEL V3Reader;
    gryadka::rpc: BATCH_BYTES MAX_REPLY_BYTES;
    gryadka::store: encode_at encoded_level;
    gryadka::tls: Purpose;
    mvcc: Account Alarms Auth AuthChange AuthCommand AuthData Batch Bug Changes Command Compactor
        CountDown Error Export HISTORY_ROWS History Import KeyRange Lease Lessor MAX_REQUEST_BYTES
        Machine Moment Observer Output Principal Proposal RangeCursor Rights RowWrite Rows Status
        check_range check_txn is_read_only is_serializable over_budget storage_error;
    mvcc::watch: Common Counts Delivery Fetch Hub Limits Page Response StreamId;
    perseus: bench cluster driver jepsen lab load suite uplot;
    raft: message;
    resp: Action Batch Budget Committed Evaluation Failed Interpreter KEY_PREFIX Lifetime Login
        MAX_REPLY_BYTES MAX_REQUEST_BYTES Parser Protocol ProtocolError Queues REDIS_VERSION
        Register Reply Request ScriptCache Sentinel Session State Swap TooLong Write commit
        escape_key unescape_key;
    tree: Countdown Directory Kind Lease Nodes NodesMut Timers count_down directory get is_blind
        not_found submit write;
}
