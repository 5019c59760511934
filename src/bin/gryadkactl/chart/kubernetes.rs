//! A Helm hook's calls to the Kubernetes API. The script `kubernetes.sh` sends the requests.
//!
//! The hooks are jobs that scale and upgrade the cluster's StatefulSet. A `Release` has the Helm
//! release's settings, and an `Ordinal` is a pod's number in the StatefulSet.

use cli::helm_rollout::{Kind, Ordinal, Pod};
use serde_json::{Value, json};
use tokio::process::Command;

use super::attempts::Result;
use super::release::Release;

/// The name of the server's container. It is found by name, as a webhook may add others before it.
const CONTAINER: &str = "gryadka";
/// The pod label that the clients' Service selects.
const SERVING_LABEL: &str = "gryadka-serving";
/// Annotations of the StatefulSet: the digests of the Helm values with and without `replicas`, and
/// the ID of the only hook that may act.
const VALUES: &str = "gryadka/values";
const OTHER_VALUES: &str = "gryadka/other-values";
const HOOK: &str = "gryadka/hook";
/// A pod annotation that is changed only to trigger a refresh of the pod's mounts.
const REFRESH: &str = "gryadka/refresh";
const FIELD_MANAGER: &str = "gryadka-hook";

pub struct Kubernetes<'a>(pub &'a Release);

pub struct StatefulSet(Value);

impl StatefulSet {
    pub fn replicas(&self) -> Ordinal {
        self.0["spec"]["replicas"].as_u64().unwrap_or_default() as Ordinal
    }

    pub fn has_values(&self, digest: &str) -> bool {
        self.0["metadata"]["annotations"][VALUES] == digest
    }

    pub fn has_other_values(&self, digest: &str) -> bool {
        self.0["metadata"]["annotations"][OTHER_VALUES] == digest
    }

    pub fn is_claimed_by(&self, hook: &str) -> bool {
        self.0["metadata"]["annotations"][HOOK] == hook
    }

    /// The revision hash that new pods get. `None` until the controller has seen the last template.
    pub fn revision(&self) -> Option<&str> {
        let is_current = self.0["status"]["observedGeneration"] == self.0["metadata"]["generation"];
        self.0["status"]["updateRevision"].as_str().filter(|_| is_current)
    }

    /// Whether a hook is the field manager of `replicas`, which would block Helm's next apply.
    pub fn owns_replicas(&self) -> bool {
        items(&self.0["metadata"]["managedFields"]).any(is_own_spec)
    }
}

fn is_own_spec(fields: &Value) -> bool {
    fields["manager"] == FIELD_MANAGER && fields["fieldsV1"]["f:spec"].is_object()
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    items(list).find(|it| it["name"] == name).unwrap_or(&Value::Null)
}

fn container(pod: &Value) -> &Value {
    named(&pod["status"]["containerStatuses"], CONTAINER)
}

/// Parses a pod's Kubernetes object, which is null if the pod does not exist.
pub fn parse_pod(pod: &Value, revision: Option<&str>) -> Pod {
    let (metadata, status) = (&pod["metadata"], container(pod));
    if !metadata.is_object() || !metadata["deletionTimestamp"].is_null() {
        return Pod::default();
    }
    let has_volume = |name| !named(&pod["spec"]["volumes"], name).is_null();
    // Only CASPaxos pods have a Redis port.
    let is_raft = named(&named(&pod["spec"]["containers"], CONTAINER)["ports"], "redis").is_null();
    Pod {
        exists: true,
        kind: Kind { is_raft, has_tls: has_volume("tls"), has_users: has_volume("passwords") },
        is_outdated: revision
            .is_some_and(|it| metadata["labels"]["controller-revision-hash"] != it),
        is_running: status["state"]["running"].is_object(),
        has_started: status["started"] == true,
        has_restarted: status["restartCount"].as_u64() > Some(0),
        is_ready: status["ready"] == true,
        is_serving: metadata["labels"][SERVING_LABEL] == "true",
        ..Pod::default()
    }
}

/// Whether an init container copies `gryadkactl` into the pod from the image of the Helm hooks.
pub fn copies_tools(pod: &Value) -> bool {
    !named(&pod["spec"]["initContainers"], "tools").is_null()
}

/// A string that changes whenever a pod's server restarts.
pub fn incarnation(pod: &Value) -> String {
    format!("{} {}", pod["metadata"]["uid"], container(pod)["restartCount"])
}

/// Describes a pod's phase and conditions, to explain why it may be unhealthy.
pub fn describe(pod: &Value) -> Option<String> {
    let (name, phase) = (pod["metadata"]["name"].as_str()?, pod["status"]["phase"].as_str()?);
    let states = [&container(pod)["state"]["waiting"]]
        .into_iter()
        .chain(items(&pod["status"]["conditions"]));
    let reason = |it: &Value| {
        Some(format!("; {} {}", it["reason"].as_str()?, it["message"].as_str().unwrap_or_default()))
    };
    Some(format!("{name} is {phase}{}", String::from_iter(states.filter_map(reason))))
}

