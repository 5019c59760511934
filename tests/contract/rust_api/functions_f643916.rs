//! The non-generic functions and methods of release f643916, and its associated constants.

functions! {
    durable_log: verify(_);
    gryadka::actors: shard_of(_, _) start_replica_storage(_, _);
    gryadka::caspaxos::acceptor: step(_, _);
    gryadka::client: http_client(_) peer_url(_) secure(_);
    gryadka::config: check_together(_) parse_acceptor_id(_) write_deployment(_, _, _)
        wrong_beginning(_);
    gryadka::config::raftkv: deployment(_) parse_host(_) parse_id(_) parse_port(_);
    gryadka::ctl: back_up(_, _) back_up_listed(_, _) found_anew(_) how_to_go_on(_) output_failure()
        restore(_, _, _, _) say(_) show_status(_, _, _, _) show_store(_, _) show_top(_, _, _)
        verify_backup(_) write_members(_);
    gryadka::ctl::plan: listed(_) majority(_) next(_, _);
    gryadka::ctl::single: describe(_, _);
    gryadka::http: add_routes(_, _) peer_routes(_) refuse(_, _);
    gryadka::kv: apply(_, _, _) apply_once(_, _, _, _);
    gryadka::linearizability: check(_) check_numbered(_, _);
    gryadka::node: secure_connections(_) tls_files(_) try_addresses(_);
    gryadka::perseus::bench: measure(_) measure_growth(_) soak(_);
    gryadka::perseus::cluster: written_to_disk_of(_);
    gryadka::perseus::driver: leader(_, _);
    gryadka::perseus::jepsen: read(_) write(_);
    gryadka::perseus::lab: tell(_, _);
    gryadka::perseus::load::increments: increment(_, _) key_of(_) run(_, _, _, _);
    gryadka::perseus: perform(_, _, _, _);
    gryadka::perseus::suite: judge(_, _) plot(_, _, _);
    gryadka::process: parse_duration(_) secure_connections() start_log(_) told_to_stop(_);
    gryadka::raft::message: entry_bytes(_);
    gryadka::rpc: decode_batch(_) encode_replies(_, _);
    gryadka::store: check_space(_, _) claim(_, _, _) prepare_snapshots(_) read_configuration(_)
        remove_snapshot(_, _) sync_directory(_) write_configuration(_, _);
}

