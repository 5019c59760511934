"use strict";
// The Keys tab: a page of keys, and one key with its history.

const PAGE_KEYS = 50;
const HISTORY_ROWS = 10;
// How far back a deleted key is looked for.
const DELETION_REVISIONS = 10000;
const SHOWN_VALUE_BYTES = 1 << 16;

// The fragment of a page -> the cursor of the page before it.
const earlierPages = new Map();

// Keyspaces are listed in the order of their names. `from` is the keyspace that `after` belongs to.
async function readPage({ space, prefix = "", from, after }, signal) {
  const entries = [];
  for (const each of spacesOf({ space }).filter(each => !from || each >= from)) {
    const room = PAGE_KEYS - entries.length;
    if (room <= 0) return { entries, next: { from: each } };
    const page = await keyspaces[each].page(prefix, each === from ? after : "", room, signal);
    entries.push(...page.entries);
    if (page.next) return { entries, next: { from: each, after: page.next } };
  }
  return { entries };
}

function pager({ space, prefix, from, after }, next) {
  const at = cursor => ({ space, prefix, ...cursor });
  if (next) earlierPages.set(fragment("keys", at(next)), { from, after });
  const earlier = earlierPages.get(fragment("keys", at({ from, after })));
  return element("span", { class: "pager" }, from && link("first", "keys", at({})),
    earlier && link("← previous", "keys", at(earlier)),
    next && element("a", { href: fragment("keys", at(next)), rel: "next" }, "next →"));
}

view("keys", "list", (parameters, signal) => async () => {
  const { space, prefix = "" } = parameters;
  const { entries, next } = await readPage(parameters, signal);
  const times = await leaseTimes(entries, signal);
  const total = spacesOf(parameters).includes("v3") ? await v3.count(prefix, signal) : null;
  const rows = entries.map(entry => [
    badge(entry.space),
    entry.isDirectory ? link(brief(entry.key), "keys", { space: entry.key === REDIS_ROOT ? "v2" : space, prefix: entry.key })
      : element("a", {
        href: fragment("keys", { ...parameters, in: entry.space, key: entry.key, revision: 0 }),
        "aria-current": entry.space === parameters.in && entry.key === (parameters.key ?? "") && "true",
      }, brief(entry.key) || element("i", {}, "empty name")),
    entry.isDirectory ? element("i", {}, "directory") : brief(entry.value, 80),
    entry.isDirectory ? "" : bytes(entry.value.length), expiry(entry, times),
  ]);
  const columns = { "": "space", key: "name", value: "preview", size: "short", expires: "short" };
  const totals = `${counted(entries.length, "row")} on this page`
    + (total === null ? "" : `; ${counted(total, "v3 key")} in all`);
  const content = [element("div", { class: "bar" }, parents("keys", parameters),
    element("span", { class: "remark" }, totals), pager(parameters, next))];
  if (rows.length > 0) content.push(table(columns, rows));
  else content.push(remark(next || parameters.from ? "No keys on this page." : "No keys here."));
  if (rows.length === 0 && space && !parameters.from) content.push(await otherMatches(space, prefix, signal));
  return { content };
}, ["in", "key", "revision"]);

async function otherMatches(space, prefix, signal) {
  const other = space !== "v2" ? "v2" : viewer.redis ? "redis" : "v3";
  const found = viewer[other] && (await keyspaces[other].page(prefix, "", 1, signal)).entries.length > 0;
  return found && warning(link(`Keys with this prefix exist in the ${other} keyspace.`, "keys", { space: other, prefix }));
}

// ---- One key ----

function valueOf({ value }) {
  const shown = cut(value, SHOWN_VALUE_BYTES);
  const text = toText(shown);
  const isPlain = text !== null && !/(?![\t\n])\p{C}/u.test(text);
  return [
    value !== "" && element("pre", {}, isPlain ? text : escaped(shown)),
    !isPlain && remark("Not plain text: \\xFF is one byte, and \\\\ is a backslash."),
    shown.length < value.length && warning(`Only the first ${bytes(shown.length)} are shown.`),
  ];
}

function facts(entry, times) {
  const counter = entry.space === "v3" ? "revision" : "index";
  const lock = lockName(entry);
  const all = {
    size: bytes(entry.value.length), created: `${counter} ${entry.created}`,
    modified: `${counter} ${entry.modified}`, version: entry.version,
    lease: entry.lease && leaseLink(entry.lease), "expires in": expiry(entry, times),
    lock: lock && link(brief(lock), "locks", { space: entry.space, prefix: lock }),
  };
  return element("dl", {}, Object.entries(all).filter(([, value]) => value)
    .map(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]));
}

