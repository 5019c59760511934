//! How etcd's settings and users affect the v3 API, the probes and the metrics.

use client::v3::Client;
use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{
    AlarmRequest, AlarmType, Error, MemberListRequest, RangeRequest, RangeStreamResponse,
    StatusRequest, WatchCreateRequest,
};
use serde_json::json;

use super::error;
use crate::support::site::Site;
use crate::support::{Cluster, Protocol, get, own_address, request, wait_for_metric, wait_until};

#[tokio::test]
async fn advertised_urls_limits_probes_and_metrics_follow_etcds_settings() {
    let host = own_address();
    let [url, other, peer, probes] =
        [2379, 2378, 2380, 2381].map(|it| format!("http://{host}:{it}"));
    let flags = format!(
        "--name=one --listen-client-urls={url} --advertise-client-urls={other},{url} \
         --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --initial-cluster=one={peer} \
         --listen-metrics-urls={probes} --metrics=extensive --quota-backend-bytes=1000000 \
         --max-request-bytes=100 --watch-progress-notify-interval=1ns"
    );
    let site = Site::with_flags(host, &flags);
    let _member = site.start(1, "");
    wait_until("it is ready", || {
        request("GET", &format!("{probes}/readyz"), None).is_ok_and(|it| it.status == 200)
    });
    let client = Client::connect(&url).await.unwrap();
    let member = client.call(MemberListRequest::default()).await.unwrap().members.remove(0);
    assert_eq!((&*member.name, member.client_ur_ls), ("one", vec![other, url.clone()]));
    assert_eq!(error(client.put("k", vec![0; 100]).await), Error::RequestTooLarge);
    client.put("k", "v").await.unwrap();

    let create =
        WatchCreateRequest { key: "k".into(), progress_notify: true, ..Default::default() };
    let mut watch = client.watch(create).await.unwrap();
    // At the default interval, these would outlast the test's timeout.
    let notified = async {
        for _ in 0..14 {
            watch.next().await.unwrap();
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), notified).await.unwrap();

    let status = client.call_at("/etcdserverpb.Maintenance/Status", StatusRequest {}).await;
    let status: etcd_proto::ExtendedStatusResponse = status.unwrap();
    assert_eq!((status.db_size_quota, &*status.storage_version), (1_000_000, "3.5.0"));
    let size = status.db_size;
    for line in [
        "etcd_server_quota_backend_bytes 1000000",
        &format!("etcd_mvcc_db_total_size_in_bytes {size}"),
        r#"grpc_server_handling_seconds_count{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 2"#,
    ] {
        wait_for_metric(&probes, line);
    }

    let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Nospace.into());
    client.call(AlarmRequest { action, member_id: member.id, alarm }).await.unwrap();
    assert_eq!(get(&format!("{probes}/health")).json()["reason"], "ALARM NOSPACE");
    for path in ["health?exclude=NOSPACE", "readyz", "readyz/non_learner", "livez"] {
        assert_eq!(get(&format!("{probes}/{path}")).status, 200, "{path}");
    }
}

#[tokio::test]
async fn a_streamed_range_needs_permission_and_the_health_service_does_not() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let permission = json!({ "permType": "READ", "key": "YQ==", "range_end": "Yg==" });
    for (path, body) in [
        ("kv/put", json!({ "key": "YQ==" })),
        ("auth/user/add", json!({ "name": "root", "options": { "no_password": true } })),
        ("auth/user/grant", json!({ "user": "root", "role": "root" })),
        ("auth/role/add", json!({ "name": "reader" })),
        ("auth/role/grant", json!({ "name": "reader", "perm": permission })),
        ("auth/user/add", json!({ "name": "ann", "password": "secret" })),
        ("auth/user/grant", json!({ "user": "ann", "role": "reader" })),
        ("auth/enable", json!({})),
    ] {
        let (url, body) = (format!("{}/v3/{path}", cluster.url(0)), body.to_string());
        let response = request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap();
        assert_eq!(response.status, 200, "{path}: {}", response.text());
    }
    let anonymous = Client::connect(&cluster.url(0)).await.unwrap();
    let ann = anonymous.clone().authenticate("ann", "secret").await.unwrap();
    let count = async |client: &Client, end: &'static str| {
        let range = RangeRequest { key: "a".into(), range_end: end.into(), ..Default::default() };
        let mut parts = client.stream_at("/etcdserverpb.KV/RangeStream", range).await?;
        let part: RangeStreamResponse = parts.message().await?.unwrap();
        Ok(part.range_response.unwrap().count)
    };
    assert_eq!(count(&ann, "b").await.unwrap(), 1);
    assert_eq!(error(count(&ann, "c").await), Error::PermissionDenied);
    assert_eq!(error(count(&anonymous, "b").await), Error::UserEmpty);
    assert_eq!(anonymous.call_at::<(), i32>("/grpc.health.v1.Health/Check", ()).await.unwrap(), 1);
}
