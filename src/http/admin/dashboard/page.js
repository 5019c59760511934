"use strict";
// The Cluster tab: the metrics of all nodes, and the acceptors.

const KEPT = 120;
const colours = ["#1f77b4", "#ff7f0e", "#2ca02c", "#9467bd", "#8c564b", "#17becf", "#7f7f7f"];
const [nodesSource, v3Source, acceptorsSource, matrixSource] =
  ["nodes-part", "v3-part", "acceptors-part", "chaos-part"].map(id => new Source(id));

// ---- Figures ----

// What GET /metrics says: name -> [{ labels, value }].
function parse(text) {
  const figures = {};
  for (const line of text.split("\n")) {
    if (line === "" || line[0] === "#") continue;
    const end = line.lastIndexOf(" ");
    const [name, rest = ""] = line.slice(0, end).split(/\{(.*)/s);
    const labels = Object.fromEntries([...rest.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)]
      .map(([, label, value]) => [label, value]));
    (figures[name] ??= []).push({ labels, value: Number(line.slice(end + 1)) });
  }
  return figures;
}
const all = (figures, name) => figures[name] ?? [];
const one = (figures, name) => all(figures, name)[0]?.value;
const sum = list => list.reduce((total, { value }) => total + value, 0);

const isOfClients = ({ labels }) => labels.api !== "admin";
const requests = (figures, outcomes) => sum(all(figures, "gryadka_request_duration_seconds_count")
  .filter(isOfClients).filter(({ labels }) => outcomes.includes(labels.outcome)));

// Requests by the time that they took: upper bound in seconds -> how many took no longer.
function buckets(figures) {
  const counts = new Map();
  for (const each of all(figures, "gryadka_request_duration_seconds_bucket").filter(isOfClients)) {
    const bound = each.labels.le === "+Inf" ? Infinity : Number(each.labels.le);
    counts.set(bound, (counts.get(bound) ?? 0) + each.value);
  }
  return counts;
}

// The time in ms that 99 of 100 requests between two answers did not exceed, as Prometheus
// estimates it.
function p99(before, now) {
  const grown = [...now].map(([bound, count]) => [bound, count - (before.get(bound) ?? 0)])
    .sort(([one], [other]) => one - other);
  const total = grown.at(-1)?.[1] ?? 0;
  if (total <= 0) return null;
  const rank = 0.99 * total;
  const at = grown.findIndex(([, count]) => count >= rank);
  const [low, below] = at === 0 ? [0, 0] : grown[at - 1];
  const [high, upTo] = grown[at];
  if (high === Infinity) return low * 1000;
  return (low + (high - low) * (rank - below) / (upTo - below)) * 1000;
}

// ---- Charts ----

const names = [];            // In the order in which they were seen first.
const last = {};             // Name -> the last answer of a node.
const times = [];
const series = { done: [], undone: [], p99: [] };
const charts = {};
const titles = {
  done: "Completed requests/s",
  undone: "Failed, unknown or rejected requests/s",
  p99: "p99 latency (ms)",
};

function note(time, points) {
  times.push(time);
  for (const kind in series) {
    while (series[kind].length < names.length) series[kind].push(times.slice(1).map(() => null));
    series[kind].forEach((values, at) => values.push(points[names[at]]?.[kind] ?? null));
  }
  if (times.length > KEPT) {
    times.shift();
    Object.values(series).flat().forEach(values => values.shift());
  }
  Object.keys(series).forEach(draw);
}

function draw(kind) {
  const data = [times, ...series[kind]];
  const into = $(kind);
  if (charts[kind]?.series.length !== data.length) {
    charts[kind]?.destroy();
    const axis = chartAxis();
    const time = { ...axis, values: (_, ticks) => ticks.map(tick => new Date(tick * 1000).toLocaleTimeString("en-GB")), space: 80 };
    charts[kind] = new uPlot({
      title: titles[kind], width: into.clientWidth, height: 210,
      axes: [time, { ...axis, size: 56 }],
      scales: { y: { range: (_, low, high) => [0, Math.max(high, 1) * 1.05] } },
      series: [{ label: "time", value: "{H}:{mm}:{ss}" }, ...names.map((name, at) => ({
        label: name, stroke: colours[at % colours.length], width: 2,
        dash: at < colours.length ? undefined : [6, 4],
        value: (_, value) => value == null ? "-" : value.toFixed(value < 10 ? 1 : 0),
      }))],
    }, data, into);
  } else {
    charts[kind].setData(data);
  }
}

