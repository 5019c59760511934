"use strict";
// The selected key of the Keys tab: its value, what can be done with it, and its history.
// `revision` selects a past version, and `base` another one to compare it with.

const HISTORY_ROWS = 10;

// What each acceptor holds of a v2 or Redis key; of a Raft cluster, what this node does.
async function showCopies({ space, key }) {
  const name = encodeURIComponent(toText(keyspaces[space].stored(key)).slice(1));
  const copies = Object.entries(await ask(`copies?key=${name}`)).map(([holder, copy]) =>
    element("p", {}, `${holder} ${copy ? `has index ${copy.modifiedIndex}` : "is unreachable"}.`));
  await showDialog("Copies", [keyTitle(space, key), copies]);
}

function facts(entry, json, times) {
  const counter = entry.space === "v3" ? "revision" : "index";
  const lock = lockName(entry);
  const all = {
    Kubernetes: kubernetesName(entry.value, json),
    size: bytes(entry.value.length), created: `${counter} ${entry.created}`,
    modified: `${counter} ${entry.modified}`, version: entry.version,
    lease: entry.lease && leaseLink(entry.lease), "expires in": expiry(entry, times),
    [isWellKnown(entry) ? "lock" : "possible lock"]: lock && link(brief(lock), "locks", { space: entry.space, prefix: lock }),
  };
  return element("dl", { "data-id": "facts" }, Object.entries(all).filter(([, value]) => value)
    .map(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]));
}

function drawEntry(entry, parameters, times) {
  const json = parsedJson(entry.value);
  const isEditable = !parameters.revision && !whyReadOnly(entry.space);
  const hasCopies = entry.space !== "v3" && mayGet("/copies") && !viewer.replacesEtcd;
  return [
    json && parameters.as !== "bytes" ? drawJson(entry.value) : drawBytes(entry.value),
    element("div", { class: "bar tools", "data-id": "tools" },
      element("span", {}, json && choice("keys", parameters, "as", { JSON: "", "exact bytes": "bytes" })),
      isEditable && [actionButton("Edit", "edit", () => openEditor(entry)), actionButton("Delete", "delete", () => deleteKey(entry))],
      button("Download", () => download(entry)), hasCopies && actionButton("Copies", "copies", () => showCopies(entry))),
    facts(entry, json, times),
  ];
}

// `revision` is one at which the version can be read.
function versionRow({ revision, time, entries: [entry] }, shown, parameters) {
  const isShown = entry.modified === shown?.modified;
  const isCurrent = isShown && !parameters.revision;
  const [name, exists] = [String(entry.modified), entry.version > 0];
  const to = (words, change, attributes) => element("a", { href: fragment("keys", { ...parameters, ...change }), ...attributes }, words);
  const actions = exists && [
    !isShown && to("compare", { base: revision }, { class: "compare" }), " ",
    !isCurrent && !whyReadOnly("v3") && actionButton("Restore", "restore", () => restoreKey(entry.key, revision)),
  ];
  const title = exists ? to(name, { revision }, { "aria-current": isShown && "true" }) : name;
  return { id: name, cells: [drawTime(time), title, kindBadge(entry), preview(entry.value), actions] };
}

