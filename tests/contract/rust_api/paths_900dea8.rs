//! The paths of release 900dea8 that f643916 lacked and that have a successor.
#![expect(deprecated, reason = "these are the deprecated names")]

paths! {
    gryadka::actors: AcceptorLink AcceptorParty Acceptors Chaos ChaosError ClientConnection
        Destination Inspect Link LoadGenerator LoadHandle LocalReads MemberList MessageCounts
        Overtaken Post ReplicaLinks ReplicaPeers Serve ServeReplica;
    gryadka::bench: BenchError Dimension Figure Growth GrowthOptions Load Options Running Shape Soak
        SoakOptions Subject Table Work measure measure_growth soak;
    gryadka::caspaxos: Batch Floor Place Standing Value;
    gryadka::caspaxos::acceptor: accept prepare read remove;
    gryadka::client: Node;
    gryadka::control: At ChaosControl Control ControlError Format KeyCommand KeyError Keys Layout
        Pace ProposerAt Shape UnknownFormat show_status;
    gryadka::control::plan: Lists MAX_ACCEPTORS Next Operation Refusal Step listed majority next;
    gryadka::control::single: SingleStep describe;
    gryadka::http: SEND_PATIENCE admin_routes client_routes;
    gryadka::kv: Memory Once;
    gryadka::perseus: CheckError End History IndexOrder Observation Operation OperationId Seen
        Violation check check_numbered parse_duration;
    gryadka::perseus::load: Format;
    gryadka::perseus::suite: Judgement Ledger;
    gryadka::raft: Unanswered;
    gryadka::store: FjallDisk FjallView Identity MemoryDisk MemoryStore MemoryView View
        open_database;
    gryadka::transport: BATCH_BYTES BATCH_PATH BadMatrix Batch BatchCalls BatchReplies
        ConnectionMatrix Delay MAX_BATCH_CALLS MAX_MATRIX_NODES MAX_REPLY_BYTES MAX_REQUEST_BYTES
        MatrixNode Probability Square Verdict WIRE_VERSION WireError call_bytes decode encode
        encode_replies;
}
