"use strict";
// Finds the latest changes of some ranges of v3 keys. A change is what one revision did to them:
// { revision, time, puts, deletes, entries }. A deleted entry has version 0, and values are cut short.

// A search shows what it has found after this long, and then goes on.
const SEARCH_TURN_MS = 500;

// The revision in a parameter of the URL, or 0.
const toRevision = text => /^\d{1,19}$/.test(text) ? BigInt(text) : 0n;

const kindOf = ({ version }) => version === 0 ? "deleted" : version === 1 ? "created" : "set";
const kindBadge = entry => element("span", { class: `badge ${kindOf(entry)}` }, kindOf(entry));
const drawTime = time => time ? element("time", { title: new Date(time).toISOString() }, moment(time)) : "-";

// The `oldest` and the `newest` revision of the history.
async function readExtent([first], signal) {
  const told = await gateway("dashboard/changes", { ...span(...first), serializable: readsLocally() }, signal);
  return { oldest: BigInt(told.oldest), newest: BigInt(told.newest) };
}

// One page of a range. If the node stops within a revision, the rest of that revision is read too.
async function readWholeRevisions(request, signal) {
  let told = await gateway("dashboard/changes", request, signal);
  const { revisions } = told;
  while (told.resume) {
    told = await gateway("dashboard/changes", { ...request, min_mod_revision: told.next, resume: told.resume }, signal);
    revisions.push(...told.revisions);
  }
  return { ...told, revisions };
}

// Adds up the responses for several ranges, to one change for each revision.
function mergeChanges(parts, limit) {
  const merged = new Map();
  for (const { revision, time_ms: time, puts, deletes, kvs } of parts.flatMap(part => part.revisions)) {
    const other = merged.get(revision) ?? { puts: 0, deletes: 0, entries: [] };
    const entries = [...other.entries, ...kvs.map(v3Entry)].slice(0, limit);
    merged.set(revision, { revision: BigInt(revision), time, puts: other.puts + puts, deletes: other.deletes + deletes, entries });
  }
  return [...merged.values()];
}

// The changes from `last` back to `first`, with up to `limit` entries each. The node does a bounded
// amount of work, so they are only those after `next`.
async function readChanges(ranges, { first, last, limit }, signal) {
  const request = { min_mod_revision: first, max_mod_revision: last, limit, serializable: true };
  const parts = await mapFew(ranges, each => readWholeRevisions({ ...span(...each), ...request }, signal));
  const [next, oldest] = ["next", "oldest"].map(field => parts.map(part => BigInt(part[field])).reduce(max));
  const changes = mergeChanges(parts, limit).filter(({ revision }) => revision > next);
  return { next, oldest, changes: changes.sort((one, other) => Number(other.revision - one.revision)) };
}

// Walks back through the history until it has a page.
class ChangeSearch {
  // All changes after `last`, up to `top`.
  changes = [];
  top = 0n;
  last = 0n;
  oldest = 1n;
  // The result before the latest revisions came. The walk takes it over when it gets there.
  earlier = null;

  // A page has about `rows` entries, at most `limit` of one revision, and none after `until`.
  constructor(ranges, { rows, limit, until }) {
    Object.assign(this, { ranges, rows, limit, until });
  }

  get isBusy() {
    return this.last >= this.oldest && this.pageLength === 0;
  }

  // The `until` of the next page, if there may be one.
  get older() {
    return !this.isBusy && this.last >= this.oldest && this.last;
  }

  get isCompacted() {
    return this.oldest > 2n;
  }

  // How many changes fill the page; 0 if there are too few.
  get pageLength() {
    let room = this.rows;
    return this.changes.findIndex(({ entries }) => (room -= entries.length || 1) <= 0) + 1;
  }

  async advance(signal) {
    const deadline = Date.now() + SEARCH_TURN_MS;
    if (!this.isBusy) this.catchUp(await readExtent(this.ranges, signal));
    // A page that is on the screen is replaced only by a complete one.
    while (this.isBusy && (this.earlier || Date.now() < deadline)) await this.step(signal);
    this.changes = this.changes.filter(({ revision }) => revision >= this.oldest);
    const [surplus] = this.changes.splice(this.pageLength || Infinity);
    this.last = surplus?.revision ?? this.last;
    this.earlier = null;
  }

  catchUp({ oldest, newest }) {
    const { changes, top, last } = this;
    const start = min(this.until || newest, newest);
    this.oldest = oldest;
    if (start === top) return;
    this.earlier = top > 0n && top < start ? { changes, top, last } : null;
    Object.assign(this, { changes: [], top: start, last: start });
  }

  async step(signal) {
    const { last, limit, earlier } = this;
    const first = (earlier?.top ?? 0n) + 1n;
    const { changes, next, oldest } = await readChanges(this.ranges, { first, last, limit }, signal);
    Object.assign(this, { changes: [...this.changes, ...changes], last: next, oldest });
    if (this.last === earlier?.top) {
      Object.assign(this, { changes: [...this.changes, ...earlier.changes], last: earlier.last, earlier: null });
    }
  }
}

// What follows a page of changes: the links to other pages, or why there are none.
function historyEnd(search, tab, parameters) {
  const { isBusy, older, isCompacted, last } = search;
  const end = isCompacted ? "Earlier history has been compacted." : "There are no earlier changes.";
  return element("div", { class: "bar", "data-id": "end" },
    remark(isBusy ? `Searching, at revision ${last}…` : !older && end),
    element("span", { class: "pager" }, parameters.until && link("newest", tab, { ...parameters, until: 0 }),
      older && element("a", { href: fragment(tab, { ...parameters, until: older }), rel: "next", "data-id": "older" }, "older →")));
}