// Each of the two kinds of history returns a function that reads { entry, problem, history, isBusy }.
function storedHistory(parameters, signal) {
  const { key } = parameters;
  const [revision, base, until] = [parameters.revision, parameters.base, parameters.until].map(toRevision);
  const search = new ChangeSearch([[key, `${key}\0`]], { rows: HISTORY_ROWS, limit: 1, until });
  const whyMissing = at => at > 0n && at < search.oldest - 1n && `Revision ${at} has been compacted.`;
  let compared = null;

  async function compareWith(entry) {
    if (whyMissing(base)) return warning(whyMissing(base));
    if (!compared || compared.modified !== entry?.modified) {
      const sides = [[`revision ${base}`, await v3.get(key, signal, base)], [revision ? `revision ${revision}` : "now", entry]];
      compared = { modified: entry?.modified, nodes: comparison(...revision && revision < base ? sides.reverse() : sides) };
    }
    return [element("div", { class: "bar" }, element("h3", {}, "Comparison"), link("close", "keys", { ...parameters, base: 0 })),
      compared.nodes.map(node => node.cloneNode(true))];
  }

  // A compaction keeps the version that was current at its revision, but not that version's time.
  async function keptVersion() {
    const compacted = search.oldest - 1n;
    const kept = search.isCompacted && search.last <= compacted && await v3.get(key, signal, compacted);
    return kept ? [{ revision: compacted, entries: [kept] }] : [];
  }

  return async () => {
    await search.advance(signal);
    const problem = whyMissing(revision);
    const entry = problem ? null : await v3.get(key, signal, revision);
    const versions = [...search.changes.filter(({ entries }) => entries.length > 0), ...await keptVersion()];
    const columns = { time: "time", revision: "revision", change: "kind", value: "preview", "": "actions" };
    const history = [
      base > 0n && !problem && await compareWith(entry), element("h3", {}, "History"),
      versions.length > 0 && table(columns, versions.map(each => versionRow(each, entry, parameters))),
      historyEnd(search, "keys", parameters),
    ];
    return { entry, problem, history, isBusy: search.isBusy };
  };
}

function observedHistory({ in: space, key = "" }, signal) {
  let states = [];
  return async () => {
    const [entry, last] = [await keyspaces[space].get(key, signal), states[0]];
    if (!entry && space === "v2" && await v2.isDirectory(key, signal)) {
      return { problem: ["This is a directory. ", link("Show its keys.", "keys", { space, prefix: `${rooted(key)}/` })] };
    }
    // Renewing a TTL raises the index too.
    const isChanged = entry?.value !== last?.value || entry?.created !== last?.created;
    if (isChanged) states = [entry ?? { version: 0 }, ...states].slice(0, HISTORY_ROWS);
    const rows = states.map(state => [String(state.modified ?? ""), kindBadge(state), preview(state.value ?? "")]);
    const history = [
      element("h3", {}, "History"), rows.length > 0 && table({ index: "revision", change: "kind", value: "preview" }, rows),
      remark(`${space} keeps no versions; these are the states that this page has seen.`),
    ];
    return { entry, history };
  };
}

view("keys", "detail", (parameters, signal) => {
  const { in: space, key = "", revision } = parameters;
  if (!(key || isRedis(space)) || !Object.hasOwn(keyspaces, space ?? "")) return null;
  const read = (space === "v3" ? storedHistory : observedHistory)(parameters, signal);
  // The rest of the list would otherwise lie between a key's link and its buttons.
  if (document.activeElement.matches("#list td a")) queueMicrotask(() => $("detail-title").focus());
  const title = () => keyTitle(space, key);

  async function draw() {
    if (!hasSpace(space) || !keyspaces[space].canAddress(key)) {
      return { content: [title(), warning(await elsewhere(space, key, signal) ?? `There is no such ${space} key on this node.`)] };
    }
    const { entry, problem, history, isBusy } = await read();
    const obstacle = whyReadOnly(space);
    const content = [
      title(),
      space === "v3" && toRevision(revision) > 0n
        && warning(`At revision ${revision}. `, link("Show the current value.", "keys", { ...parameters, revision: 0 })),
      entry ? drawEntry(entry, parameters, await leaseTimes([entry], signal))
        : warning(problem || await elsewhere(space, key, signal) || "This key does not exist."),
      obstacle && remark(obstacle), history,
    ];
    return { content, isBusy };
  }

  // The request is not repeated, because the node counts each rejection. New permissions reopen the view.
  return () => draw().catch(async error => {
    if (error.status !== 403) throw error;
    const hint = isRedis(space) ? REDIS_THROUGH_V2 : await elsewhere(space, key, signal);
    // The v2 API has one message for all such errors, and gives the reason as the cause.
    const why = error.told?.cause ?? error.message;
    return { content: [title(), warning(`The node rejected the request: ${why}.`), hint && warning(hint)], isFinal: true };
  });
}, ["revision", "base", "until", "as"]);
