"use strict";
// The Locks and Leases tabs. The store has no list of locks, and any key that expires may be one.
// The forms of well-known locks decide only how a key is grouped and described.

const SHOWN_LOCKS = 20;
const SHOWN_CONTENDERS = 10;
const SEARCH_PAGE_KEYS = 5000;
// The search for locks ends after this many keys of each keyspace.
const SEARCHED_KEYS = 500000;
// A store may have any number of values that expire, so only this many of their names are kept.
const KEPT_NAMES = 5000;
const PAGE_LEASES = 25;
const SHOWN_LEASE_KEYS = 200;

// What the holder of a gryadkactl lock has published, or null if the entry is no such lock.
function claimant({ ttl, value }) {
  if (ttl == null || value[0] !== "{") return null;
  try {
    const { holder, id } = JSON.parse(toText(value));
    return typeof holder === "string" && /^[0-9a-f]{32}$/.test(id) ? fromText(holder) : null;
  } catch {
    return null;
  }
}

const mayBeLock = ({ lease, ttl, isDirectory }) => !isDirectory && (Boolean(lease) || ttl != null);

const isNamedLikeLock = name => /lock|mutex|leader/i.test(name);

// In etcd's locks and elections, each contender puts NAME/LEASE.
const isContender = ({ key, lease }) => Boolean(lease) && key.endsWith(`/${lease}`);
const isWellKnown = entry => isContender(entry) || entry.space === "v2" && claimant(entry) !== null;

// The waiters for a v2 lock are listed in a hidden key beside it.
const isWaiterList = ({ space, key }) => space === "v2" && /\/_lock-queue\.[^/]*$/.test(key);

// The lock that an entry may hold or wait for.
function lockName(entry) {
  if (isContender(entry)) return entry.key.slice(0, -entry.lease.length);
  return mayBeLock(entry) && !isWaiterList(entry) ? entry.key : null;
}

// etcd's locks have no value, and `gryadkactl v3 lock` names its process.
const isProclamation = ({ value }) => !/^(pid \d+ on \S*)?$/.test(value);

// Passes over a keyspace again and again, a page at a time, and counts each lock's contenders.
class LockSearch {
  names = new Map();
  // The names that have a well-known form. In v3, these are queues, and the others are single keys.
  wellKnown = new Set();
  // The names whose contenders were seen to have values: elections and service registrations.
  valued = new Set();
  isFirstPass = true;
  isPartial = false;
  // Whether names were left out for lack of room.
  isCrowded = false;
  searched = 0;
  after = "";
  // A later pass over v3 asks only for keys that were written since the previous one began.
  since = 0n;
  began = 0n;
  // When this pass began, and when the last complete one did.
  passTime = null;
  coveredTime = null;

  constructor(space, prefix) {
    Object.assign(this, { space, prefix });
  }

  async step(signal) {
    if (!this.after) this.passTime = Date.now();
    const { entries, next } = await (this.space === "v3" ? this.v3Page(signal)
      : keyspaces[this.space].page(this.prefix, this.after, SEARCH_PAGE_KEYS, signal));
    for (const entry of entries.filter(lockName)) {
      const name = lockName(entry);
      if (isWellKnown(entry)) this.wellKnown.add(name);
      else if (this.names.size >= KEPT_NAMES && !this.names.has(name) && !isNamedLikeLock(name)) {
        this.isCrowded = true;
        continue;
      }
      this.names.set(name, isContender(entry) ? (this.names.get(name) ?? 0) + 1 : 1);
    }
    this.searched += entries.length;
    this.after = next;
    if (next && this.searched < SEARCHED_KEYS) return;
    this.isPartial ||= Boolean(next);
    this.coveredTime = this.passTime;
    Object.assign(this, { isFirstPass: false, searched: 0, after: "", since: this.began, began: 0n });
  }

  async v3Page(signal) {
    const entries = [];
    for (const [from, to] of readable(this.prefix, this.after)) {
      const request = { ...span(from, to), keys_only: true, limit: SEARCH_PAGE_KEYS, min_mod_revision: this.since + 1n };
      const found = await range(request, signal);
      this.began ||= found.revision;
      entries.push(...found.entries);
      if (found.more) return { entries, next: entries.at(-1).key };
    }
    return { entries, next: null };
  }

