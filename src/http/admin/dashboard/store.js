"use strict";
// Reads both keyspaces through the v2 API and the v3 gateway. A listing covers what the node reports
// as readable. A request for one key is always sent, and the node decides.
// An entry is { space, key, value, created, modified }, with { version, lease } in v3 and
// { ttl, isDirectory } in v2. A v2 key has its leading slash. Lease IDs are hexadecimal, and
// revisions are BigInts.

const TIMEOUT_MS = 20000;
// A page of keys ends after about this much.
const PAGE_BYTES = 1 << 20;
// Sorts after every string of bytes.
const END = "\u0100";

// A page that was opened with a password in its URL may not fetch relative URLs.
const here = path => new URL(path, location.origin + location.pathname);

// The v2 API has this code and one message for all requests that the cluster could not complete.
const V2_UNAVAILABLE = 300;
const whyUnavailable = ({ cause }) => own.lacksQuorum ? `${own.name} has no quorum` : cause;

// Runs `use` on a successful response. Errors have the `status` and the body, `told`, of any other.
async function call(path, options, use) {
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, AbortSignal.timeout(TIMEOUT_MS), options.signal ?? []].flat());
  try {
    const headers = { ...loginHeaders(), ...options.headers };
    const response = await fetch(here(path), { ...options, headers, signal, cache: "no-store" });
    if (response.ok) return await use(response);
    const told = await response.json().catch(() => ({}));
    const { status } = response;
    if (viewer && path !== "viewer" && [400, 401, 403].includes(status)) await ask("viewer").catch(checkLogin);
    const message = told.errorCode === V2_UNAVAILABLE ? whyUnavailable(told) : told.message ?? told.error?.message ?? `HTTP status ${status}`;
    throw Object.assign(new Error(message), { status, told, isDenied: status === 401 || status === 403 });
  } catch (error) {
    throw error.status ? error : new Error(`${own.name} is not responding`);
  } finally {
    done.abort();
  }
}

const ask = (path, signal) => call(path, { signal }, response => response.json());
const quoted = (_, value) => typeof value === "bigint" ? String(value) : value;
const post = (signal, ...messages) => ({
  method: "POST", signal, headers: { "content-type": "application/json" },
  body: messages.map(message => JSON.stringify(message, quoted)).join(""),
});
const gateway = (method, request, signal) =>
  call(`v3/${method}`, post(signal, request), response => response.json());

// Passes each message of a stream to `take`, until that returns false.
const stream = (method, requests, signal, take) => call(`v3/${method}`, post(signal, ...requests), async response => {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", part; !(part = await reader.read()).done;) {
    const lines = part.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const { result, error } of lines.map(line => JSON.parse(line))) {
      if (error) throw Object.assign(new Error(error.message), { status: error.http_code });
      if (!take(result)) return;
    }
  }
});

// ---- The viewer ----

// GET /viewer, with its readable v3 ranges as `ranges`, sorted and disjoint.
let viewer = null;

function prefixEnd(prefix) {
  const stem = prefix.replace(/\xff+$/, "");
  return stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : END;
}

async function readViewer() {
  const found = await ask("viewer");
  const ranges = found.readableRanges.map(bounds);
  found.readableDirectory &&= fromText(found.readableDirectory);
  if (found.redis && listsRedis(found)) Object.assign(found, await usedDatabases());
  found.ranges = [];
  for (const [from, to] of ranges.sort(([one], [other]) => one < other ? -1 : 1)) {
    const last = found.ranges.at(-1);
    if (!last || last[1] < from) found.ranges.push([from, to]);
    else if (last[1] < to) last[1] = to;
  }
  return found;
}

// The reverse of `span`.
function bounds({ key, range_end }) {
  const [from, to] = [atob(key), atob(range_end)];
  return [from === "\0" ? "" : from, to === "\0" ? END : max(to, `${from}\0`)];
}

const mayGet = path => viewer.readablePaths.includes(path);
const readsWholly = prefix => viewer.ranges.some(([from, to]) => from <= prefix && prefixEnd(prefix) <= to);

