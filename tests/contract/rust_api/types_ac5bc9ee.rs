//! The public fields and enum variants of release ac5bc9ee that f643916 lacks.

structs! {
    etcd_files::Member { peer_urls is_learner };
    etcd_files::Members { current removed };
    etcd_files::RaftState { id cluster members commit_index last_index unrecorded lacks_changes
        undecided v2_keys };
    etcd_proto::AlarmMember { member_id alarm };
    etcd_proto::AlarmRequest { action member_id alarm };
    etcd_proto::AlarmResponse { header alarms };
    etcd_proto::AuthDisableResponse { header };
    etcd_proto::AuthEnableResponse { header };
    etcd_proto::AuthRoleAddRequest { name };
    etcd_proto::AuthRoleAddResponse { header };
    etcd_proto::AuthRoleDeleteRequest { role };
    etcd_proto::AuthRoleDeleteResponse { header };
    etcd_proto::AuthRoleGetRequest { role };
    etcd_proto::AuthRoleGetResponse { header perm };
    etcd_proto::AuthRoleGrantPermissionRequest { name perm };
    etcd_proto::AuthRoleGrantPermissionResponse { header };
    etcd_proto::AuthRoleListResponse { header roles };
    etcd_proto::AuthRoleRevokePermissionRequest { role key range_end };
    etcd_proto::AuthRoleRevokePermissionResponse { header };
    etcd_proto::AuthStatusResponse { header enabled auth_revision };
    etcd_proto::AuthUserAddRequest { name password options hashed_password };
    etcd_proto::AuthUserAddResponse { header };
    etcd_proto::AuthUserChangePasswordRequest { name password hashed_password };
    etcd_proto::AuthUserChangePasswordResponse { header };
    etcd_proto::AuthUserDeleteRequest { name };
    etcd_proto::AuthUserDeleteResponse { header };
    etcd_proto::AuthUserGetRequest { name };
    etcd_proto::AuthUserGetResponse { header roles };
    etcd_proto::AuthUserGrantRoleRequest { user role };
    etcd_proto::AuthUserGrantRoleResponse { header };
    etcd_proto::AuthUserListResponse { header users };
    etcd_proto::AuthUserRevokeRoleRequest { name role };
    etcd_proto::AuthUserRevokeRoleResponse { header };
    etcd_proto::AuthenticateRequest { name password };
    etcd_proto::AuthenticateResponse { header token };
    etcd_proto::CampaignRequest { name lease value };
    etcd_proto::CampaignResponse { header leader };
    etcd_proto::CompactionRequest { revision physical };
    etcd_proto::CompactionResponse { header };
    etcd_proto::Compare { result target key range_end target_union };
    etcd_proto::DefragmentResponse { header };
    etcd_proto::DeleteRangeRequest { key range_end prev_kv };
    etcd_proto::DeleteRangeResponse { header deleted prev_kvs };
    etcd_proto::Event { r#type kv prev_kv };
    etcd_proto::HashKvRequest { revision };
    etcd_proto::HashKvResponse { header hash compact_revision hash_revision };
    etcd_proto::HashResponse { header hash };
    etcd_proto::KeyValue { key create_revision mod_revision version value lease };
    etcd_proto::LeaderKey { name key rev lease };
    etcd_proto::LeaderRequest { name };
    etcd_proto::LeaderResponse { header kv };
    etcd_proto::LeaseGrantRequest { ttl id };
    etcd_proto::LeaseGrantResponse { header id ttl error };
    etcd_proto::LeaseKeepAliveRequest { id };
    etcd_proto::LeaseKeepAliveResponse { header id ttl };
    etcd_proto::LeaseLeasesResponse { header leases };
    etcd_proto::LeaseRevokeRequest { id };
    etcd_proto::LeaseRevokeResponse { header };
    etcd_proto::LeaseStatus { id };
    etcd_proto::LeaseTimeToLiveRequest { id keys };
    etcd_proto::LeaseTimeToLiveResponse { header id ttl granted_ttl keys };
    etcd_proto::LockRequest { name lease };
    etcd_proto::LockResponse { header key };
    etcd_proto::Member { id name peer_ur_ls client_ur_ls is_learner };
    etcd_proto::MemberAddRequest { peer_ur_ls is_learner };
    etcd_proto::MemberAddResponse { header member members };
    etcd_proto::MemberListRequest { linearizable };
    etcd_proto::MemberListResponse { header members };
    etcd_proto::MemberPromoteRequest { id };
    etcd_proto::MemberPromoteResponse { header members };
    etcd_proto::MemberRemoveRequest { id };
    etcd_proto::MemberRemoveResponse { header members };
    etcd_proto::MemberUpdateRequest { id peer_ur_ls };
    etcd_proto::MemberUpdateResponse { header members };
    etcd_proto::MoveLeaderRequest { target_id };
    etcd_proto::MoveLeaderResponse { header };
    etcd_proto::Permission { perm_type key range_end };
    etcd_proto::ProclaimRequest { leader value };
    etcd_proto::ProclaimResponse { header };
    etcd_proto::PutRequest { key value lease prev_kv ignore_value ignore_lease };
    etcd_proto::PutResponse { header prev_kv };
    etcd_proto::RangeRequest { key range_end limit revision sort_order sort_target serializable
        keys_only count_only min_mod_revision max_mod_revision min_create_revision
        max_create_revision };
    etcd_proto::RangeResponse { header kvs more count };
    etcd_proto::RangeStreamResponse { range_response };
    etcd_proto::RequestOp { request };
    etcd_proto::ResignRequest { leader };
    etcd_proto::ResignResponse { header };
    etcd_proto::ResponseHeader { cluster_id member_id revision raft_term };
    etcd_proto::ResponseOp { response };
    etcd_proto::Role { name key_permission };
    etcd_proto::SnapshotResponse { header remaining_bytes blob };
    etcd_proto::StatusResponse { header version db_size leader raft_index raft_term
        raft_applied_index errors db_size_in_use is_learner };
    etcd_proto::TxnRequest { compare success failure };
    etcd_proto::TxnResponse { header succeeded responses };
    etcd_proto::UnlockRequest { key };
    etcd_proto::UnlockResponse { header };
    etcd_proto::User { name password roles options };
    etcd_proto::UserAddOptions { no_password };
    etcd_proto::WatchCancelRequest { watch_id };
    etcd_proto::WatchCreateRequest { key range_end start_revision progress_notify filters prev_kv
        watch_id fragment };
    etcd_proto::WatchRequest { request_union };
    etcd_proto::WatchResponse { header watch_id created canceled compact_revision cancel_reason
        fragment events };
    gryadka::backup::Item { key value ttl is_lossy created_index modified_index } [..];
    gryadka::caspaxos::Annotation { action lease } [..];
    gryadka::caspaxos::FeedPosition { feed sequence } [..];
    gryadka::caspaxos::Hint { key accepted index lease } [..];
    gryadka::caspaxos::Leases { before after remaining_before remaining_after } [..];
    gryadka::caspaxos::ObserverSettings { drift_ppm idle_poll poll fast_poll is_notified takeover
        timeout linger } [..];
    gryadka::caspaxos::Version { record annotation } [..];
    gryadka::client::Change { kind entry } [..];
    gryadka::client::Entry { key value is_directory created_index modified_index ttl } [..];
    gryadka::client::Leader { value token } [..];
    gryadka::client::Lease { token stop_at valid_until } [..];
    gryadka::config::NodeOptions { auto_compaction await_restore implicit_directories memory_budget
        threads redis } [..];
    gryadka::generation::Claim { generation tried };
    gryadka::generation::Generation { count tag };
    gryadka::identity::LevelTooLow { needed current } [..];
    gryadka::kv::v2::Error { code cause index position found_index } [..];
    gryadka::kv::v2::Event { action node prev_node refresh } [..];
    gryadka::kv::v2::Listing { directory nodes } [..];
    gryadka::kv::v2::Node { key value dir created_index modified_index ttl } [..];
    gryadka::kv::v2::Page { directory nodes omits_hidden next } [..];
    gryadka::kv::v2::PageRequest { name after recursive hidden limit max_bytes } [..];
    gryadka::kv::v2::Ttl { remaining_ms } [..];
    gryadka::kv::v2::Watch { name recursive hidden stream since connection } [..];
    gryadka::kv::v2::Write { name operation value ttl_seconds refresh dir recursive request_id }
        [..];
    gryadka::store::Contents { last_frame segments keys live_bytes torn };
    gryadka::store::TornTail { path offset bytes sequence };
    gryadka::store::Usage { segments written_bytes live_bytes };
    mvcc::Account { user epoch };
    mvcc::Alarms { active };
    mvcc::AuthCommand { change };
    mvcc::AuthData { enabled revision users roles };
    mvcc::Changes { revision compacted events has_previous leases tags has_changed_access } [..];
    mvcc::CountDown { id stamp remaining_ms };
    mvcc::Export { revision leases } [..];
    mvcc::History { events next_revision } [..];
    mvcc::Import { leases kvs revision_floor replace };
    mvcc::KeyRange { key end } [..];
    mvcc::Lease { id ttl stamp remaining_ms };
    mvcc::Output { revision ttl imported } [..];
    mvcc::Principal { name epoch is_member };
    mvcc::Status { revision compacted reclaimed keys versions size_bytes leases puts deletes txns
        expired_leases } [..];
    mvcc::watch::Counts { streams watchers lagging events_sent } [..];
    mvcc::watch::Delivery { stream responses fetch } [..];
    mvcc::watch::Limits { watchers recent_bytes delivery_bytes fragment_bytes } [..];
    mvcc::watch::Response { head events } [..];
    resp::Committed { replies state };
    resp::Evaluation { replies write };
    resp::Failed { requests refusal };
    resp::Login { user password } [..];
    resp::State { value index ttl_ms };
    tree::Countdown { kind key index remaining_ms } [..];
    tree::Directory { index is_explicit } [..];
    tree::Lease { index remaining_ms node_bytes } [..];
}

enums! {
    durable_log::Bug: DeletesDropped, DeletesNotSynced, IntactSlotRewritten, ReferenceNotChecked;
    etcd_proto::AlarmType: None, Nospace, Corrupt;
    etcd_proto::Code: Ok, Canceled, Unknown, InvalidArgument, DeadlineExceeded, NotFound,
        AlreadyExists, PermissionDenied, ResourceExhausted, FailedPrecondition, Aborted, OutOfRange,
        Unimplemented, Internal, Unavailable, DataLoss, Unauthenticated;
    etcd_proto::Error: Other { 0 1 }, EmptyKey, KeyNotFound, ValueProvided, LeaseProvided,
        TooManyOps, DuplicateKey, InvalidSortOption, Compacted, FutureRevision, NoSpace,
        LeaseNotFound, LeaseExists, LeaseTtlTooLarge, PeerUrlExists, MemberBadUrls, MemberNotFound,
        MemberNotLearner, LearnerNotReady, BadLeaderTransferee, RequestTooLarge, TooManyRequests,
        UserEmpty, AuthFailed, PermissionDenied, AuthNotEnabled, InvalidAuthToken, NoLeader,
        NotLeader, LeaderChanged, Stopped, Timeout, Unhealthy, Corrupt, NotEnoughStartedMembers,
        TooManyLearners, RootUserMissing, RootRoleMissing, UserExists, UserNotFound, RoleExists,
        RoleNotFound, RoleEmpty, PermissionNotGiven, RoleNotGranted, PermissionNotGranted,
        InvalidAuthManagement, AuthOldRevision;
    etcd_proto::alarm_request::AlarmAction: Get, Activate, Deactivate;
    etcd_proto::compare::CompareResult: Equal, Greater, Less, NotEqual;
    etcd_proto::compare::CompareTarget: Version, Create, Mod, Value, Lease;
    etcd_proto::compare::TargetUnion: Version { 0 }, CreateRevision { 0 }, ModRevision { 0 },
        Value { 0 }, Lease { 0 };
    etcd_proto::event::EventType: Put, Delete;
    etcd_proto::permission::Type: Read, Write, Readwrite;
    etcd_proto::range_request::SortOrder: None, Ascend, Descend;
    etcd_proto::range_request::SortTarget: Key, Version, Create, Mod, Value;
    etcd_proto::request_op::Request: RequestRange { 0 }, RequestPut { 0 }, RequestDeleteRange { 0 },
        RequestTxn { 0 };
    etcd_proto::response_op::Response: ResponseRange { 0 }, ResponsePut { 0 },
        ResponseDeleteRange { 0 }, ResponseTxn { 0 };
    etcd_proto::watch_create_request::FilterType: Noput, Nodelete;
    etcd_proto::watch_request::RequestUnion: CreateRequest { 0 }, CancelRequest { 0 },
        ProgressRequest { 0 };
    gryadka::caspaxos::Bug: AdmitsAnyStore, IgnoresDrift, ExpiresByIndex, ExpiryResetsIndex,
        IgnoresFeedGaps;
    gryadka::caspaxos::Coverage: Leased, All;
    gryadka::caspaxos::Lifetime: Permanent, Ttl { 0 }, Refresh { 0 }, Keep;
    gryadka::caspaxos::MembershipRequest: AdmitStore { nonce fence counter is_founding };
    gryadka::caspaxos::Notice: Started { 0 1 }, Changed { 0 }, Dropped { 0 };
    gryadka::caspaxos::Observe: Feed { 0 1 }, Scan { 0 1 };
    gryadka::caspaxos::Observed: Hints { 0 1 }, Gap { 0 }, Scanned { 0 1 }, WasRead { 0 1 2 };
    gryadka::caspaxos::Reply: Observed { 0 };
    gryadka::caspaxos::Request: Observe { 0 };
    gryadka::client::ChangeKind: Set, Delete, Expire;
    gryadka::client::LockLost: NotAcquired, NotRenewed, Revoked, Rejected;
    gryadka::config::AutoCompaction: Off, Periodic { 0 }, Revision { 0 };
    gryadka::config::OldData: Unmigrated { 0 }, Interrupted { 0 }, Misplaced { old new },
        Etcd { 0 };
    gryadka::control::single::SingleStep: AddAccept, AddPrepare, RemoveAccept, RemovePrepare;
    gryadka::identity::Raise: FeatureLevel { 0 }, IndexFloor { 0 }, Restore { 0 };
    gryadka::identity::RestoreStep: Start { after backup }, Rename { run backup }, Finish { run };
    gryadka::kv::v2::Action: Set, Create, Update, CompareAndSwap, Delete, CompareAndDelete, Expire;
    gryadka::kv::v2::ErrorCode: KeyNotFound, CompareFailed, NotAFile, NotADirectory, NodeExists,
        RootReadOnly, DirectoryNotEmpty, InvalidField, EventIndexCleared;
    gryadka::kv::v2::Failure: Rejected { 0 }, Refused { 0 };
    gryadka::kv::v2::Operation: Set, Create, Update, CompareAndSwap { 0 }, CreateInOrder, Delete,
        CompareAndDelete { 0 };
    gryadka::kv::v2::Since: Now, Index { 0 }, Cursor { 0 };
    gryadka::node::StartError: OldData { 0 };
    gryadka::perseus::bench::Accumulation: Leases, Watchers, Versions, Deletes;
    gryadka::raft::Admission: Automatic, Voter, Learner;
    gryadka::raft::Bug: RestartEndsTtls, RefreshKeepsDeadline, ExpiryFreesIndices,
        SnapshotBypassesWatchers, V3 { 0 };
    gryadka::raft::Call: Raise { raise timeout_ms }, Execute { command timeout_ms };
    gryadka::raft::Job: Reclaim { 0 };
    gryadka::raft::Lag: Unconfirmed { 0 }, Behind { 0 };
    gryadka::raft::MachineCommand: Submit { 0 1 }, Write { 0 }, CountDown { 0 }, V3 { 0 },
        Load { 0 }, Restore { 0 1 }, Members { 0 }, Authenticated { 0 }, ImplicitWrite { 0 };
    gryadka::raft::MachineOutput: Submitted { 0 }, Written { 0 }, CountedDown, V3 { 0 },
        Loaded { 0 }, NotAdmitted { 0 };
    gryadka::raft::MemberChange: Update { id peer_url };
    gryadka::raft::MemberRequest: Add { id peer_url admission }, Promote { id };
    gryadka::raft::Reply: Executed { 0 };
    gryadka::raft::Request: Raise { 0 }, Execute { 0 };
    gryadka::raft::Response: Executed { 0 };
    gryadka::raft::RestoreBatch: Nodes { 0 }, V3 { 0 };
    gryadka::store::Durability: Later, Now;
    gryadka::store::Work: Sync, Upkeep;
    gryadka::tls::Purpose: Client, Server, Peer;
    mvcc::AuthChange: SetEnabled { 0 }, OfferTokenKey { 0 }, AddUser { 0 }, DeleteUser { 0 },
        SetPassword { 0 }, GrantRole { 0 }, RevokeRole { 0 }, AddRole { 0 }, DeleteRole { 0 },
        GrantPermission { 0 }, RevokePermission { 0 }, Stage { 0 };
    mvcc::Bug: SnapshotRewindsWatchers, SlowStreamLosesEvents, RestartLowersRevision,
        CompactionDropsDeletes, EarlyProgress, RenewalKeepsDeadline, OutagesCountAgainstLeases,
        ElectionsKeepLeases, HeaderOvertakesBacklog;
    mvcc::Command: Txn { 0 }, Put { 0 }, DeleteRange { 0 }, Compact { 0 }, Grant { 0 },
        Revoke { 0 }, Renew { 0 }, CountDown { 0 }, Import { 0 }, Skip { 0 }, Auth { 0 },
        Alarm { 0 };
    resp::Action: Reply { 0 }, Quit, Auth { 0 }, Info { 0 }, Sentinel { 0 }, Run { 0 };
    resp::Lifetime: Permanent, Millis { 0 }, Keep;
    resp::Protocol: Resp2, Resp3;
    resp::ProtocolError: Http, Binary, BadCount, BadLength, NotBulk { 0 }, UnbalancedQuotes,
        TooManyWords, TooLarge { 0 };
    resp::Reply: Status { 0 }, Error { 0 }, Integer { 0 }, Bulk { 0 }, Null, NullArray, Array { 0 },
        Map { 0 }, Text { 0 };
    resp::Sentinel: Masters, Master { 0 }, MasterAddress { 0 }, Sentinels { 0 }, Replicas { 0 };
    resp::Swap: Done { 0 }, Conflict { 0 };
    resp::Write: Set { 0 1 }, Renew { 0 }, Delete;
    tree::Kind: Key, Directory;
}
