//! How much history the compaction mode `fit` keeps.

use super::*;

const HISTORY_BYTES: &str = r#"gryadka_room_history_bytes{limit="memory"}"#;
const LIVE_BYTES: &str = r#"gryadka_room_live_bytes{limit="memory"}"#;

/// Members with about 2 MiB of history, and hardly any live data.
async fn with_history(nodes: usize) -> Cluster {
    crate::support::deadlines::lengthen();
    let cluster = start(Protocol::Raft, nodes, 64 << 10, Some(json!({ "mode": "fit" })));
    let client = connect(&cluster).await;
    let puts = || (0..128).map(|key| Request::RequestPut(put_of(key.to_string())));
    while metric(&cluster, HISTORY_BYTES) < f64::from(2 << 20) {
        let batches = futures::future::join_all((0..16).map(|_| transact(&client, puts()))).await;
        assert!(batches.iter().any(Result::is_ok), "{batches:?}");
    }
    cluster
}

/// Longer than it takes a member to gather the others' reports, and to compact.
async fn let_it_judge() {
    tokio::time::sleep(Duration::from_secs(3)).await;
}

#[tokio::test]
async fn only_what_exceeds_the_budget_goes_and_a_restart_discards_no_more() {
    let mut cluster = with_history(1).await;
    wait_until("status shows the history", || {
        status(&cluster).contains("undo reaches back to revision 1, or to 2")
    });
    assert_eq!(metric(&cluster, "gryadka_v3_fit_compactions_total"), 0.0);
    let budget_bytes = metric(&cluster, HISTORY_BYTES) * 0.75;
    let kib = ((metric(&cluster, LIVE_BYTES) + budget_bytes) / 0.88) as u64 >> 10;
    set_limit(&mut cluster, 0, kib);
    cluster.wait_for_log(0, "memory is short");
    let budget = |cluster: &Cluster| {
        let [target_bytes, hard_bytes] = ["target", "wall"].map(|it| {
            metric(cluster, &format!(r#"gryadka_room_{it}_bytes{{limit="memory"}}"#)) as u64
        });
        let live_bytes = metric(cluster, LIVE_BYTES) as u64;
        health::capacity::Limit { target_bytes, hard_bytes }.history_budget(live_bytes).unwrap()
            as f64
    };
    wait_until("the rest fits", || metric(&cluster, HISTORY_BYTES) <= budget(&cluster));
    let_it_judge().await;
    assert!(metric(&cluster, HISTORY_BYTES) > 0.7 * budget(&cluster));
    assert!(metric(&cluster, "gryadka_v3_history_age_seconds") > 0.0);

    let before = compacted(&cluster);
    cluster.kill(0);
    cluster.launch(0);
    cluster.wait_ready(0);
    set_limit(&mut cluster, 0, kib);
    let_it_judge().await;
    assert_eq!(compacted(&cluster), before);
}

#[tokio::test]
async fn another_program_on_one_host_costs_no_history() {
    let mut cluster = with_history(3).await;
    for free_kib in [2048, 0] {
        write_meminfo(&mut cluster, 0, 64 << 10, free_kib);
        wait_until("the member is short", || memory(&cluster, 0)["isLow"] == true);
        let_it_judge().await;
        assert_eq!(compacted(&cluster), 0);
    }
}

#[tokio::test]
async fn idle_connections_cost_no_history_and_the_warning_names_them() {
    let cluster = with_history(1).await;
    let mut clients = Vec::new();
    let has_warned = || cluster.log(0).contains("clients hold the most");
    loop {
        // The shortage can end before the warning, when the node returns freed memory to the system.
        wait_until("the warning", || has_warned() || memory(&cluster, 0)["growing"] != "clients");
        if has_warned() {
            break;
        }
        assert!(clients.len() < 4000, "{}", memory(&cluster, 0));
        for _ in 0..50 {
            let client = connect(&cluster).await;
            let watch = etcd_proto::WatchCreateRequest { key: "k".into(), ..Default::default() };
            clients.push((client.watch(watch).await.unwrap(), client));
        }
    }
    let_it_judge().await;
    assert_eq!(compacted(&cluster), 0);
}

#[tokio::test]
async fn a_member_warns_before_a_delete_could_push_out_its_own_history() {
    let mut cluster = start(Protocol::Raft, 1, 96 << 10, Some(json!({ "mode": "fit" })));
    let client = connect(&cluster).await;
    for number in 0..200 {
        client.call(put_of(format!("{number}/{}", "x".repeat(100_000)))).await.unwrap();
    }
    for (percent, is_low) in [(63, true), (45, false)] {
        wait_until(&format!("the warning is {is_low} at {percent}%"), || {
            let live_bytes = metric(&cluster, r#"gryadka_room_live_bytes{limit="memory"}"#) as u64;
            set_limit(&mut cluster, 0, (live_bytes >> 10) * 100 / percent);
            memory(&cluster, 0)["isLow"] == is_low
        });
    }
}