methods! {
    durable_log::Change: size_bytes(_);
    durable_log::Log: with_worker(_) commit(_, _, _) is_full(_) shares_disk_with(_, _)
        cleaning_bytes(_) has_space_for(_, _) get(_, _, _) contains(_, _, _) keys(_, _)
        key_count(_, _) live_bytes(_) usage(_) view(_) tidy(_) mark(_);
    durable_log::RealDirectory: new(_, _);
    durable_log::SimulatedDirectory: new(_, _) cut_power(_, _) kill(_) fail_after(_, _, _)
        has_failed(_) set_capacity(_, _) size_bytes(_) written_bytes(_) files(_);
    durable_log::View: contains(_, _, _) get(_, _, _) scan(_, _, _, _) last(_, _);
    gryadka::actors::Acceptor: start_over(_, _);
    gryadka::actors::AcceptorAdmin: new(_, _, _, _, _) proposer(_) configuration(_)
        known_addresses(_) reconfigure(_, _) collect(_, _, _) statuses(_) status(_, _, _)
        page(_, _, _, _, _) copies(_, _) wipe(_, _, _) rescan_all(_, _) rescan(_, _, _)
        records(_, _) describe(_);
    gryadka::actors::Collector: new(_, _, _) run(_);
    gryadka::actors::CollectorView: status(_);
    gryadka::actors::ConfigurationKeeper: start(_) keep(_, _);
    gryadka::actors::Location: is_same_server(_, _);
    gryadka::actors::Proposer: start_on(_, _, _, _, _, _);
    gryadka::actors::ProposerView: new(_, _) cluster(_) configuration(_) addresses(_);
    gryadka::actors::Service: new(_, _) through(_, _) with_replica(_, _, _) get(_, _, _)
        has_any(_, _, _) can_change_members(_) members(_) is_shown(_) change_members(_, _) state(_)
        hash(_) describe(_) close(_) drained(_, _);
    gryadka::backup::Writer: begin(_, _, _) part(_, _) end(_, _);
    gryadka::caspaxos::Age: next_in(_, _) before(_);
    gryadka::caspaxos::Ballot: is_zero(_) same_author(_, _) to_sortable(_) from_sortable(_);
    gryadka::caspaxos::Caller: call(_, _);
    gryadka::caspaxos::CollectedKeys: are_next_after(_, _) may_hold(_, _);
    gryadka::caspaxos::Configuration: uniform(_, _, _, _) validate(_) after(_, _) is_settled(_)
        digest(_) acceptors(_);
    gryadka::caspaxos::Epoch: next(_);
    gryadka::caspaxos::Fence: raise(_, _);
    gryadka::caspaxos::Lineage: version(_) extended(_, _) last(_) fate_of(_, _);
    gryadka::caspaxos::ListEntry: size_bytes(_);
    gryadka::caspaxos::ListRequest: page_bytes(_) lower_bound(_) bounds(_);
    gryadka::caspaxos::Listing: new(_, _, _, _) begun_anew(_, _, _) again(_, _, _) acceptors(_)
        request(_, _) on_page(_, _, _) is_complete(_) into_records(_);
    gryadka::caspaxos::Membership: new(_) open(_, _) claim(_) status(_, _, _) check(_, _)
        serve(_, _, _, _) note_counter(_, _) confirm(_, _);
    gryadka::caspaxos::MemoryAcceptor: of_founder(_, _, _);
    gryadka::caspaxos::MemoryRegisters: get(_, _);
    gryadka::caspaxos::PageBuilder: new(_) is_full(_) push(_, _, _) build(_);
    gryadka::caspaxos::Proposer: new(_, _, _, _, _) confirm_cluster(_) caller(_) call(_, _, _)
        cluster(_) configuration(_) age(_) last_ballot(_) load(_) is_under_way(_, _)
        handle(_, _, _, _);
    gryadka::caspaxos::ProposerId: as_str(_);
    gryadka::caspaxos::Quorum: is_met_by(_, _) meets(_, _) is_out_of_reach_without(_, _);
    gryadka::caspaxos::RegisterRequest: promise(_) is_consistent(_);
    gryadka::caspaxos::RegisterValue: size_bytes(_);
    gryadka::caspaxos::Reply: size_bytes(_);
    gryadka::caspaxos::Request: key(_) promise(_) needs_space(_) is_wipe(_) size_bytes(_);
    gryadka::caspaxos::StoreClaim: size_bytes(_) store_version(_) continues(_, _);
    gryadka::caspaxos::TombstoneFloor: max(_, _) value(_) record(_);
    gryadka::caspaxos::acceptor::Acceptor<gryadka::caspaxos::MemoryRegisters>: new(_, _)
        membership(_) registers(_) registers_mut(_) found_anew(_, _, _, _) is_planted(_, _)
        serve(_, _);
    gryadka::caspaxos::acceptor::Register: seen(_) is_new(_) is_dead(_);
    gryadka::chaos::Chaos: allowed(_, _) check(_, _) install(_, _) matrix(_) cut(_, _) is_cut(_)
        is_in_force(_) call_delivery(_, _) reply_delivery(_, _) note_received(_, _, _)
        note_client(_, _);
    gryadka::chaos::ConnectionMatrix: healthy(_, _) nodes(_) is_healthy(_) place_of(_, _)
        place_of_peer(_, _) delivery(_, _, _, _) isolate(_, _) partition(_, _) heal(_);
    gryadka::chaos::Probability: get(_);
    gryadka::chaos::Square<gryadka::chaos::Delay>: filled(_, _) rows(_) get(_, _, _) set(_, _, _, _)
        read(_, _);
    gryadka::client::ClientError: is_unknown(_) may_pass(_) is_network(_);
    gryadka::client::Connection: new(_, _) with_other(_, _) with_retries(_, _) with_deadline(_, _)
        with_stale_reads(_) get(_, _) get_value(_, _) delete(_, _) compare_and_delete(_, _, _);
    gryadka::client::Endpoint: new(_, _) name(_) url(_);
    gryadka::client::Operator: new(_) on_behalf_of(_, _) url(_) get(_, _, _) post(_, _, _, _)
        put(_, _, _, _) post_text(_, _, _, _) delete(_, _, _);
    gryadka::client::Security: from_environment();
    gryadka::config::Cluster: load(_) name(_) deployments(_) in_order(_) redis_acceptors(_)
        acceptors(_) proposers(_) endpoints(_);
    gryadka::config::Deployment: open_listeners(_) slow(_) serving(_) client_url(_) machines(_)
        admin_url(_) peer_url(_) configuration(_) load(_);
    gryadka::config::Described: load(_);
    gryadka::config::HttpUrl: host(_);
    gryadka::config::ProposerActor: configuration(_);
    gryadka::config::RaftActor: peer_url(_);
    gryadka::config::RedisAddress: checked(_, _);
    gryadka::config::Token: of(_);
    gryadka::config::User: may_use(_, _);
    gryadka::config::Users: load(_) save(_, _) check(_) by_token(_, _) by_name(_, _, _);
    gryadka::ctl::AcceptorControl: dump(_, _) new(_, _) operate(_, _, _) step(_, _, _, _, _)
        wipe(_, _) list(_, _, _) rescan(_, _);
    gryadka::ctl::ChaosControl: load(_) of(_, _) size(_) place(_, _) newest(_) upload(_, _)
        upload_delay(_, _) edit(_, _, _, _, _) partition(_, _) isolate(_, _) heal(_) get(_, _, _)
        kill(_, _, _) revive(_, _);
    gryadka::ctl::ControlError: exit_status(_);
    gryadka::ctl::Import: perform(_, _, _);
    gryadka::ctl::KeyError: exit_status(_);
    gryadka::ctl::Keys: new(_, _, _) perform(_, _);
    gryadka::ctl::Layout: load(_) acceptor(_, _) describe(_, _) acceptors(_) proposer(_, _);
    gryadka::ctl::plan::Lists: has(_, _);
    gryadka::ctl::single::SingleStep: apply(_, _, _, _);
    gryadka::demo::DemoError: exit_status(_);
    gryadka::http::Access: check(_, _);
    gryadka::http::Activity: begin(_, _) leaves_body(_) end(_, _);
    gryadka::http::ApiError: outcome(_) response(_);
    gryadka::http::Connections: new(_, _) cap(_) note(_, _, _) check(_);
    gryadka::http::Guard: new(_) check(_, _);
    gryadka::http::Metrics: new(_, _) age(_) gather(_) connections(_) begin(_, _);
    gryadka::http::Portions: new(_) tcp(_) certificates(_) activity(_);
    gryadka::http::Route: find(_, _) role(_, _);
    gryadka::identity::ClusterId: new(_) number(_);
    gryadka::identity::Founding: new(_) add(_, _) id(_);
    gryadka::identity::OwnCluster: new(_) get(_) set(_, _);
    gryadka::identity::generation::Claim: continues(_, _);
    gryadka::identity::generation::Generation: next(_, _) continues(_, _);
    gryadka::identity::generation::Generations: current(_) serves(_) claim(_) open(_, _) serve(_, _)
        doubt(_) mark(_, _);
    gryadka::kv::Answer: unless_refused(_);
    gryadka::kv::Command: is_read(_) value_bytes(_);
    gryadka::kv::Compare: matches(_, _, _);
    gryadka::kv::Key: configuration() is_reserved(_) as_str(_);
    gryadka::kv::Listed: entry_bytes(_, _);
    gryadka::kv::Record: is_live(_) text(_);
    gryadka::kv::RequestId: numbered(_, _) as_str(_) client_and_number(_) client(_);
    gryadka::kv::RequestTable: is_empty(_) size_bytes(_) recall(_, _, _) remember(_, _, _);
    gryadka::kv::Submission: new(_, _) is_read(_) id_to_remember(_) size_bytes(_);
    gryadka::kv::VersionedJson: stored_version(_) next(_);
    gryadka::linearizability::CheckError: place(_);
    gryadka::linearizability::History: call(_, _, _, _, _) end(_, _, _) operations(_) by_key(_);
    gryadka::linearizability::Observation: agrees_with(_, _);
    gryadka::linearizability::Seen: agrees_with(_, _) has_index(_);
    gryadka::perseus::bench::Figure: per_second(_);
    gryadka::perseus::bench::Growth: markdown(_) check(_) svg(_);
    gryadka::perseus::bench::Load: run(_, _, _);
    gryadka::perseus::bench::Place: with_before(_, _);
    gryadka::perseus::bench::RunningCluster: start(_, _, _, _) pause(_) resume(_) restart(_)
        leader(_) memory_bytes(_) written_bytes(_) disk_bytes(_);
    gryadka::perseus::bench::Soak: markdown(_);
    gryadka::perseus::bench::Subject: before(_) now(_);
    gryadka::perseus::bench::Table: markdown(_);
    gryadka::perseus::cluster::Cluster: start(_) stop(_) urls(_) leader(_);
    gryadka::perseus::cluster::Node: start(_) kill(_) keeper(_) processes(_) is_ready(_) check(_);
    gryadka::perseus::cluster::Process: new(_, _) start(_) id(_) ended(_) is_running(_) signal(_, _)
        close_stdin(_) kill(_) log(_) log_path(_) log_tail(_) memory_bytes(_) processor_time(_);
    gryadka::perseus::cluster::Protocol: index_order(_);
    gryadka::perseus::driver::Client: new(_, _, _) with_stale_reads(_) perform(_, _, _);
    gryadka::perseus::lab::Experiment: len(_) is_empty(_) duration(_) perform(_, _, _);
    gryadka::perseus::lab::Fault: hits_all(_) begin(_, _, _) last(_, _, _, _) end(_, _, _);
    gryadka::perseus::lab::Host: make(_) heal(_) filter(_, _);
    gryadka::perseus::lab::Playground: open(_, _) nodes(_) serve(_, _);
    gryadka::perseus::lab::Product: shipped() read(_) version(_) prepare(_, _, _);
    gryadka::perseus::lab::Results: html(_) pictures(_) new(_, _) read(_) continued(_, _, _)
        write(_, _) is_good(_) runs_of(_, _, _) markdown(_) beside(_, _);
    gryadka::perseus::lab::Run: others_silence_ms(_) victims_return_ms(_);
    gryadka::perseus::lab::Target: all() api(_) version(_) prepare(_, _, _);
    gryadka::perseus::lab::Verdict: of(_) is_wrong(_);
    gryadka::perseus::lab::Window: length(_);
    gryadka::perseus::load::Counts: errors(_);
    gryadka::perseus::load::Failure: label(_) is_network(_) is_unknown(_) is_timeout(_);
    gryadka::perseus::load::LoadGenerator: start_on(_, _);
    gryadka::perseus::load::LoadHandle: stop(_) report(_);
    gryadka::perseus::load::LoadPlan: new(_, _) row_names(_);
    gryadka::perseus::load::LoadReport: picture(_) iterations(_) summary(_, _);
    gryadka::perseus::load::Tally: record(_, _, _, _) take_second(_) report(_, _);
    gryadka::perseus::load::counters::CounterClient: new(_, _, _) run(_, _, _) iterate(_);
    gryadka::perseus::suite::Counts: of(_) succeeded(_) named(_, _);
    gryadka::perseus::suite::Layout: load(_) load_dynamic(_);
    gryadka::perseus::suite::Recorder: last_error(_) histories(_) samples(_) marks(_);
    gryadka::perseus::suite::Round: json(_);
    gryadka::perseus::suite::Suite: new(_, _) run(_, _) restore(_) recorder(_) report(_);
    gryadka::perseus::suite::SuitePlan: rounds(_) total_requests(_);
    gryadka::perseus::suite::SuiteReport: lines(_) json(_) failure(_);
    gryadka::perseus::suite::Workload: requests(_, _) needs_keys(_);
    gryadka::raft::Applied: position(_) index(_);
    gryadka::raft::Call: size_bytes(_) is_preliminary(_);
    gryadka::raft::Jobs: queue() send(_, _);
    gryadka::raft::LogStore: new(_, _);
    gryadka::raft::Member: is_at(_, _);
    gryadka::raft::Members: change(_, _, _) publish(_, _) refusal_of(_, _) url(_, _);
    gryadka::raft::OwnPeers: new(_, _) is_confirmed(_) set_confirmed(_, _) cluster(_) end(_, _)
        has_ended(_) ended(_) call(_, _, _, _, _, _) call_in(_, _, _, _, _, _);
    gryadka::raft::Replica: is_published(_) submit(_, _, _, _) change(_, _, _) catch_up(_, _)
        hand_over(_, _) state(_) leader(_) metrics(_) contacts(_) leader_changes(_) generations(_)
        ended(_) takes_part(_) start(_, _, _, _, _, _) serve(_, _, _);
    gryadka::raft::ReplicaGenerations: note_all(_, _) is_new(_, _, _) of(_, _) is_plausible(_, _, _)
        next_mark(_);
    gryadka::raft::Reply: size_bytes(_);
    gryadka::raft::SnapshotBuilder: file(_, _);
    gryadka::raft::Snapshots: open(_, _, _) newest(_) note(_, _) directory(_) check_space(_, _)
        remove_unused(_) discard(_, _) receive(_, _) read_at(_, _, _);
    gryadka::raft::State: new(_, _) disk_error(_) disk_bytes(_) is_disk_full(_) has_space_for(_, _)
        shares_disk_with(_, _) cleaning_bytes(_) summary(_) members(_) applied(_, _) get(_, _)
        list(_, _, _) export(_, _) view(_) hash(_);
    gryadka::raft::StateMachine: new(_, _, _);
    gryadka::raft::Store: open(_, _, _) state(_) cluster(_) log(_) found_anew(_, _, _) run(_, _);
    gryadka::rpc::AcceptorDestination: link(_, _);
    gryadka::rpc::BatchCalls: count(_);
    gryadka::rpc::Link<gryadka::rpc::AcceptorDestination>: new(_, _, _) load(_) send(_, _, _, _);
    gryadka::rpc::PeerClient: new(_) url(_) exchange(_, _);
    gryadka::rpc::RepeatedWarning: note(_, _, _) say(_, _) end(_, _);
    gryadka::rpc::ReplicaLinks: new(_, _, _, _);
    gryadka::rpc::ServeAcceptor: ask(_, _, _);
    gryadka::store::Disk: open(_) simulated(_, _) tidy(_) view(_) get(_, _, _) commit(_, _, _)
        remove_before(_, _, _) is_full(_) shares_disk_with(_, _) cleaning_bytes(_)
        has_space_for(_, _) key_count(_, _) usage(_) size_bytes(_) create_state(_, _)
        drop_state(_, _) states(_);
    gryadka::store::DiskView: get(_, _, _) scan(_, _, _, _, _) last(_, _);
    gryadka::store::EmbeddedStore: open(_, _) new(_, _, _, _) membership(_) found_anew(_, _, _, _);
    gryadka::store::OriginalAcceptor: open(_) keys(_) read(_, _);
    gryadka::store::OriginalBallot: is_zero(_) is_like(_, _);
    gryadka::store::Pairs: new(_, _, _, _);
    gryadka::store::RedisStore: new(_, _, _, _) check(_);
    gryadka::store::SnapshotFile: open(_) read_at(_, _, _);
    gryadka::store::SnapshotReader: open(_) new(_) header(_) next_block(_) verify(_);
    gryadka::store::SnapshotReceiver: take(_, _, _, _, _) give_up_after(_, _);
    gryadka::store::SnapshotWriter: create(_, _, _) push(_, _, _) finish(_);
    gryadka::store::StoppedStore: open(_) verify(_) remove(_);
    gryadka::store::Writes: is_empty(_) size_bytes(_);
    gryadka::tls::Authority: open(_) issue(_, _, _, _);
    gryadka::tls::Caller: has_name(_, _) is_node(_, _) is_any_node(_);
    gryadka::tls::Tls: load(_) reload(_) client(_) server(_, _) caller(_, _) expires(_);
}

