//! The non-generic functions, methods and constants of release ac5bc9ee that f643916 lacks.

functions! {
    disk: behind(_) create_directory(_);
    durable_log: destroy(_);
    etcd_files: is_snapshot(_) verify_hash(_);
    files: lock(_) replace(_, _, _);
    gryadka::actors: v3_error(_);
    gryadka::config::raftkv: parse_name(_);
    gryadka::control::single: describe(_, _);
    gryadka::ctl: abort_restore(_) finish_upgrade(_) parse_index_bump(_) recover(_, _)
        restore_with_bump(_, _, _, _, _) show_upgrade(_);
    gryadka::store: encoded_level(_);
    mvcc: check_range(_) check_txn(_) is_read_only(_) is_serializable(_) over_budget();
    resp: escape_key(_) unescape_key(_);
    tree: is_blind(_, _);
}

methods! {
    disk::Owner: acceptor(_, _);
    durable_log::Log: commit_sharing(_, _, _, _) deletion_bytes(_) has_space_for_deletes(_, _)
        upgrade(_);
    durable_log::View: keys(_, _, _, _);
    etcd_files::DataDirectory: digest(_) open(_, _) raft_state(_);
    etcd_files::Database: alarm_count(_) auth(_) compacted(_) leases(_) open(_);
    etcd_files::Snapshot: new(_) revision(_) size_bytes(_) write(_, _);
    etcd_proto::AlarmMember: alarm(_) set_alarm(_, _);
    etcd_proto::AlarmRequest: action(_) alarm(_) set_action(_, _) set_alarm(_, _);
    etcd_proto::AlarmType: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::Compare: result(_) set_result(_, _) set_target(_, _) target(_);
    etcd_proto::Error: code(_);
    etcd_proto::Event: set_type(_, _) r#type(_);
    etcd_proto::Permission: perm_type(_) set_perm_type(_, _);
    etcd_proto::RangeRequest: set_sort_order(_, _) set_sort_target(_, _) sort_order(_)
        sort_target(_);
    etcd_proto::WatchCreateRequest: filters(_) push_filters(_, _);
    etcd_proto::alarm_request::AlarmAction: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::compare::CompareResult: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::compare::CompareTarget: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::compare::TargetUnion: encoded_len(_);
    etcd_proto::event::EventType: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::permission::Type: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::range_request::SortOrder: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::range_request::SortTarget: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::request_op::Request: encoded_len(_);
    etcd_proto::response_op::Response: encoded_len(_);
    etcd_proto::watch_create_request::FilterType: as_str_name(_) from_str_name(_) is_valid(_);
    etcd_proto::watch_request::RequestUnion: encoded_len(_);
    files::Replacement: begin(_, _) commit(_) staged_path(_);
    gryadka::actors::AcceptorAdmin: nodes(_, _);
    gryadka::actors::Service: v3(_);
    gryadka::actors::V3: catch_up(_) compact(_, _) delete_range(_, _) execute(_, _) hash_kv(_, _)
        header(_, _) lease_grant(_, _) lease_revoke(_, _) put(_, _) range(_, _) replica(_) status(_)
        txn(_, _);
    gryadka::caspaxos::Configuration: feature_level(_) index_floor(_) is_usable(_) restore_mark(_)
        step_to_raise(_, _);
    gryadka::caspaxos::FeedPosition: new(_, _);
    gryadka::caspaxos::Hint: new(_, _, _);
    gryadka::caspaxos::Lease: ttl(_);
    gryadka::caspaxos::Lineage: annotated(_, _) annotation(_) lease(_);
    gryadka::caspaxos::Listing: age(_) into_versions(_) on_scanned(_, _, _, _) with_leases(_);
    gryadka::caspaxos::PageBuilder: build_annotated(_);
    gryadka::caspaxos::Proposer: handle_in_run(_, _, _, _, _, _) handle_with(_, _, _, _, _)
        listed(_, _, _, _, _, _) next_event(_, _) observe(_, _) remaining(_, _, _, _)
        take_leases(_, _) take_notices(_) ttl_counts(_) unwatch(_, _) watch(_, _, _, _, _);
    gryadka::caspaxos::RegisterValue: feature_level(_);
    gryadka::caspaxos::Reply: was_read(_, _);
    gryadka::caspaxos::Version: apply(_, _, _, _, _) lease(_) new(_, _);
    gryadka::client::ClientError: is_cluster_mismatch(_);
    gryadka::client::ClusterPin: check(_, _, _);
    gryadka::client::Connection: create_directory(_, _, _) delete_directory(_, _) entry(_, _)
        leader(_, _) list(_, _) lock(_, _, _, _) next_page(_, _) refresh(_, _, _, _)
        set_deadline(_, _) set_directory_ttl(_, _, _) watch(_, _) watch_directory(_, _)
        with_pin(_, _) with_security(_, _);
    gryadka::client::Entry: from_listing(_) is_inside(_, _);
    gryadka::client::Lease: time_to_stop(_) time_valid(_);
    gryadka::client::Lock: acquire(_) lease(_) lost(_) release(_) renewed(_) try_acquire(_);
    gryadka::client::Operator: cluster_id(_, _) etcd_index(_, _) post_bytes(_, _, _, _)
        with_pin(_, _) with_security(_, _);
    gryadka::client::Pages: is_finished(_) of(_) omits_hidden(_) with_hidden(_, _) with_limit(_, _)
        with_values(_, _);
    gryadka::client::Tls: distrusted(_, _) generation(_) has_name(_, _) require(_, _, _)
        server_with_http2(_) set_names(_, _, _, _);
    gryadka::client::Watcher: entries(_) next(_);
    gryadka::client::v3::Client: authenticate(_, _, _) connect(_) connect_with(_, _) watch(_, _)
        with_metadata(_, _, _) with_timeout(_, _);
    gryadka::config::AutoCompaction: parse(_, _);
    gryadka::config::Cluster: demo(_, _, _) options(_, _);
    gryadka::config::Deployment: load_with_options(_) old_data(_);
    gryadka::config::MemoryBudget: bytes(_);
    gryadka::config::Threads: for_cores(_) from_variable(_) get(_);
    gryadka::config::User: may_use_all(_, _);
    gryadka::config::Users: token_holder(_, _);
    gryadka::control::single::SingleStep: apply(_, _, _, _);
    gryadka::ctl::EtcdSource: back_up(_, _) connect(_, _, _) import(_, _, _, _);
    gryadka::ctl::Keys: into_connection(_) with_ttl(_, _);
    gryadka::generation::Claim: continues(_, _);
    gryadka::generation::Generation: continues(_, _) next(_, _);
    gryadka::generation::Generations: claim(_) current(_) doubt(_) mark(_, _) open(_, _) serve(_, _)
        serves(_);
    gryadka::identity::FeatureLevel: is_supported(_) new(_) number(_) require(_, _) supported();
    gryadka::identity::Raise: check(_, _) index_floor(_) level(_) restore_mark(_);
    gryadka::identity::RestoreMark: admits(_, _) begin(_, _) end(_) rejection(_) replace(_, _)
        unfinished(_);
    gryadka::identity::RestoreStep: raise_at(_, _) supersede(_) target(_);
    gryadka::kv::v2::Action: is_removal(_);
    gryadka::kv::v2::Cursor: as_str(_) new(_);
    gryadka::kv::v2::Error: at(_, _, _) compare_failed(_, _, _) from_answer(_, _, _);
    gryadka::kv::v2::Event: from_outcome(_, _, _) new(_, _, _) removes_directory(_) size_bytes(_);
    gryadka::kv::v2::History: index(_) new(_) push(_, _, _) since(_, _);
    gryadka::kv::v2::Listing: new(_, _);
    gryadka::kv::v2::Node: directory(_, _, _) from_record(_, _) size_bytes(_) with_ttl(_, _);
    gryadka::kv::v2::Operation: action(_) command(_, _) compare(_);
    gryadka::kv::v2::PageBuilder: end_after(_, _) finish(_) is_full(_) new(_, _) position(_)
        push(_, _);
    gryadka::kv::v2::PageRequest: counts(_, _) prefix(_);
    gryadka::kv::v2::Ttl: from_millis(_) from_seconds(_) seconds(_);
    gryadka::kv::v2::Watch: covers(_, _) matches(_, _);
    gryadka::kv::v2::Write: command(_) is_plain(_) is_renewal(_) only_refreshes(_) size_bytes(_);
    gryadka::perseus::bench::Growth: add(_, _, _);
    gryadka::perseus::bench::RowResults: add(_, _, _, _, _) markdown(_);
    gryadka::perseus::bench::Scale: new(_, _, _);
    gryadka::perseus::driver::Api: require_client(_);
    gryadka::perseus::lab::Regions: measure(_, _, _, _) new(_) report(_, _);
    gryadka::raft::Bug: v3(_);
    gryadka::raft::Call: feature_level(_);
    gryadka::raft::Clock: now(_) with_rate(_);
    gryadka::raft::MachineCommand: is_renewal(_);
    gryadka::raft::Member: admission(_) founder_nonce(_) new(_, _);
    gryadka::raft::Members: is_learner(_, _) learner_count(_);
    gryadka::raft::Profile: client_urls(_);
    gryadka::raft::Replica: check_progress(_) election_timeout(_) execute_v3(_, _, _)
        full_members(_) has_caught_up(_) hears_leader(_) level_due(_) load(_, _, _)
        propose_v3(_, _, _) raise(_, _, _) request_change(_, _, _) restore(_, _, _, _)
        since_quorum(_) term(_) transfer_leadership(_, _, _) write_node(_, _, _);
    gryadka::raft::State: expired_count(_) export_nodes(_, _) export_with_v3(_, _) feature_level(_)
        get_node(_, _) list_nodes(_, _, _) page(_, _) pin_v3(_) restore_mark(_) row_count(_)
        ttl_count(_) v3(_) v3_status(_);
    gryadka::raft::Store: highest_index(_) open_with_clock(_, _, _, _) recover(_, _, _, _)
        recover_at(_, _, _, _, _, _);
    gryadka::raft::V3Reader: auth(_) compacted(_) delete_response(_, _, _) export(_) export_auth(_)
        hash_history(_, _) hash_kv(_, _) history(_, _, _, _, _) lease(_, _) lease_keys(_, _)
        leases(_) put_response(_, _, _) range(_, _) range_part(_, _) revision(_) set_budget(_, _)
        timeline(_) txn(_, _) txn_response(_, _, _);
    gryadka::store::Disk: deletion_bytes(_) feature_level(_) has_space_for_deletes(_, _)
        stamp(_, _, _);
    gryadka::store::DiskView: keys(_, _, _, _, _);
    gryadka::store::EmbeddedStore: highest_index(_) recover(_, _, _, _, _);
    gryadka::store::RedisError: needs_migration(_);
    gryadka::store::RedisStore: check_format(_);
    gryadka::store::SimulatedDirectory: cut_power(_, _) fail_after(_, _, _) files(_) has_failed(_)
        kill(_) new(_, _) set_capacity(_, _) size_bytes(_) written_bytes(_);
    gryadka::store::Writes: get(_, _, _);
    mvcc::Account: has_no_password(_) has_role(_, _);
    mvcc::Alarms: has(_, _);
    mvcc::Auth: account(_, _) is_empty(_) is_enabled(_) revision(_) rights(_, _) role(_, _)
        role_names(_) token_key(_) user_names(_);
    mvcc::AuthChange: encoded_len(_);
    mvcc::AuthData: is_empty(_) rows(_);
    mvcc::Command: encoded_len(_);
    mvcc::Compactor: by_revision(_) interval(_) periodic(_) tick(_, _, _);
    mvcc::KeyRange: all() contains(_, _) is_single(_) new(_, _);
    mvcc::Lessor: confirm_quorum(_, _, _) new(_, _) remaining(_, _, _) reset(_, _, _) restart(_, _)
        round(_, _, _) set(_, _, _, _) skipping_outages(_, _);
    mvcc::Machine: load(_, _) moment(_) reclaim(_, _) with_bug(_);
    mvcc::Moment: alarms(_) auth(_) status(_);
    mvcc::Output: succeeded(_);
    mvcc::Proposal: command(_) is_renewal(_) may_grow(_) needs_access_control(_) new(_)
        rewrites_value(_) signed(_, _) size_bytes(_) tagged(_, _);
    mvcc::RangeCursor: new(_) request(_);
    mvcc::Rights: account(_) check_read(_, _, _) check_root(_) check_txn(_, _, _)
        check_write(_, _, _) is_root(_);
    mvcc::watch::Fetch: run(_, _);
    mvcc::watch::Hub: close(_, _) counts(_) demand(_, _) fetched(_, _, _) has_watchers(_)
        needs_previous(_) new(_, _) next_delivery(_) notify_progress(_) open(_, _) publish(_, _)
        reject(_, _, _) request(_, _, _) sharing(_, _) skip_to(_, _, _);
    mvcc::watch::Page: size_bytes(_);
    mvcc::watch::Response: decode(_) encoded_len(_);
    resp::Batch: change(_, _, _) evaluate(_, _, _) has_script(_) new(_) requests(_) value_bytes(_);
    resp::Interpreter: new(_, _, _);
    resp::Parser: held_bytes(_) needed_bytes(_) parse(_, _, _);
    resp::ProtocolError: reply(_);
    resp::Reply: encode(_, _, _) is_error(_) size_bytes(_);
    resp::Request: authorize(_, _, _) is_read_only(_) key(_) name(_) size_bytes(_);
    resp::Session: authenticated(_, _) handle(_, _, _) held_bytes(_) new(_, _) protocol(_);
    tree::Timers: count(_) due(_, _) next_due(_) node_bytes(_, _, _) set(_, _, _, _, _);
}

