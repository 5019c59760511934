"use strict";
// Deletes or restores one key after a confirmation. For a prefix, it only shows the command.

const CHANGED_MEANWHILE = "The key has changed in the meantime. This is its current state.";

function lockWarning(entry) {
  return mayBeLock(entry) && warning(`This key has a ${entry.lease ? "lease" : "TTL"}, so it may be a lock. `,
    "Its holder will not know that it was deleted, and may keep working while another client takes the lock.");
}

async function deleteKey(entry) {
  const { space, key } = entry;
  for (let seen = entry; seen; seen = await keyspaces[space].get(key)) {
    const content = [
      keyTitle(space, key), seen !== entry && warning(CHANGED_MEANWHILE), lockWarning(seen), drawBytes(seen.value),
      remark(space === "v3" && !seen.lease ? "You can restore it until the history is compacted." : "This cannot be undone."),
    ];
    if (!await showDialog("Delete this key?", content, "Delete", "danger")) return;
    if (await write({ space, key, seen, value: null })) return showWritten(`Deleted ${brief(key)}.`);
  }
  showWritten(`${brief(key)} no longer exists.`);
}

// The rule for leases is that of `gryadkactl revert`.
function whyNotRestored(past, current) {
  if (past?.value === current?.value && past?.lease === current?.lease) return "The key is already as it was then.";
  return (past?.lease || current?.lease)
    && "This key has or had a lease, so it is left alone. Only its owner may create or remove a lock or a registration.";
}

// Makes a v3 key what it was at a revision. `undone` is the entry of the change that is taken back, if any.
async function restoreKey(key, revision, undone) {
  const past = await v3.get(key, undefined, revision);
  for (let isRetry = false; ; isRetry = true) {
    const seen = await v3.get(key);
    const [title, difference] = [keyTitle("v3", key), comparison(["now", seen], [`revision ${revision}`, past])];
    const obstacle = whyNotRestored(past, seen);
    if (obstacle) return showDialog("Nothing to restore", [title, warning(obstacle), difference]);
    const hasLater = undone && (seen ? seen.modified !== undone.modified : undone.version > 0);
    const content = [
      title, isRetry && warning(CHANGED_MEANWHILE), hasLater && warning("This also undoes the key's later changes."),
      !past && warning("The key did not exist then, so it will be deleted."), difference,
    ];
    if (!await showDialog("Put this key back?", content, ...past ? ["Restore"] : ["Delete", "danger"])) return;
    if (await write({ space: "v3", key, seen, value: past?.value ?? null })) {
      return showWritten(`${past ? "Restored" : "Deleted"} ${brief(key)}.`);
    }
  }
}

// ---- A whole prefix ----

// One word for bash or zsh. It is printable ASCII, so it survives any terminal and locale.
function shellWord(data) {
  if (/^[\w/:.-]+$/.test(data)) return data;
  if (/^[ -~]*$/.test(data)) return `'${data.replaceAll("'", "'\\''")}'`;
  return `$'${data.replace(/[^\w/:.-]/g, byte => `\\x${hex(byte)}`)}'`;
}

// A separate word that begins with a dash would be taken for another option.
const shellOption = (name, value) => `--${name}${value.startsWith("-") ? "=" : " "}${shellWord(value)}`;

function revertCommand(prefix, revision) {
  // No argument can hold a zero byte, but a pattern can exclude all other bytes.
  const pattern = `${prefix.replace(/[*?[\\]/g, "\\$&").replaceAll("\0", "[^\x01-\xff]")}*`;
  const keys = prefix.includes("\0") ? shellOption("pattern", pattern) : shellOption("prefix", prefix);
  const cluster = viewer.clientUrl ? ` ${shellOption("endpoints", fromText(viewer.clientUrl))}` : "";
  return `gryadkactl revert${cluster} ${keys} --to ${revision}`;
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

// Shows how to undo a change and all later ones.
function showRevert(prefix, { revision, time }) {
  const command = revertCommand(prefix, revision - 1n);
  const keys = prefix ? ["the keys that start with ", element("b", { class: "key" }, brief(prefix))] : element("b", {}, "all v3 keys");
  return showDialog("Revert a whole prefix", [
    element("p", {}, "This puts ", keys, ` back as they were before revision ${revision}${time ? `, at ${moment(time)}` : ""}:`),
    drawCommand(command),
    element("p", {}, "This only brings back those that have been deleted since:"),
    drawCommand(`${command} --deleted-only`),
    !readsWholly(prefix) && warning("This user may not read all of these keys. Search for a longer prefix first."),
    remark("Both show what they would do, and write only if you add --yes. They leave keys with leases alone. ",
      "Pass your login and certificates as for any gryadkactl command."),
  ]);
}
