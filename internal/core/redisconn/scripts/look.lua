-- What seal.lua shows when it writes nothing, in a fifth of its bytes: the connection check sends it.
-- KEYS: seal, quarantine; where the server may be replaced also the term
-- reply: {0, the seal, ms of quarantine left}; with a third key also the term
local term = KEYS[3] and (redis.call('GET', KEYS[3]) or '')
return {0, redis.call('GET', KEYS[1]) or '', math.max(0, redis.call('PTTL', KEYS[2])), term}