  // The contenders in order, of which the first is the holder, and their number.
  async read(name, signal) {
    const isQueue = this.space === "v3" && this.wellKnown.has(name);
    const queue = await (isQueue ? v3Queue(name, signal) : singleKey(this.space, name, signal));
    if (queue.count > 0) this.names.set(name, queue.count);
    else this.names.delete(name);
    if (queue.count > 0 && (isQueue || isWellKnown(queue.entries[0]))) this.wellKnown.add(name);
    else this.wellKnown.delete(name);
    const hasValues = isQueue && queue.count > 0 && queue.entries.some(isProclamation);
    if (hasValues) this.valued.add(name);
    else this.valued.delete(name);
    return { space: this.space, name, hasValues, isKnown: this.wellKnown.has(name), ...queue };
  }
}

// A user who may read only part of a queue cannot tell who holds the lock.
async function v3Queue(name, signal) {
  if (!readsWholly(name)) return { count: 0 };
  return range({ ...span(name, prefixEnd(name)), sort_target: "CREATE", sort_order: "ASCEND", limit: SHOWN_CONTENDERS }, signal);
}

async function singleKey(space, name, signal) {
  const entry = await keyspaces[space].get(name, signal);
  return entry && mayBeLock(entry) ? { entries: [entry], count: 1 } : { count: 0 };
}

// gryadkactl queues in v3 with such a lease ID if it also takes the v2 lock, which has the fencing token.
const alsoTakesV2 = ({ lease }) => /^76326c[0-9a-f]{10}$/.test(lease);

// Makes one lock of a v2 lock and the v3 queue in front of it.
function joinKeyspaces(locks) {
  const v2Name = ({ name }) => `/${name.split("/").filter(Boolean).join("/")}`;
  const queues = locks.filter(({ isKnown, entries }) => isKnown && alsoTakesV2(entries[0]));
  const queueOf = ({ space, name, isKnown }) => space === "v2" && isKnown && queues.find(queue => v2Name(queue) === name);
  const joined = locks.map(queueOf);
  return locks.map((lock, at) => {
    const queue = joined[at];
    return queue ? { ...lock, hasQueue: true, count: queue.count, entries: queue.entries.with(0, lock.entries[0]) } : lock;
  }).filter(lock => !joined.includes(lock));
}

function drawLock({ space, name, entries, count, hasValues, isKnown, hasQueue }, times) {
  const kind = !isKnown ? `key with a ${space === "v3" ? "lease" : "TTL"}: a lock, or else a value that expires`
    : space === "v2" ? `gryadkactl lock or election${hasQueue ? `, ${number(count - 1)} waiting` : ""}`
    : hasValues ? `election or service registration, ${counted(count, "key")}` : `lock, ${number(count - 1)} waiting`;
  const rows = entries.map((entry, at) => [
    at === 0 ? element("b", { class: "good" }, hasValues ? "oldest (leader)" : "holder")
      : `${hasValues ? "next" : "waiter"} ${at}`,
    keyLink(entry.space, entry.key, oneLine((entry.space === "v2" ? claimant(entry) ?? entry.value : entry.value) || entry.key, 200)),
    entry.lease ? leaseLink(entry.lease) : "", isRedis(space) || alsoTakesV2(entry) ? "" : String(entry.created), expiry(entry, times),
  ]);
  const columns = { place: "wide words", "value or key": "name", lease: "lease", "fencing token": "wide", expires: "medium" };
  return element("article", { "data-id": `${space} ${name}` },
    element("h3", { class: "key" }, badge(space), " ", link(brief(name), "locks", { space, prefix: name }), " ",
      element("span", { class: "remark" }, kind)),
    table(columns, rows), count > entries.length && remark(`${number(count - entries.length)} more ${hasValues ? "are not shown" : "are waiting"}.`));
}