const resizeCharts = () => Object.entries(charts).forEach(([kind, chart]) =>
  chart.setSize({ width: $(kind).clientWidth, height: 210 }));
addEventListener("resize", resizeCharts);

// ---- Nodes ----

// For how many seconds a member has not responded to a node, if that is unusually long.
const silence = (figures, kind, member) => all(figures, `gryadka_${kind}_silent_seconds`)
  .find(({ labels, value }) => labels[kind] === member && value >= 0.5)?.value;

// The members that a node cannot use.
function unavailable(figures, kind) {
  return all(figures, "gryadka_member_serving").filter(({ value }) => !value).map(({ labels: { member } }) => {
    const silent = silence(figures, kind, member);
    const isFull = all(figures, "gryadka_member_full").some(({ labels, value }) => value && labels.member === member);
    const name = all(figures, "gryadka_member_info").find(({ labels }) => labels.member === member)?.labels.name;
    return `${name ?? `${kind} ${member}`} ${silent ? `unresponsive for ${seconds(silent)}` : isFull ? "full" : "not serving"}`;
  });
}

// For a node whose health arrives without messages.
const causeTexts = {
  data_directory: "data directory gone", alone: "alone, but lists others",
  no_quorum: "no quorum", closed: "closed to clients", corrupt_alarm: "alarm CORRUPT", nospace_alarm: "alarm NOSPACE",
  quota: "quota full", disk: "disk full", memory: "memory full", others_full: "other members full",
  stalled: "writes stalled", quota_low: "quota low", disk_low: "disk low", safety_copy: "keeps a safety copy",
  certificates: "unusable certificate files",
};
const described = cause => ({ cause, message: causeTexts[cause] ?? cause });

// A node's health in the form of /debug, from its metrics.
function healthIn(figures) {
  const causes = name => all(figures, name).filter(({ value }) => value).map(({ labels }) => described(labels.cause));
  return {
    servesReads: one(figures, "gryadka_serves_reads") === 1, servesWrites: one(figures, "gryadka_serves_writes") === 1,
    faults: causes("gryadka_health_fault"), warnings: causes("gryadka_health_warning"),
  };
}

const hasFault = (health, ...causes) => health.faults.some(({ cause }) => causes.includes(cause));
const lacksQuorum = health => hasFault(health, "no_quorum");
const serves = health => health.servesReads && health.servesWrites;

function statusOf(health) {
  if (serves(health)) return "● up";
  if (hasFault(health, "quota", "nospace_alarm", "disk", "memory", "others_full")) return "◐ no room";
  if (lacksQuorum(health)) return "○ no quorum";
  return health.servesReads ? "◐ reads only" : "○ not serving";
}

// What a node's health does not already say.
function otherProblems(figures, health, kind) {
  const problems = unavailable(figures, kind).sort();
  const add = (text, applies, cause) => applies && !hasFault(health, cause) && problems.push(text);
  alarms(figures).forEach(name => add(`alarm ${name}`, true, `${name.toLowerCase()}_alarm`));
  add("restore unfinished", one(figures, "gryadka_restoring"));
  add("disk full", one(figures, "gryadka_disk_full"), "disk");
  add("memory full", one(figures, "gryadka_memory_full"), "memory");
  add("memory low", one(figures, "gryadka_memory_low") && !one(figures, "gryadka_memory_full"));
  add(repair(figures), one(figures, "gryadka_repair_under_way"));
  add("store damaged", one(figures, "gryadka_scrub_found_damage"));
  add("no authentication (insecure)", one(figures, "gryadka_open_listeners"));
  add("simulated crash", one(figures, "gryadka_killed"));
  return problems;
}

