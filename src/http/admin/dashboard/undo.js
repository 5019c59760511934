"use strict";
// Deletes or restores one key after a confirmation.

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
// An undo never overwrites a later write. Only a version that the user picks from the history may do that.
async function restoreKey(key, revision, undone) {
  const past = await v3.get(key, undefined, revision);
  for (let isRetry = false; ; isRetry = true) {
    const seen = await v3.get(key);
    const [title, difference] = [keyTitle("v3", key), comparison(["now", seen], [`revision ${revision}`, past])];
    const obstacle = whyNotRestored(past, seen);
    if (obstacle) return showDialog("Nothing to restore", [title, warning(obstacle), difference]);
    const hasLater = undone && (seen ? seen.modified !== undone.modified : undone.version > 0);
    if (hasLater) {
      const why = warning("The key has changed since, so it is left alone. To replace its current state, open the key and restore a version from its history.");
      return showDialog("A later write is kept", [title, why, difference]);
    }
    const content = [
      title, isRetry && warning(CHANGED_MEANWHILE),
      !past && warning("The key did not exist then, so it will be deleted."), difference,
    ];
    if (!await showDialog("Put this key back?", content, ...past ? ["Restore"] : ["Delete", "danger"])) return;
    if (await write({ space: "v3", key, seen, value: past?.value ?? null })) {
      return showWritten(`${past ? "Restored" : "Deleted"} ${brief(key)}.`);
    }
  }
}
