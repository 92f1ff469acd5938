-- Return what a read-only call of seal.lua would, in a fifth of its size. The connection check sends this script.
-- KEYS: seal, quarantine, term, origin. Pass the quarantine key in place of a key that is not needed.
-- reply: {0, the seal, ms of quarantine left, the term, the origin}
local function get(i)
  return KEYS[i] ~= KEYS[2] and redis.call('GET', KEYS[i]) or ''
end
return {0, get(1), math.max(0, redis.call('PTTL', KEYS[2])), get(3), get(4)}