// The most cautious view among the nodes that have a quorum.
function drawTolerance(nodes) {
  const views = nodes.flatMap(({ figures }) => (figures && one(figures, "gryadka_fault_tolerance")) ?? []);
  const hasQuorum = nodes.some(node => node.health ? !lacksQuorum(node.health) : isRunning(node, nodes));
  const spare = Math.min(...views.filter(view => hasQuorum && view >= 0));
  const isFull = nodes.some(({ health }) => health && hasFault(health, "disk", "memory", "others_full") && !lacksQuorum(health));
  const outage = isFull ? "memory or disks are full, so new data is rejected" : "no quorum";
  $("tolerance").textContent = views.length === 0 ? "" : spare === Infinity ? outage
    : spare === 0 ? "the next failure stops the cluster"
    : `tolerates ${spare} more failure${spare > 1 ? "s" : ""}`;
  $("tolerance").className = spare > 0 && spare < Infinity ? "good" : spare === 0 && nodes.length === 1 ? "remark" : "bad";
}

const alarms = figures => all(figures, "gryadka_alarm_active").filter(({ value }) => value).map(({ labels }) => labels.alarm);
const alarmEffects = {
  NOSPACE: "The quota is reached, so v3 puts are rejected. Compact, defragment, and run etcdctl alarm disarm. A compaction ends undo for the history that it discards.",
  CORRUPT: "Members hold different data, so v3 writes are rejected. Replace those in etcdctl alarm list, and run etcdctl alarm disarm.",
};

// Returns whether any is active.
function drawAlarms(nodes) {
  const active = [...new Set(nodes.flatMap(({ figures }) => alarms(figures ?? {})))];
  $("alarms").hidden = active.length === 0;
  $("alarms").textContent = active.map(name => `Alarm ${name}: ${alarmEffects[name]}`).join(" ");
  return active.length > 0;
}

function repair(figures) {
  const [keys, size] = ["repair_total_keys", "snapshot_total_bytes"].map(name => one(figures, `gryadka_${name}`));
  if (keys && one(figures, "gryadka_repair_waiting")) return "a repair is waiting; see gryadkactl status";
  if (keys) return `repairing an acceptor: ${number(one(figures, "gryadka_repair_fetched_keys"))} of ${number(keys)} keys`;
  return size ? `repairing: ${bytes(one(figures, "gryadka_snapshot_received_bytes"))} of ${bytes(size)}` : "awaiting repair";
}

function role(figures) {
  if (one(figures, "etcd_server_is_leader")) return "leader";
  if (one(figures, "etcd_server_is_learner")) return "learner";
  return one(figures, "etcd_server_has_leader") ? "follower" : "no leader known";
}

// A rejection or a certificate is a response too.
const hasResponded = ({ figures, error }) => Boolean(figures) || /^40[13] |peer certificate|fatal alert/.test(error);

// A node that has not responded probably runs if a peer says that it serves.
function isRunning({ name, figures, error }, nodes) {
  const isVouchedFor = ({ figures = {} }) => {
    const id = all(figures, "gryadka_member_info").find(({ labels }) => labels.name === name)?.labels.member;
    return all(figures, "gryadka_member_serving").some(({ labels, value }) => value && labels.member === id);
  };
  return hasResponded({ figures, error }) || nodes.some(isVouchedFor);
}

