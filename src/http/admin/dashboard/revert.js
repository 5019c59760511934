"use strict";
// Shows the commands that put back the keys of a change. Clients may write between the moment that a
// command is shown and the moment that it runs, so each command itself leaves later writes alone.

// A command names at most this many keys one by one, which is as many as a transaction has by default.
const NAMED_KEYS = 128;
// Deletions with at most this pause between them are one burst.
const BURST_PAUSE_MS = 10000;
// The search for the start of a burst gives up after this long.
const BURST_SEARCH_MS = 10000;

// One word for bash or zsh. Text stays text, and has no character that a terminal would act on or hide.
function shellWord(data) {
  if (/^[\w/:.-]+$/.test(data)) return data;
  if (isPlain(data)) return `'${toText(data).replaceAll("'", "'\\''")}'`;
  return `$'${escaped(data).replace(/['!]/g, byte => `\\x${hex(byte)}`)}'`;
}

// A separate word that begins with a dash would be taken for another option.
const shellOption = (name, value) => `--${name}${value.startsWith("-") ? "=" : " "}${shellWord(value)}`;

// No argument can hold a zero byte, but a pattern can exclude all other bytes.
const literalPattern = key => key.replace(/[*?[\\]/g, "\\$&").replaceAll("\0", "[^\x01-\xff]");

const prefixOption = prefix =>
  prefix.includes("\0") ? shellOption("pattern", `${literalPattern(prefix)}*`) : shellOption("prefix", prefix);

function revertCommand({ prefix, keys }, { revision, puts }) {
  const selection = keys?.map(key => shellOption("pattern", literalPattern(key))).join(" ") ?? prefixOption(prefix);
  const cluster = viewer.clientUrl ? ` ${shellOption("endpoints", fromText(viewer.clientUrl))}` : "";
  return `gryadkactl revert${cluster} ${selection} --to ${revision - 1n} ${puts > 0 ? `--keep-after ${revision}` : "--deleted-only"}`;
}

// The first keys that a revision has changed in some ranges.
async function changedKeys(ranges, revision, limit) {
  if (ranges.length === 0) return [];
  const { changes, next, oldest } = await readChanges(ranges, { first: revision, last: revision, limit });
  if (max(next + 1n, oldest) > revision) throw new Error(`Revision ${revision} cannot be read. It may have been compacted.`);
  return changes.flatMap(({ entries }) => entries.map(({ key }) => key));
}

// The longest prefix of all keys that a change has in some ranges. It lists only a few of them, so
// this looks for others on both sides of the prefix until there are none.
async function changedPrefix(ranges, { revision, entries }) {
  let prefix = entries[0].key;
  for (let keys = entries.map(({ key }) => key); keys.length > 0;) {
    prefix = keys.reduce(commonPrefix, prefix);
    const outside = ranges.flatMap(([from, to]) => [[from, min(to, prefix)], [max(from, prefixEnd(prefix)), to]]);
    keys = await changedKeys(outside.filter(([from, to]) => from < to), revision, 1);
  }
  return toText(entries[0].key) === null ? prefix : wholeCharacters(prefix);
}

// Selects the keys of a change and no others, as { prefix } or { keys }. Null if neither can.
async function changedScope(ranges, change) {
  const { revision, puts, deletes } = change;
  const isLarge = puts + deletes > NAMED_KEYS;
  if (isLarge || puts === 0 && deletes > 1) {
    const prefix = await changedPrefix(ranges, change);
    const hasOthers = await countKeys(readable(prefix), undefined, revision) > puts;
    // Keys that merely begin with the same letters are better named.
    const isDirectory = prefix.includes("/", 1) && readsWholly(prefix);
    if (!hasOthers && (isLarge || isDirectory)) return { prefix };
  }
  return isLarge ? null : { keys: await changedKeys(ranges, revision, NAMED_KEYS) };
}

// Finds the first of the deletions that led up to one, such as those of a loop. The burst began after
// a pause, or after a write of one of its keys, because a revert to an earlier revision would lose that write.
async function findBurst(ranges, change) {
  const burst = { start: change, deletes: 0, isPartial: false };
  const deleted = new Set();
  const deadline = Date.now() + BURST_SEARCH_MS;
  let hasUnlistedKeys = false;
  for (let last = change.revision; Date.now() < deadline;) {
    const { changes, next, oldest } = await readChanges(ranges, { first: 1n, last, limit: NAMED_KEYS });
    for (const each of changes) {
      const { time, puts, deletes, entries } = each;
      hasUnlistedKeys ||= puts + deletes > entries.length;
      const mayWriteItsKey = puts > 0 && (hasUnlistedKeys || entries.some(({ key }) => deleted.has(key)));
      if (mayWriteItsKey || !time || burst.start.time - time > BURST_PAUSE_MS) return burst;
      if (puts > 0) continue;
      entries.forEach(({ key }) => deleted.add(key));
      Object.assign(burst, { start: each, deletes: burst.deletes + deletes });
    }
    if (next < oldest) return burst;
    last = next;
  }
  return { ...burst, isPartial: true };
}

function drawCommand(command) {
  const text = block(command);
  const copy = ({ target }) => {
    getSelection().selectAllChildren(text);
    // Unlike the clipboard API, this also works without https.
    if (document.execCommand("copy")) target.textContent = "Copied";
  };
  return element("div", { class: "command" }, text, button("Copy", copy));
}

function describeScope({ prefix, keys }) {
  const name = key => element("b", { class: "key" }, brief(key));
  if (keys) return keys.length === 1 ? ["the key ", name(keys[0])] : element("b", {}, `its ${number(keys.length)} keys`);
  return prefix ? ["the keys that start with ", name(prefix)] : element("b", {}, "all v3 keys");
}

function drawRevert(heading, scope, change) {
  const { revision, time, puts } = change;
  const when = `before revision ${revision}${time ? `, at ${moment(time)}` : ""}`;
  return [
    element("h3", {}, heading),
    puts > 0 ? element("p", {}, "This puts ", describeScope(scope), ` back to ${when}. Keys that were written or deleted later stay as they are:`)
      : element("p", {}, "This brings back ", describeScope(scope), ` from ${when}. Keys that exist stay as they are:`),
    drawCommand(revertCommand(scope, change)),
    !scope.keys && !readsWholly(scope.prefix) && warning("This user may not read all of these keys. Search for a longer prefix first."),
  ];
}

function drawBurst(prefix, { start, deletes, isPartial }) {
  return [
    drawRevert(`The whole burst: ${counted(deletes, "deletion")} up to this one`, { prefix }, start),
    isPartial && warning(`The burst may have begun earlier. To search on, open this dialog at revision ${start.revision}.`),
  ];
}

// Shows how to undo a change, and how to do so for its burst of deletions or for the prefix that is listed.
async function showRevert(listed, change) {
  const scope = await changedScope(readable(listed), change);
  const around = listed || change.entries[0].key.replace(/[^/:]*$/, "");
  const burst = change.puts === 0 && await findBurst(readable(around), change);
  return showDialog("Revert", [
    scope ? drawRevert("The keys of this change", scope, change)
      : warning("No prefix has only the keys of this change. To revert a prefix with all its keys, search for it."),
    burst && burst.start.revision < change.revision ? drawBurst(around, burst)
      : listed !== "" && listed !== scope?.prefix && drawRevert("All keys in your search", { prefix: listed }, change),
    remark("Each command shows what it would do, and writes only if you add --yes. It leaves keys with leases alone. ",
      "Pass your login and certificates as for any gryadkactl command."),
  ]);
}