// The keyspaces that can be listed.
const spacesOf = ({ space }) => Object.keys(keyspaces).sort()
  .filter(each => viewer[each] && (each === "v3" || viewer.readableDirectory))
  .filter(each => !space || space === each || space === "redis" && isRedis(each));

// ---- v3 ----

const v3Entry = kv => ({
  space: "v3", key: atob(kv.key), value: atob(kv.value ?? ""), created: BigInt(kv.create_revision ?? 0),
  modified: BigInt(kv.mod_revision), version: Number(kv.version ?? 0),
  lease: kv.lease ? BigInt(kv.lease).toString(16) : null,
});
const span = (from, to) => ({ key: btoa(from || "\0"), range_end: btoa(to === END ? "\0" : to) });

async function range(request, signal) {
  const told = await gateway("kv/range", { serializable: readsLocally(), ...request }, signal);
  const entries = (told.kvs ?? []).map(v3Entry);
  return { entries, more: told.more, count: Number(told.count ?? 0), revision: BigInt(told.header.revision) };
}

// The readable parts of a prefix that follow a key.
function readable(prefix, after) {
  const [start, end] = [after && after >= prefix ? `${after}\0` : prefix, prefixEnd(prefix)];
  return viewer.ranges.map(([from, to]) => [max(from, start), min(to, end)])
    .filter(([from, to]) => from < to);
}

async function countKeys(ranges, signal, revision) {
  const parts = await mapFew(ranges, ([from, to]) => range({ ...span(from, to), count_only: true, revision }, signal));
  return parts.reduce((total, { count }) => total + count, 0);
}

const v3 = {
  // Up to `limit` entries, and the `after` of the next page if there may be one.
  async page(prefix, after, limit, signal) {
    const entries = [];
    let [size, more] = [0, false];
    const isFull = () => entries.length >= limit || size >= PAGE_BYTES;
    for (const [from, to] of readable(prefix, after)) {
      if (more ||= isFull()) break;
      const request = { ...span(from, to), limit: limit - entries.length, serializable: readsLocally() };
      await stream("kv/rangestream", [request], signal, ({ range_response: part }) => {
        for (const entry of (part.kvs ?? []).map(v3Entry)) {
          entries.push(entry);
          size += entry.key.length + entry.value.length;
        }
        // Only the last part has a header.
        more = !part.header || Boolean(part.more);
        return !isFull();
      });
    }
    return { entries, next: more ? entries.at(-1).key : null };
  },

  // An `after` that skips the keys of a folder.
  past: folder => folder + "\xff".repeat(4),

  count: (prefix, signal) => countKeys(readable(prefix), signal),
  canAddress: key => key !== "",
  get: async (key, signal, revision) => (await range({ key: btoa(key), revision }, signal)).entries[0] ?? null,
};

// A lease's ID as etcdctl prints it, with Go's %016x.
const leaseName = id => id[0] === "-" ? `-${id.slice(1).padStart(15, "0")}` : id.padStart(16, "0");

// Null if the lease has ended.
async function readLease(id, withKeys, signal) {
  const decimal = id[0] === "-" ? -BigInt(`0x${id.slice(1)}`) : BigInt(`0x${id}`);
  const told = await gateway("lease/timetolive", { ID: String(decimal), keys: withKeys }, signal);
  const ttl = Number(told.TTL ?? 0);
  return ttl < 0 ? null : { ttl, granted: Number(told.grantedTTL), keys: (told.keys ?? []).map(atob) };
}

// Lease ID -> its remaining time in words. Only the leader knows it.
async function leaseTimes(entries, signal) {
  const ids = readsLocally() ? [] : [...new Set(entries.flatMap(({ lease }) => lease ?? []))];
  const leases = await mapFew(ids, id => readLease(id, false, signal));
  return new Map(ids.map((id, at) => [id, leases[at] ? seconds(leases[at].ttl) : "expired"]));
}

const expiry = ({ lease, ttl }, times) => lease ? times.get(lease) ?? "unknown" : ttl == null ? "" : seconds(ttl);

// ---- v2 ----