function drawNodes(nodes) {
  const table = $("nodes");
  table.replaceChildren();
  const isRaft = nodes.some(({ figures }) => figures && one(figures, "etcd_server_has_leader") != null);
  const head = make("tr", "", make("thead", "", table));
  const columns = ["node", "status", "problems", ...isRaft ? ["role", "term", "applied", "lag"] : [],
    "p99 (ms)", "watchers", "TTL keys", "store size", "free disk", "memory", "uptime", "version"];
  columns.forEach((name, at) => make("th", name, head, at < 3 ? "words" : ""));
  const newest = Math.max(...nodes.map(({ figures }) =>
    figures ? one(figures, "etcd_server_proposals_applied_total") ?? 0 : 0));
  const body = make("tbody", "", table);
  for (const { name, url, figures, health, error, point } of nodes) {
    const row = make("tr", "", body);
    make("td", name, row).title = url;
    if (!figures) {
      const isUp = isRunning({ name, error }, nodes);
      make("td", isUp ? "? no metrics" : "✕ unreachable", row, isUp ? "words" : "words bad");
      make("td", error, row, "words").colSpan = columns.length - 2;
      continue;
    }
    make("td", statusOf(health), row, serves(health) ? "words good" : "words bad");
    const messages = list => list.map(({ message }) => message);
    const troubles = [...otherProblems(figures, health, isRaft ? "replica" : "acceptor"), ...messages(health.faults)];
    const severity = troubles.length ? "bad" : health.warnings.length ? "warning" : "";
    make("td", [...troubles, ...messages(health.warnings)].join("\n") || "none", row, `words lines ${severity}`);
    const applied = one(figures, "etcd_server_proposals_applied_total");
    const cells = isRaft ? [role(figures),
      ...[one(figures, "gryadka_raft_term"), applied, newest - (applied ?? 0)].map(number)] : [];
    const release = all(figures, "gryadka_build_info")[0]?.labels.version ?? "-";
    const age = Date.now() / 1000 - one(figures, "process_start_time_seconds");
    const watchers = sum([...all(figures, "gryadka_watchers"), ...all(figures, "gryadka_v3_watchers")]);
    const expiring = sum([...all(figures, "gryadka_ttl_keys"), ...all(figures, "gryadka_v3_leased_keys")]);
    cells.push(point?.p99 == null ? "-" : point.p99.toFixed(1),
      number(watchers), number(expiring),
      bytes(one(figures, "gryadka_log_written_bytes")), bytes(one(figures, "gryadka_disk_free_bytes")),
      bytes(one(figures, "process_resident_memory_bytes")), seconds(Math.max(age, 0)), release);
    cells.forEach(cell => make("td", cell, row));
  }
}

const v3Columns = {
  revision: "etcd_debugging_mvcc_current_revision",
  "compacted revision": "etcd_debugging_mvcc_compact_revision",
  keys: "gryadka_v3_keys",
  leases: "gryadka_v3_leases",
  watchers: "gryadka_v3_watchers",
};

function drawV3(nodes) {
  const replicas = nodes.filter(({ figures }) => figures?.[v3Columns.revision]);
  $("v3-part").hidden = replicas.length === 0;
  $("v3").replaceChildren();
  const head = make("tr", "", make("thead", "", $("v3")));
  ["node", ...Object.keys(v3Columns), "size", "quota"].forEach(name => make("th", name, head));
  const body = make("tbody", "", $("v3"));
  for (const { name, figures } of replicas) {
    const row = make("tr", "", body);
    make("td", name, row);
    Object.values(v3Columns).forEach(metric => make("td", number(one(figures, metric)), row));
    make("td", bytes(one(figures, "etcd_mvcc_db_total_size_in_use_in_bytes")), row);
    make("td", one(figures, "gryadka_has_quota") ? bytes(one(figures, "etcd_server_quota_backend_bytes")) : "none", row);
  }
}