trait_methods! {
    durable_log::Directory: names(_) create(_, _) open(_, _) remove(_, _) rename(_, _, _) sync(_)
        free_bytes(_) path(_, _) bug(_);
    durable_log::File: size_bytes(_) read_at(_, _, _) prefetch(_, _, _) write_at(_, _, _)
        clear(_, _, _) sync(_);
    gryadka::actors::LocalView: get(_, _) list(_, _, _) export(_, _) members(_) show_this_node(_)
        describe(_) hash(_);
    gryadka::caspaxos::Registers: set_membership(_, _) list(_, _) count(_) clear(_) is_full(_);
    gryadka::kv::Weighed: size_bytes(_);
    gryadka::raft::Peers: call(_, _, _, _, _, _);
    gryadka::store::AcceptorStore: serve(_, _);
}

constants! {
    gryadka::actors::Service: MAX_COMMANDS MAX_LISTINGS TIMEOUT;
    gryadka::caspaxos::Ballot: ZERO;
    gryadka::caspaxos::CollectedKeys: MAX_KEYS;
    gryadka::caspaxos::Epoch: FOUNDING;
    gryadka::caspaxos::Lineage: MAX_CHANGES;
    gryadka::caspaxos::ListEntry: OVERHEAD_BYTES;
    gryadka::caspaxos::ListRequest: MAX_BYTES;
    gryadka::caspaxos::ProposerId: MAX_BYTES;
    gryadka::caspaxos::StoreVersion: MAX_BYTES;
    gryadka::chaos::Delay: MAX_MS NONE;
    gryadka::chaos::Probability: NEVER ALWAYS;
    gryadka::http::Connections: MOST;
    gryadka::identity::generation::Claim: MAX_TRIED;
    gryadka::kv::Key: MAX_BYTES;
    gryadka::kv::RequestId: MAX_BYTES;
    gryadka::kv::RequestTable: MAX_REQUESTS MAX_VALUE_BYTES;
    gryadka::kv::VersionedJson: ABSENT;
    gryadka::perseus::bench::Dimension: ALL;
    gryadka::perseus::lab::Fault: ALL;
    gryadka::rpc::ReplicaLinks: CONTROL_TIMEOUT;
    gryadka::store::SnapshotReceiver: MAX_TOTAL_BYTES;
    gryadka::store::Writes: MAX_KEY_BYTES;
}
