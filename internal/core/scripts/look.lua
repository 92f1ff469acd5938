-- Return the seal and its quarantine, and write nothing. The connection check sends this script, since seal.lua is long.
-- KEYS: seal, quarantine, term, origin; in cache mode the ledger. Pass the quarantine key in place of a key that is not needed.
-- reply: {the quarantine's bound in ms or 0, the seal, ms until the quarantine key expires, the term, the origin}
-- include lib/bound.lua

local function get(i)
  return KEYS[i] ~= KEYS[2] and redis.call('GET', KEYS[i]) or ''
end

local seal = get(1)
return {longest(seal, KEYS[5]) or 0, seal, math.max(0, redis.call('PTTL', KEYS[2])), get(3), get(4)}