function takeIn(answers) {
  const time = Date.now() / 1000;
  const points = {};
  const nodes = answers.map(({ node: name, url, metrics, health, error }) => {
    const figures = metrics && parse(metrics);
    const before = last[name];
    if (!names.includes(name)) names.push(name);
    if (!figures) return { name, url, error };
    const now = {
      time, buckets: buckets(figures),
      done: requests(figures, ["done", "precondition"]),
      undone: requests(figures, ["failed", "unknown", "refused"]),
    };
    last[name] = now;
    // A node that was started anew counts from nothing.
    if (before && now.done >= before.done && now.undone >= before.undone) {
      const rate = kind => (now[kind] - before[kind]) / (time - before.time);
      points[name] = { done: rate("done"), undone: rate("undone"), p99: p99(before.buckets, now.buckets) };
    }
    return { name, url, figures, health: health ?? healthIn(figures), point: points[name] };
  });
  nodes.sort((one, other) => one.name.localeCompare(other.name, "en", { numeric: true }));
  const ownHealth = nodes.find(({ name }) => name === own.name)?.health;
  if (ownHealth) own.lacksQuorum = lacksQuorum(ownHealth);
  nodesSource.updated(`Each row is that node's own view, fetched by ${own.name}.`);
  v3Source.updated("Each row is that node's own copy.");
  drawNodes(nodes);
  drawTolerance(nodes);
  drawV3(nodes);
  note(time, points);
  const idle = nodes.filter(({ health }) => health && !health.servesReads).length;
  const up = nodes.filter(hasResponded).length - idle;
  // Peers notice a stopped member only after a few seconds, so their word does not make it count as up.
  const unconfirmed = nodes.filter(node => !hasResponded(node) && isRunning(node, nodes)).length;
  const rate = Object.values(points).reduce((total, { done }) => total + done, 0);
  $("summary").textContent = `${up} of ${nodes.length} nodes up, ${idle ? `${idle} running but not serving, ` : ""}`
    + `${unconfirmed ? `${unconfirmed} without metrics, ` : ""}${number(Math.round(rate))} requests/s`;
  const allServe = up + unconfirmed === nodes.length && nodes.every(({ health }) => !health || serves(health));
  $("summary").className = drawAlarms(nodes) || !allServe ? "bad" : unconfirmed ? "warning" : "good";
  injected.active = nodes.filter(({ figures }) => figures && one(figures, "gryadka_chaos_in_force")).map(({ name }) => name);
  drawChaosBanner();
}

let stall;

async function showNodes() {
  // A hung node would look alive until the request times out.
  stall = setTimeout(showOwnFailure, STALE_MS, new Error(`${own.name} is not responding`));
  if (!mayGet("/nodes")) {
    await ask("version");
    $("summary").textContent = $("tolerance").textContent = "";
  } else {
    takeIn(await ask("nodes"));
  }
  clearTimeout(stall);
  $("silent").hidden = true;
}

// All that the page knows comes through its own node.
function showOwnFailure(error) {
  clearTimeout(stall);
  $("silent").hidden = false;
  $("silent").textContent = (error.status ? `${own.name} rejects this page's requests: ${error.message}`
    : `${own.name}, which serves this page, is not responding. Try another node's dashboard.`)
    + " What is shown below is stale.";
  $("summary").textContent = "cluster state unknown";
  $("summary").className = "bad";
  $("tolerance").textContent = "";
  [nodesSource, v3Source].forEach(source => source.failed(error));
  for (const { cells: [name, status] } of $("nodes").tBodies[0]?.rows ?? []) {
    const isDown = name.textContent === own.name && !error.status;
    status.textContent = isDown ? "✕ not responding" : "? unknown";
    status.className = isDown ? "words bad" : "words";
  }
}

// ---- Acceptors ----

async function showAcceptors() {
  const [acceptors, configuration] = [await ask("acceptors"), await ask("configuration")];
  $("acceptors-part").hidden = false;
  acceptorsSource.updated(`As ${own.name} sees them.`);
  const { accept, prepare } = configuration;
  const list = ({ nodes, quorum }) => `${quorum} of ${nodes.map(({ id }) => id).join(", ")}`;
  const state = configuration.settled ? "stable" : configuration.rescanNeeded
    ? "membership change in progress, rescan needed" : "membership change in progress";
  $("configuration").textContent = `Configuration version ${configuration.configVersion}, ${state}. `
    + `Accept quorum: ${list(accept)}. Prepare quorum: ${list(prepare)}.`;
  const table = $("acceptors");
  table.replaceChildren();
  const head = make("tr", "", make("thead", "", table));
  ["acceptor", "status", "keys", "tombstones", "configuration version"].forEach(name => make("th", name, head));
  const body = make("tbody", "", table);
  for (const { id, status } of acceptors) {
    const row = make("tr", "", body);
    make("td", id, row);
    if (!status) {
      make("td", "✕ unreachable", row, "bad");
      make("td", "", row).colSpan = 3;
      continue;
    }
    if (!status.isMember) make("td", "✕ holds no data of this cluster", row, "bad");
    else make("td", status.isConfirmed ? "● confirmed" : "○ not confirmed", row, status.isConfirmed ? "good" : "bad");
    [status.registers, status.deleted, status.epoch].forEach(value => make("td", number(value), row));
  }
}