view("locks", "locks", (parameters, signal) => {
  const searches = spacesOf(parameters).map(space => new LockSearch(space, parameters.prefix ?? ""));
  const known = () => searches.flatMap(search => [...search.names].map(([name, count]) =>
    ({ search, space: search.space, name, count, hasValues: search.valued.has(name), isKnown: search.wellKnown.has(name) })));
  const isSearching = () => searches.some(({ isFirstPass }) => isFirstPass);
  return async () => {
    const until = Date.now() + 1000;
    for (const search of searches) {
      do await search.step(signal); while (search.isFirstPass && Date.now() < until);
    }
    // Locks come first, then longer queues. A name counts as a lock until it has been read.
    const seemsCached = ({ isKnown, name }) => !isKnown && !isNamedLikeLock(name);
    const order = (one, other) => seemsCached(one) - seemsCached(other) ||
      one.hasValues - other.hasValues || other.count - one.count || (one.name < other.name ? -1 : 1);
    const chosen = known().sort(order).slice(0, SHOWN_LOCKS);
    const read = await mapFew(chosen, ({ search, name }) => search.read(name, signal));
    const locks = read.filter(({ count }) => count > 0).sort(order);
    const times = await leaseTimes(locks.flatMap(({ entries }) => entries), signal);
    const hidden = known().length - locks.length;
    const searched = searches.reduce((total, search) => total + search.searched, 0);
    const covered = Math.min(...searches.map(({ coveredTime }) => coveredTime ?? Infinity));
    const content = [
      parents("locks", parameters), unlistedRedisKeys(parameters),
      isSearching() && warning(`Partial: still searching, ${number(searched)} keys so far.`),
      searches.some(({ isPartial }) => isPartial)
        && warning(`Partial: the search ended after ${number(SEARCHED_KEYS)} keys. Enter a longer prefix.`),
      Date.now() - covered > STALE_MS
        && warning(`Locks taken since ${clock(covered)} may be missing. A longer prefix makes the search faster.`),
      joinKeyspaces(locks).map(lock => drawLock(lock, times)),
      searches.some(({ isCrowded }) => isCrowded) ? warning("Many more keys expire, and may be locks. Enter a longer prefix.")
        : hidden > 0 && warning(`Up to ${number(hidden)} more locks are not shown. Enter a longer prefix.`),
      locks.length + hidden === 0 && !isSearching() && remark("No locks or elections found."),
    ];
    // Released locks, or names that turned out not to be locks, have taken the places of others.
    const displacing = read.filter(({ count, hasValues }, at) => count === 0 || hasValues && !chosen[at].hasValues);
    return { content, isBusy: isSearching() || hidden > 0 && displacing.length > chosen.length / 2 };
  };
});

// ---- Leases ----

async function oneLease(id, signal) {
  const isId = /^-?[0-9a-f]{1,16}$/i.test(id);
  const lease = isId ? await readLease(id, true, signal) : null;
  const title = element("p", { class: "parents" }, link("all", "leases"), ` › ${isId ? leaseName(id) : brief(id)}`);
  if (!lease) return [title, warning("This lease does not exist. It may have expired or been revoked.")];
  const { ttl, granted, keys } = lease;
  return [
    title, element("p", {}, `Expires in ${exactSeconds(ttl)}, granted for ${exactSeconds(granted)}, with ${counted(keys.length, "key")}.`),
    keys.length > 0 && table({ key: "name" }, keys.slice(0, SHOWN_LEASE_KEYS).map(key => [keyLink("v3", key)])),
    keys.length > SHOWN_LEASE_KEYS && warning(`Only the first ${SHOWN_LEASE_KEYS} keys are shown.`),
  ];
}

async function leasePage(wanted, signal) {
  let leases;
  try {
    ({ leases = [] } = await gateway("lease/leases", {}, signal));
  } catch (error) {
    if (error.status !== 403) throw error;
    return [warning(`The node rejected the listing: ${error.message}. To see a lease, open one of your `,
      link("keys", "keys"), " and follow its link to the lease.")];
  }
  const all = leases.map(({ ID }) => BigInt(ID)).sort((one, other) => one < other ? -1 : 1);
  const pages = Math.ceil(all.length / PAGE_LEASES);
  const page = Math.max(Math.min(wanted, pages), 1);
  const ids = all.slice((page - 1) * PAGE_LEASES, page * PAGE_LEASES).map(decimal => decimal.toString(16));
  const rows = await mapFew(ids, async id => {
    try {
      const lease = await readLease(id, true, signal);
      return lease && [leaseLink(id), exactSeconds(lease.ttl), exactSeconds(lease.granted), number(lease.keys.length),
        lease.keys.slice(0, 3).flatMap(key => [keyLink("v3", key), "  "])];
    } catch (error) {
      if (!error.isDenied) throw error;
      return [leaseName(id), "", "", "", element("i", {}, "has keys that this user may not read")];
    }
  });
  const columns = { lease: "lease", expires: "duration", granted: "duration", keys: "short", "first keys": "name" };
  return [
    element("div", { class: "bar" }, remark(counted(all.length, "lease"), pages > 1 && `, page ${page} of ${pages}`),
      element("span", { class: "pager" }, page > 1 && link("← previous", "leases", { page: page - 1 }),
        page < pages && link("next →", "leases", { page: page + 1 }))),
    all.length > 0 && table(columns, rows.filter(Boolean)),
  ];
}

view("leases", "leases", ({ id, page }, signal) => async () =>
  ({ content: await (id ? oneLease(id, signal) : leasePage(parseInt(page) || 1, signal)) }));
