"use strict";
// Shows the commands that put back the keys of a change. They must cover no other key, because they
// also undo all later changes.

// A command names at most this many keys one by one, which is as many as a transaction has by default.
const NAMED_KEYS = 128;

// One word for bash or zsh. It is printable ASCII, so it survives any terminal and locale.
function shellWord(data) {
  if (/^[\w/:.-]+$/.test(data)) return data;
  if (/^[ -~]*$/.test(data)) return `'${data.replaceAll("'", "'\\''")}'`;
  return `$'${data.replace(/[^\w/:.-]/g, byte => `\\x${hex(byte)}`)}'`;
}

// A separate word that begins with a dash would be taken for another option.
const shellOption = (name, value) => `--${name}${value.startsWith("-") ? "=" : " "}${shellWord(value)}`;

// No argument can hold a zero byte, but a pattern can exclude all other bytes.
const literalPattern = key => key.replace(/[*?[\\]/g, "\\$&").replaceAll("\0", "[^\x01-\xff]");

const prefixOption = prefix =>
  prefix.includes("\0") ? shellOption("pattern", `${literalPattern(prefix)}*`) : shellOption("prefix", prefix);

function revertCommand({ prefix, keys }, revision) {
  const selection = keys?.map(key => shellOption("pattern", literalPattern(key))).join(" ") ?? prefixOption(prefix);
  const cluster = viewer.clientUrl ? ` ${shellOption("endpoints", fromText(viewer.clientUrl))}` : "";
  return `gryadkactl revert${cluster} ${selection} --to ${revision}`;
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
  return prefix;
}

// Whether some ranges have a key that was created after a revision.
async function hasKeysSince(ranges, revision) {
  const later = { min_create_revision: revision + 1n, keys_only: true, limit: 1 };
  const parts = await mapFew(ranges, ([from, to]) => range({ ...span(from, to), ...later }));
  return parts.some(({ entries }) => entries.length > 0);
}

// Selects the keys of a change and no others, as { prefix } or { keys }. Null if neither can. With
// `isShared`, the prefix of a deletion has gained keys since, which only --deleted-only leaves alone.
async function changedScope(ranges, change) {
  const { revision, puts, deletes } = change;
  const isLarge = puts + deletes > NAMED_KEYS;
  if (isLarge || puts === 0 && deletes > 1) {
    const prefix = await changedPrefix(ranges, change);
    const hasOthers = await countKeys(readable(prefix), undefined, revision) > puts;
    const isShared = await hasKeysSince(readable(prefix), revision);
    // Keys that merely begin with the same letters are better named.
    const isDirectory = prefix.includes("/", 1) && readsWholly(prefix);
    if (!hasOthers && (isLarge ? !isShared || puts === 0 : !isShared && isDirectory)) return { prefix, isShared };
  }
  return isLarge ? null : { keys: await changedKeys(ranges, revision, NAMED_KEYS) };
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

function drawRevert(heading, scope, { revision, time }) {
  const command = revertCommand(scope, revision - 1n);
  return [
    element("h3", {}, heading),
    ...scope.isShared ? [element("p", {}, "Of ", describeScope(scope), ", some have been written since.")] : [
      element("p", {}, "This puts ", describeScope(scope), ` back to before revision ${revision}${time ? `, at ${moment(time)}` : ""}:`),
      drawCommand(command),
    ],
    element("p", {}, "This only brings back those that have been deleted since:"),
    drawCommand(`${command} --deleted-only`),
    !scope.keys && !readsWholly(scope.prefix) && warning("This user may not read all of these keys. Search for a longer prefix first."),
  ];
}

// Shows how to undo a change, and how to undo all changes since then in the prefix that is listed.
async function showRevert(listed, change) {
  const scope = await changedScope(readable(listed), change);
  return showDialog("Revert", [
    scope ? drawRevert("The keys of this change", scope, change)
      : warning("No prefix has only the keys of this change. To revert a prefix with all its keys, search for it."),
    listed !== "" && listed !== scope?.prefix
      && drawRevert("All keys in your search, whoever has changed them since", { prefix: listed }, change),
    remark("Each command shows what it would do, and writes only if you add --yes. It leaves keys with leases alone. ",
      "Pass your login and certificates as for any gryadkactl command."),
  ]);
}
