"use strict";
// Shows the tab that the URL's fragment names, and keeps the cluster's state current.

let leaving = new AbortController();

function showTab() {
  leaving.abort();
  leaving = new AbortController();
  claimHistoryEntry();
  const { tab: wanted, parameters } = place();
  const { space, by, prefix = "" } = parameters;
  const offered = { cluster: mayGet("/nodes"), keys: true, changes: viewer.v3, locks: true, leases: viewer.v3, usage: true,
    clients: mayGet("/clients") };
  const tab = offered[wanted] === true ? wanted : offered.cluster ? "cluster" : "keys";
  const hasSearch = name => ["keys", "changes", "locks", "usage"].includes(name);
  for (const name in offered) {
    const anchor = $(`to-${name}`);
    anchor.hidden = !offered[name];
    anchor.ariaCurrent = name === tab ? "page" : null;
    // The prefix of a single key is of no use in another tab.
    const search = hasSearch(name) && prefix !== parameters.key ? { space, prefix } : {};
    anchor.href = fragment(name, { ...search, by: name === "keys" && (by || (viewer.redis ? ":" : "/")) });
    $(`${name}-tab`).hidden = name !== tab;
  }
  $("search").hidden = !hasSearch(tab);
  [$("prefix").value, $("encoded-prefix").checked] = [asText(prefix), !isPlain(prefix)];
  $("space").value = isRedis(space) ? "redis" : space ?? "";
  $("space").hidden = tab === "changes" || spacesOf({}).length < 2 && !space;
  [$("redis-space").hidden, $("v3-space").hidden] = [!viewer.redis, !viewer.v3];
  $("search").onsubmit = $("space").onchange = event => {
    if (event.type === "submit") event.preventDefault();
    const read = $("encoded-prefix").checked ? unescaped : fromText;
    location.hash = fragment(tab, { space: $("space").value, by, prefix: read($("prefix").value) });
  };
  if (tab === "cluster") resizeCharts();
  views[tab]?.forEach(each => follow(each, parameters, leaving.signal));
}

async function showViewer() {
  const found = await readViewer();
  if (JSON.stringify(found) === JSON.stringify(viewer)) return;
  viewer = found;
  if (isLoadedFromHistory) clearForeignEntry();
  const name = viewerName();
  const limit = viewer.keys ? `, only ${asText(fromText(viewer.keys))}` : readsWholly("") ? "" : ", only the keys of its roles";
  $("viewer").textContent = `served by ${own.name}`
    + (name ? ` to ${asText(fromText(name))}${viewer.role ? ` (${viewer.role})` : ""}${limit}` : "");
  $("navigation").hidden = false;
  showLogOut();
  showTab();
}

// Each part by itself, so that none waits for an answer that another one misses.
async function repeat(show, failed = () => {}, interval = 1000) {
  for (;; await pause(interval)) if (!document.hidden) await show().catch(failed);
}

async function start() {
  const { cluster, protocol, node } = await ask("version");
  Object.assign(own, { name: node, isRaft: protocol === "raft" });
  $("cluster").textContent = `${cluster}, ${own.isRaft ? "Raft" : "CASPaxos"}`;
  document.title = `${cluster} - gryadka`;
  await withLogin(showViewer);
  addEventListener("hashchange", showTab);
  repeat(showViewer, checkLogin, 5000);
  repeat(showNodes, showOwnFailure);
  const withClusterTab = show => async () => mayGet("/nodes") && show();
  if (!viewer.replacesEtcd) repeat(withClusterTab(showMatrix), error => matrixSource.failed(error));
  if (!own.isRaft) repeat(withClusterTab(showAcceptors), error => acceptorsSource.failed(error));
}

// The node may have ended since it sent the page.
const begin = () => start().catch(error => {
  showOwnFailure(error);
  setTimeout(begin, 1000);
});
if (!adoptLoginOfUrl()) begin();
