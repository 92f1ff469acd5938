-- What seal.lua shows when it writes nothing, in a fifth of its bytes: the connection check sends it.
-- KEYS: seal, quarantine, term, origin. The quarantine's key stands in for one that is not wanted.
-- reply: {0, the seal, ms of quarantine left, the term, the origin}
local function get(i)
  return KEYS[i] ~= KEYS[2] and redis.call('GET', KEYS[i]) or ''
end
return {0, get(1), math.max(0, redis.call('PTTL', KEYS[2])), get(3), get(4)}
