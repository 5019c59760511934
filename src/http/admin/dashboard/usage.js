"use strict";
// The Usage tab. It reads the keys a page at a time and adds up their sizes here, so the node
// does no more at once than for any other listing.

const USAGE_PAGE_KEYS = 5000;
// A scan pauses after this much of each keyspace, until the operator continues it.
const USAGE_KEYS = 250000;
const USAGE_BYTES = 128e6;
const SHOWN_PREFIXES = 15;
const SHOWN_SUBPREFIXES = 6;
const SHOWN_LARGEST = 10;

// `below` has the next level. `loose` has the keys that end before it, by their stems. A stem is a
// name up to the first word or digit of its level, such as "session" for "session_17".
const newTally = stem => ({ keys: 0, size: 0, common: null, stem, below: new Map(), loose: new Map() });
const STEM = /^[^A-Za-z\d\x80-\xff]*(?:[A-Za-z\x80-\xff]+|\d)?/;

// Adds a key to a prefix, and to `depth` levels below it. A level ends at a slash or a colon.
function tally(group, key, size, start, depth) {
  group.keys += 1;
  group.size += size;
  group.common = commonPrefix(group.common ?? key, key);
  if (depth === 0) return;
  const rest = key.slice(start);
  const [part] = rest.match(/^[/:]*[^/:]+[/:]/) ?? [];
  const stem = key.slice(0, start) + rest.match(STEM)[0];
  const [level, name] = part ? [group.below, key.slice(0, start + part.length)] : [group.loose, stem];
  if (!level.has(name)) level.set(name, newTally(stem));
  tally(level.get(name), key, size, name.length, part ? depth - 1 : 0);
}

class UsageScan {
  total = newTally();
  largest = [];
  after = "";
  rounds = 1;

  constructor(space, prefix) {
    Object.assign(this, { space, prefix: space === "v2" ? rooted(prefix) : prefix });
  }

  get isDone() {
    return this.after === null;
  }

  get isRunning() {
    return !this.isDone && this.total.keys < this.rounds * USAGE_KEYS && this.total.size < this.rounds * USAGE_BYTES;
  }

  async step(signal) {
    const { entries, next } = await keyspaces[this.space].page(this.prefix, this.after, USAGE_PAGE_KEYS, signal);
    const sized = entries.map(({ key, value }) => ({ key, size: key.length + value.length }));
    sized.forEach(({ key, size }) => tally(this.total, key, size, this.prefix.length, 3));
    this.largest = bySize([...this.largest, ...sized]).slice(0, SHOWN_LARGEST);
    this.after = next;
  }
}

const bySize = items => items.sort((one, other) => other.size - one.size);

// One group for several that have the same stem. Its prefix does not end within a number.
function mergeTallies(groups) {
  const [{ stem }] = groups;
  const total = field => groups.reduce((count, group) => count + group[field], 0);
  const common = wholeCharacters(groups.map(group => group.common).reduce(commonPrefix));
  return { ...newTally(stem), keys: total("keys"), size: total("size"), prefix: max(stem, common.replace(/\d+$/, "")) };
}

// The largest groups below one. A level that holds everything, such as /registry/, is skipped.
// Groups with the same stem become one if they are too many to list.
function largestBelow(group, most) {
  const [only] = group.below.values();
  if (only?.keys === group.keys && only.below.size > 0) return largestBelow(only, most);
  const loose = new Map(group.loose);
  const isLarge = ({ size }) => size * most >= group.size;
  const levels = [...group.below.values()];
  const small = [...Map.groupBy(levels.filter(each => !isLarge(each)), ({ stem }) => stem)].flatMap(([stem, family]) => {
    if (family.length <= most) return family;
    if (loose.has(stem)) family.push(loose.get(stem));
    loose.delete(stem);
    return mergeTallies(family);
  });
  const stems = [...loose.values()].filter(({ keys }) => keys > 1).map(each => mergeTallies([each]));
  return bySize([...levels.filter(isLarge), ...small, ...stems]).slice(0, most);
}

function drawUsage(scan) {
  const { space, total } = scan;
  const row = (name, { keys, size }) => [name, number(keys), bytes(size),
    [element("meter", { value: String(size / total.size) }), ` ${(100 * size / total.size).toFixed(1)} %`]];
  const named = (group, style) => {
    const prefix = group.prefix ?? group.common.replace(/[^/:]*$/, "");
    return row(element("span", { class: style }, link(brief(prefix), "usage", { space, prefix })), group);
  };
  const groups = largestBelow(total, SHOWN_PREFIXES);
  const rows = groups.flatMap(group => [named(group), ...largestBelow(group, SHOWN_SUBPREFIXES)
    .filter(({ keys }) => keys < group.keys).map(each => named(each, "nested"))]);
  const rest = field => groups.reduce((left, group) => left - group[field], total[field]);
  if (rows.length > 0 && rest("keys") > 0) rows.push(row(element("i", {}, "all others"), { keys: rest("keys"), size: rest("size") }));
  const state = scan.isRunning ? "still reading." : "the scan has paused to limit the load. ";
  return element("article", {},
    element("h3", {}, badge(space), ` ${counted(total.keys, "key")}, ${bytes(total.size)} `,
      total.keys > 0 && link("browse", "keys", { space, prefix: scan.prefix })),
    !scan.isDone && warning(`Partial, up to ${brief(scan.after)}: ${state}`,
      !scan.isRunning && element("button", { "data-scan": "continue" }, "Continue")),
    element("div", { class: "columns" },
      rows.length > 0 && table({ "largest prefixes": "name", keys: "medium", size: "short", share: "share" }, rows),
      total.keys > 0 && table({ "largest keys": "name", size: "short" }, scan.largest.map(({ key, size }) =>
        [key.endsWith("/") && space === "v2" ? brief(key) : keyLink(space, key), bytes(size)]))));
}

// The paused scans that "Continue" hands to the next view.
let continued = null;

view("usage", "usage", (parameters, signal) => {
  const scans = continued ?? spacesOf(parameters).map(space => new UsageScan(space, parameters.prefix ?? ""));
  continued = null;
  $("usage").onclick = ({ target: { dataset } }) => {
    if (!dataset.scan) return;
    if (dataset.scan === "continue") continued = scans;
    continued?.forEach(scan => scan.rounds += 1);
    reopen();
  };
  return async () => {
    const until = Date.now() + 1000;
    for (const scan of scans) while (scan.isRunning && Date.now() < until) await scan.step(signal);
    const isBusy = scans.some(({ isRunning }) => isRunning);
    const content = [
      element("div", { class: "bar" }, parents("usage", parameters),
        !isBusy && element("button", { "data-scan": "again" }, "Scan again")),
      unlistedRedisKeys(parameters),
      scans.toSorted((one, other) => other.total.size - one.total.size).map(drawUsage),
      remark("Sizes are names plus current values; an empty v2 directory counts as a key. "
        + "Uncompacted v3 history and the store's own records take more space."),
    ];
    return { content, isBusy, isFinal: !isBusy };
  };
});