/// The bytes of a quantity such as `10Gi`, in the API server's canonical form.
pub fn bytes(quantity: &Value) -> u64 {
    let text = quantity.as_str().unwrap_or_default();
    let (number, unit) =
        text.split_at(text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len()));
    let power = ["k", "m", "g", "t", "p"].iter().position(|it| unit.to_lowercase().starts_with(it));
    let factor = match (unit, power) {
        ("m", _) => return number.parse::<u64>().unwrap_or_default() / 1000,
        (_, Some(power)) => {
            (if unit.ends_with('i') { 1024_u64 } else { 1000 }).pow(power as u32 + 1)
        }
        (_, None) => 1,
    };
    number.parse::<u64>().unwrap_or_default().saturating_mul(factor)
}

impl Kubernetes<'_> {
    /// Calls the Kubernetes API. The response is null if the object does not exist.
    async fn call(&self, method: &str, path: &str, body: Option<Value>) -> Result<Value> {
        let mut script = Command::new("bash");
        script
            .arg(self.0.files.join("kubernetes.sh"))
            .args([method, path])
            .args(body.map(|it| it.to_string()));
        let output = script.output().await.map_err(|error| error.to_string())?;
        let response: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        match response["message"].as_str() {
            _ if output.status.success() => Ok(response),
            _ if response["reason"] == "NotFound" => Ok(Value::Null),
            Some(message) => Err(message.into()),
            None => Err(String::from_utf8_lossy(&output.stderr).trim().into()),
        }
    }

    async fn patch(&self, path: &str, patch: Value) -> Result {
        self.call("PATCH", &format!("{path}?fieldManager={FIELD_MANAGER}"), Some(patch))
            .await
            .map(drop)
    }

    fn set_path(&self) -> String {
        format!("apis/apps/v1/namespaces/{}/statefulsets/{}", self.0.namespace, self.0.name)
    }

    fn pod_path(&self, n: Ordinal) -> String {
        format!("api/v1/namespaces/{}/pods/{}", self.0.namespace, self.0.pod(n))
    }

    fn claim_path(&self, n: Ordinal) -> String {
        format!(
            "api/v1/namespaces/{}/persistentvolumeclaims/data-{}",
            self.0.namespace,
            self.0.pod(n)
        )
    }

    pub async fn stateful_set(&self) -> Result<Option<StatefulSet>> {
        let set = self.call("GET", &self.set_path(), None).await?;
        Ok(set.is_object().then_some(StatefulSet(set)))
    }

    /// Annotates the StatefulSet with this hook's ID, so any other hook stops before its next step.
    pub async fn claim(&self, hook: &str) -> Result {
        self.patch(&self.set_path(), json!({ "metadata": { "annotations": { HOOK: hook } } })).await
    }

    pub async fn scale(&self, replicas: Ordinal) -> Result {
        self.patch(&self.set_path(), json!({ "spec": { "replicas": replicas } })).await
    }

    /// Removes the hook as the field manager of `replicas`; see `StatefulSet::owns_replicas`.
    pub async fn disown_replicas(&self, StatefulSet(set): &StatefulSet) -> Result {
        let others = items(&set["metadata"]["managedFields"]).filter(|it| !is_own_spec(it));
        let version = &set["metadata"]["resourceVersion"];
        let metadata =
            json!({ "managedFields": Vec::from_iter(others), "resourceVersion": version });
        self.patch(&self.set_path(), json!({ "metadata": metadata })).await
    }

    pub async fn pod(&self, n: Ordinal) -> Result<Value> {
        self.call("GET", &self.pod_path(n), None).await
    }

    pub async fn set_serving(&self, n: Ordinal, serves: bool) -> Result {
        let labels = json!({ SERVING_LABEL: serves.to_string() });
        self.patch(&self.pod_path(n), json!({ "metadata": { "labels": labels } })).await
    }

    /// Changes an annotation, which makes the kubelet update the pod's ConfigMap and Secret mounts.
    pub async fn refresh_mounts(&self, n: Ordinal) -> Result {
        let annotations = json!({ REFRESH: format!("{:016x}", rand::random::<u64>()) });
        self.patch(&self.pod_path(n), json!({ "metadata": { "annotations": annotations } })).await
    }

    /// Deletes or evicts a pod. A precondition on its UID spares a newer pod with the same name.
    pub async fn delete_pod(&self, n: Ordinal, pod: &Value, evicts: bool) -> Result {
        let options = json!({ "preconditions": { "uid": pod["metadata"]["uid"] } });
        let eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": self.0.pod(n) },
            "deleteOptions": options,
        });
        let deleted = match evicts {
            true => {
                self.call("POST", &format!("{}/eviction", self.pod_path(n)), Some(eviction)).await
            }
            false => self.call("DELETE", &self.pod_path(n), Some(options)).await,
        };
        deleted.map(drop)
    }

    /// Returns the size that the pod's PersistentVolumeClaim requests. `claim_size` sets it.
    pub async fn claimed_size(&self, n: Ordinal) -> Result<Value> {
        let claim = self.call("GET", &self.claim_path(n), None).await?;
        Ok(claim["spec"]["resources"]["requests"]["storage"].clone())
    }

    pub async fn claim_size(&self, n: Ordinal, size: Value) -> Result {
        let patch = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
        self.patch(&self.claim_path(n), patch).await
    }
}