const address = key => `v2/keys/${key.split("/").filter(Boolean).map(encodeURIComponent).join("/")}`;
const v2Entry = node => ({
  space: "v2", key: fromText(node.key) + (node.dir ? "/" : ""), value: fromText(node.value ?? ""),
  created: node.createdIndex, modified: node.modifiedIndex, ttl: node.ttl, isDirectory: node.dir,
});
const rooted = key => key.replace(/^\/*/, "/");
const hasOddSegment = key => /\/\.{0,2}\//.test(key);
const v2Consistency = () => readsLocally() ? "consistency=stale" : "quorum=true";

async function v2Read(key, query, signal) {
  try {
    return await ask(`${address(toText(key))}?${v2Consistency()}${query}`, signal);
  } catch (error) {
    if (error.status === 404) return {};
    throw error;
  }
}

// JSON replaces invalid UTF-8 with U+FFFD, so such a value is read again as bytes.
async function exactValue(key, signal) {
  const type = "application/octet-stream";
  const value = await call(`${address(key)}?${v2Consistency()}`, { signal, headers: { accept: type } }, answer =>
    answer.headers.get("content-type") === type && answer.arrayBuffer());
  if (!value) throw new Error("the key has become a directory");
  return fromArray(new Uint8Array(value));
}

// A cursor just before the names that start with `stem`.
function before(stem) {
  const points = [...stem];
  const last = points.pop()?.codePointAt(0);
  return points.join("") + (last ? `${String.fromCodePoint(last === 0xe000 ? 0xd7ff : last - 1)}\u{10ffff}` : "");
}

const v2 = {
  // The API lists directories, so a prefix is a directory and a cursor in it.
  async page(wanted, after, limit, signal) {
    const home = viewer.readableDirectory;
    if (!home) return { entries: [], next: null };
    const prefix = home.startsWith(rooted(wanted)) ? home : rooted(wanted);
    const isPossible = prefix.startsWith(home) && !hasOddSegment(prefix) && toText(prefix + (after ?? "")) !== null;
    if (!isPossible) return { entries: [], next: null };
    const directory = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    const cursor = after ? toText(after.slice(directory.length)) : before(toText(prefix.slice(directory.length)));
    const query = `&recursive=true&hidden=true&limit=${limit}&after=${encodeURIComponent(cursor ?? "")}`;
    const told = await v2Read(directory, query, signal);
    const all = (told.node?.nodes ?? []).map(v2Entry);
    const next = told.next == null ? null : directory + fromText(told.next);
    // A directory is an entry only if it expires or nothing else shows that it exists.
    const isImplied = ({ key, isDirectory, ttl }, at) =>
      isDirectory && ttl == null && all[at + 1]?.key.startsWith(key);
    const entries = all.filter((entry, at) => entry.key.startsWith(prefix) && !isImplied(entry, at));
    return { entries, next: next && (next < prefix || next.startsWith(prefix)) ? next : null };
  },

  past: folder => folder + fromText("\u{10ffff}"),

  // The name of a key in the v2 API.
  stored: rooted,

  // The URL of any other name would lead to a different key.
  canAddress: key => toText(key) !== null && !hasOddSegment(`${rooted(key)}/`),

  isDirectory: async (key, signal) => Boolean((await v2Read(key, "&limit=1", signal)).node?.dir),

  async get(key, signal) {
    const { node } = await v2Read(key, "&limit=1", signal);
    if (!node || node.dir) return null;
    return { ...v2Entry(node), ...node.value.includes("\ufffd") && { value: await exactValue(node.key, signal) } };
  },
};

// redis.js adds the Redis databases.
const keyspaces = { v2, v3 };

// The key of the other keyspace that somebody may have meant, with or without a leading slash.
async function elsewhere(space, key, signal) {
  if (isRedis(space)) return null;
  const other = space === "v2" ? "v3" : "v2";
  const names = other === "v2" ? [rooted(key)] : [rooted(key), rooted(key).slice(1)];
  for (const name of viewer[other] ? names.filter(keyspaces[other].canAddress) : []) {
    const { entries: [first] } = await keyspaces[other].page(name, "", 1, signal);
    if (first?.key === name) {
      return [`Not in ${space}, but it exists in the ${other} keyspace: `, keyLink(other, name)];
    }
  }
  return null;
}