// The revision of the last event of a key that is absent at `revision`, or 0.
async function lastDeletion(key, revision, signal, start = Math.max(revision - DELETION_REVISIONS, 1)) {
  let [found, compacted] = [0, 0];
  // The progress notification follows all past events.
  const requests = [{ create_request: { key: btoa(key), start_revision: start, filters: ["NOPUT"] } }, { progress_request: {} }];
  await stream("watch", requests, signal, ({ created, canceled, compact_revision, events = [] }) => {
    compacted = Number(compact_revision ?? 0);
    const deletions = events.map(({ kv }) => Number(kv.mod_revision));
    found = deletions.findLast(at => at <= revision) ?? found;
    return !canceled && (created || deletions.at(-1) < revision);
  });
  return compacted > start ? lastDeletion(key, revision, signal, compacted) : found;
}

// Walks back from a revision. `older` is where to go on, and `end` why there is nothing older.
async function versions(key, revision, signal) {
  const rows = [];
  try {
    while (rows.length < HISTORY_ROWS) {
      const [entry] = (await range({ key: btoa(key), revision }, signal)).entries;
      const modified = entry?.modified ?? await lastDeletion(key, revision, signal);
      if (!modified) {
        const searched = revision > DELETION_REVISIONS ? `the ${number(DELETION_REVISIONS)} revisions before` : "the retained history";
        return { rows, end: `No earlier version in ${searched}.` };
      }
      rows.push(entry ?? { modified, isDeleted: true });
      revision = modified - 1;
    }
    return { rows, older: revision };
  } catch (error) {
    if (!error.message.includes("compacted")) throw error;
    return { rows, end: "Earlier history has been compacted." };
  }
}

function historyOf({ rows, older, end }, parameters) {
  const isV3 = parameters.in === "v3";
  const cells = ({ modified, isDeleted, version, value }) => [
    isV3 && !isDeleted ? link(String(modified), "keys", { ...parameters, revision: modified }) : String(modified ?? ""),
    isDeleted ? element("i", {}, "deleted") : version === 1 ? "created" : "set", isDeleted ? "" : brief(value, 80),
  ];
  return [
    element("h3", {}, "History"),
    rows.length > 0 && table({ [isV3 ? "revision" : "index"]: "medium words", change: "short words", value: "preview" }, rows.map(cells)),
    remark(older ? link("older →", "keys", { ...parameters, revision: older }) : end),
  ];
}

view("keys", "detail", (parameters, signal) => {
  const { in: space, key = "" } = parameters;
  if (!(key || isRedis(space)) || !Object.hasOwn(keyspaces, space ?? "")) return null;
  const revision = space === "v3" && Number(parameters.revision) || 0;
  let history = { rows: [], end: `${space} keeps no versions; these are the states that this page has seen.` };
  let known = null;

  async function readV3() {
    const found = await range({ key: btoa(key), revision }, signal);
    const state = found.entries[0]?.modified ?? 0;
    // Compactions, and keys that came and went, show after some seconds.
    if (known?.state !== state || Date.now() - known.time > 10000) {
      history = await versions(key, revision || found.revision, signal);
      known = { state, time: Date.now() };
    }
    return found.entries[0];
  }

  async function readV2() {
    const [entry, last] = [await keyspaces[space].get(key, signal), history.rows[0]];
    // Renewing a TTL raises the index too.
    const isChanged = entry ? entry.value !== last?.value || entry.created !== last.created : last && !last.isDeleted;
    if (isChanged) history.rows = [entry ?? { isDeleted: true }, ...history.rows].slice(0, HISTORY_ROWS);
    return entry;
  }

  return async () => {
    const content = [element("h3", { class: "key" }, badge(space), " ", brief(key, 4096))];
    if (revision) content.push(warning(`At revision ${revision}. `, link("Show the current value.", "keys", { ...parameters, revision: 0 })));
    if (!viewer[isRedis(space) ? "redis" : space] || !keyspaces[space].mayRead(key)) {
      const why = viewer.isLimited ? "This user may not read this key." : `There is no such ${space} key on this node.`;
      return { content: [...content, warning(await elsewhere(space, key, signal) ?? why)] };
    }
    const entry = await (space === "v3" ? readV3() : readV2());
    if (!entry && space === "v2" && await v2.isDirectory(key, signal)) {
      const inside = link("Show its keys.", "keys", { space, prefix: `${rooted(key)}/` });
      return { content: [...content, warning("This is a directory. ", inside)] };
    }
    if (entry) content.push(valueOf(entry), facts(entry, await leaseTimes([entry], signal)));
    else content.push(warning(await elsewhere(space, key, signal) ?? "This key does not exist."));
    return { content: [...content, historyOf(history, parameters)] };
  };
});
