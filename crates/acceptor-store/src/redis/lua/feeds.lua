-- The index of keys with a TTL, and the change feeds (crates/caspaxos/src/acceptor/feed.rs). None of
-- this exists at feature level 1.
--
-- A feed is a capped list of hints. In the membership, 'end:NAME' is the number of its next
-- hint, and 'stop:NAME' the number at which it stops recording; without that it is off.
local LEASED = KEYS[2] .. ':leased'
local FEED_CAPACITY = 16384 -- FeedPosition::CAPACITY

local function feed_list(name)
  return KEYS[2] .. ':feed:' .. name
end

