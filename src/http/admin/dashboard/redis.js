"use strict";
// Shows Redis keys under their own names. They are stored as v2 keys below /redis/, as
// crates/redis-commands/src/key.rs describes. Database 0 is the keyspace "redis", and database 3 is "redis-3".

const REDIS_ROOT = "/redis/";
const REDIS_DATABASES = 16;

/** @param {string | undefined} space */
const isRedis = space => Boolean(space?.startsWith("redis"));

/** @param {string} key */
const escapeRedis = key => key.replace(/[^!-~]|[%/]|^[_.]/g, byte => `%${hex(byte)}`);

/**
 * The key that a stored name stands for, or null if there is none.
 * @param {string} name
 */
function unescapeRedis(name) {
  const key = name === "%" ? "" : name.replace(/%([0-9A-F]{2})/g, unhex);
  return (escapeRedis(key) || "%") === name ? key : null;
}

/**
 * @param {string} space
 * @param {string} directory
 */
function redisDatabase(space, directory) {
  const stored = key => directory + (escapeRedis(key) || "%");
  const named = entry => ({ ...entry, space, key: unescapeRedis(entry.key.slice(directory.length)) });
  return {
    async page(prefix, after, limit, signal) {
      const found = await v2.page(directory + escapeRedis(prefix), after, limit, signal);
      const entries = found.entries.map(named).filter(({ key }) => key !== null);
      // The other databases are directories in that of database 0.
      if (directory !== REDIS_ROOT || !found.next?.startsWith(`${REDIS_ROOT}.db`)) return { entries, next: found.next };
      const rest = await this.page(prefix, `${REDIS_ROOT}.dc`, Math.max(limit - entries.length, 1), signal);
      return { entries: [...entries, ...rest.entries], next: rest.next };
    },
    stored,
    past: folder => v2.past(stored(folder)),
    canAddress: key => v2.canAddress(stored(key)),
    async get(key, signal) {
      const entry = await v2.get(stored(key), signal);
      return entry && named(entry);
    },
  };
}

keyspaces.redis = redisDatabase("redis", REDIS_ROOT);
for (let at = 1; at < REDIS_DATABASES; at++) {
  keyspaces[`redis-${at}`] = redisDatabase(`redis-${at}`, `${REDIS_ROOT}.db${at}/`);
}

// Among the v2 keys, one directory stands for all Redis keys. Its own prefix shows them as stored.
keyspaces.v2 = {
  ...v2,
  async page(prefix, after, limit, signal) {
    const found = await v2.page(prefix, after, limit, signal);
    if (!viewer.redis || rooted(prefix).startsWith(REDIS_ROOT)) return found;
    const isInside = key => key?.startsWith(REDIS_ROOT);
    const first = found.entries.find(({ key }) => isInside(key));
    const entries = found.entries.flatMap(entry => !isInside(entry.key) ? entry
      : entry === first && !isInside(after) ? { space: "v2", key: REDIS_ROOT, value: "", isDirectory: true } : []);
    const end = v2.past(REDIS_ROOT);
    if (!isInside(found.next) || found.next >= end) return { entries, next: found.next };
    const rest = await this.page(prefix, end, Math.max(limit - entries.length, 1), signal);
    return { entries: [...entries, ...rest.entries], next: rest.next };
  },
};

const REDIS_THROUGH_V2 = "The dashboard reaches Redis keys through the v2 API, so a Redis client may have access to more of them.";

/** @param {{ readableDirectory: string | null }} user */
const listsRedis = ({ readableDirectory }) => readableDirectory !== null && REDIS_ROOT.startsWith(readableDirectory);

/**
 * Explains a listing that cannot cover all Redis keys.
 * @param {{ space?: string }} parameters
 */
function unlistedRedisKeys({ space }) {
  const isPartial = viewer.redis && (!space || isRedis(space)) && !listsRedis(viewer);
  return isPartial && warning("This page cannot list all of this user's Redis keys. ", REDIS_THROUGH_V2);
}

/**
 * The databases above 0 that have keys, as fields of the viewer. Without a quorum they stay the same.
 * @returns {Promise<Object<string, true>>}
 */
async function usedDatabases() {
  const used = {};
  try {
    for (let after = ".db"; ;) {
      const { node } = await v2Read(REDIS_ROOT, `&recursive=true&hidden=true&limit=1&after=${encodeURIComponent(after)}`);
      const [, number] = node?.nodes?.[0]?.key.match(/^\/redis\/\.db(\d+)(\/|$)/) ?? [];
      if (!keyspaces[`redis-${number}`] || used[`redis-${number}`]) return used;
      used[`redis-${number}`] = true;
      after = `.db${number}/\u{10ffff}`;
    }
  } catch {
    return Object.fromEntries(Object.entries(viewer ?? {}).filter(([name]) => name.startsWith("redis-")));
  }
}