trait_methods! {
    etcd_files::Source: read(_, _, _) size_bytes(_);
    gryadka::actors::Inspect: export_nodes(_, _) feature_level(_) level_due(_)
        serves_stale_reads(_);
    gryadka::caspaxos::Registers: has_space_for_deletes(_) has_space_for_refreshes(_) scan(_, _, _);
    gryadka::raft::Observer: changed(_, _) needs_previous(_) skipped_to(_, _);
    gryadka::store::AcceptorStore: why_full(_);
    mvcc::Observer: changed(_, _) needs_previous(_) reset(_, _, _, _);
    mvcc::Rows: get(_, _) get_many(_, _) keys(_, _, _, _);
    resp::Register: change(_, _) evaluate(_, _, _) is_overdue(_) read(_) swap(_, _, _);
    tree::Nodes: directory(_, _) first_below(_, _) index(_) record(_, _) ttl(_, _, _);
    tree::NodesMut: clear_below(_, _) directory_bytes(_) emit(_, _) lease(_, _, _)
        replaced_record(_, _) requests(_, _) retire_requests(_, _) set_directory(_, _, _)
        set_lease(_, _, _, _) set_record(_, _, _) set_requests(_, _, _);
}

constants! {
    gryadka::caspaxos::Configuration: MAX_INDEX_FLOOR;
    gryadka::caspaxos::FeedPosition: CAPACITY PAGE_HINTS;
    gryadka::config::Cluster: MAX_DEMO_NODES;
    gryadka::config::MemoryBudget: MIN;
    gryadka::config::Threads: VARIABLE;
    gryadka::generation::Claim: MAX_TRIED;
    gryadka::identity::FeatureLevel: BASE INDEX_FLOOR NEWEST;
    gryadka::identity::RestoreMark: AWAITED;
    gryadka::kv::v2::Cursor: MAX_BYTES;
    gryadka::kv::v2::History: MAX_BYTES MAX_EVENTS;
    gryadka::kv::v2::Write: MAX_RENEWAL_BYTES;
    gryadka::perseus::bench::Accumulation: ALL;
    gryadka::raft::Clock: MAX_RATE;
    mvcc::Lessor: ROUND_INTERVAL;
    resp::Budget: FULL QUICK;
    resp::Reply: OK;
}
