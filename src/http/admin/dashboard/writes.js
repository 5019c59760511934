"use strict";
// Writes one key, on the condition that it is still the version that the user saw.

// Null if the listener accepts writes to a keyspace. Whether the user may write is left to the node.
const whyReadOnly = space => space !== "v3" || viewer.v3Writes ? null
  : "To change v3 keys here, start this node with GRYADKA_DASHBOARD_WRITES=true.";

const hasSpace = space => viewer[isRedis(space) ? "redis" : space];

// Whether a keyspace has any keys that this page can reach for the user.
const reaches = space => space === "v3" || (isRedis(space) ? listsRedis(viewer) : viewer.readableDirectory);

// The recommended ones come first.
const writableSpaces = () => ["v3", ...Object.keys(keyspaces).filter(isRedis), "v2"]
  .filter(space => hasSpace(space) && !whyReadOnly(space) && reaches(space));

async function writeV3({ key: name, seen, value }) {
  const key = btoa(name);
  const compare = [{ key, target: "MOD", result: "EQUAL", mod_revision: seen?.modified ?? 0n }];
  const operation = value === null ? { request_delete_range: { key } }
    : { request_put: { key, value: btoa(value), ignore_lease: Boolean(seen?.lease) } };
  return Boolean((await gateway("kv/txn", { compare, success: [operation] })).succeeded);
}

// Raft cannot leave a countdown running, so there it starts again from the time that is left now.
async function ttlParameter({ space, key, seen, value, ttl }) {
  if (ttl) return `&ttl=${ttl}`;
  if (ttl === 0 || value === null || seen?.ttl == null) return "";
  if (!own.isRaft) return "&keepTtl=true";
  return `&ttl=${Math.max((await keyspaces[space].get(key))?.ttl ?? 0, 1)}`;
}

async function writeV2(change) {
  const { space, key, seen, value } = change;
  const query = (seen ? `prevIndex=${seen.modified}` : "prevExist=false") + await ttlParameter(change);
  const request = value === null ? { method: "DELETE" } : {
    method: "PUT", headers: { "content-type": "application/x-www-form-urlencoded" },
    body: `noValueOnSuccess=true&value=${value.replace(/\W/g, byte => `%${hex(byte)}`)}`,
  };
  try {
    return Boolean(await call(`${address(toText(keyspaces[space].stored(key)))}?${query}`, request, response => response.json()));
  } catch (error) {
    if (error.status === 412 || error.told?.errorCode === 100) return false;
    throw error;
  }
}

const REFUSED_ORIGIN = "the node accepts no writes from a page at this address. Open it directly, by an IP address or as "
  + "localhost. A DNS name with dots needs https on the node, and GRYADKA_DASHBOARD_WRITES=true";

// Takes { space, key, seen, value, ttl }, and returns whether the condition held. `seen` is null for
// a key that did not exist, and a `value` of null deletes. A `ttl` of 0 removes the TTL, and none keeps it.
async function write(change) {
  try {
    return await (change.space === "v3" ? writeV3 : writeV2)(change);
  } catch ({ status, told, message }) {
    const reasons = [...new Set([message, told?.cause])].filter(Boolean);
    const why = status === 403 && reasons.some(each => each.startsWith('Origin "')) ? REFUSED_ORIGIN : reasons.join(": ");
    const hint = status === 403 && why !== REFUSED_ORIGIN && isRedis(change.space) ? ` ${REDIS_THROUGH_V2}` : "";
    if (status < 500 && status !== 408 || told?.outcome === "failed") throw new Error(`Nothing was written: ${why}.${hint}`);
    const advice = "It is safe to try again, because each write checks the key's version.";
    throw Object.assign(new Error(`The write may or may not have taken effect: ${why}. ${advice}`), { isUnknown: true });
  }
}
