-- Acquire the locks of several callers, each with its label. Every lock is decided by itself, as acquire.lua would.
-- KEYS: n locks, n labels
-- ARGV: for each lock: token, ttl ms, label
-- reply: for each lock 1 the caller holds it, 0 it does not
local KEYS, ARGV, call = KEYS, ARGV, redis.call
local n, reply = #KEYS / 2, {}

for i = 1, n do
  local token, ttl = ARGV[3 * i - 2], ARGV[3 * i - 1]
  if call('SET', KEYS[i], token, 'NX', 'PX', ttl) then
    call('SET', KEYS[n + i], ARGV[3 * i], 'PX', ttl)
    reply[i] = 1
  else
    -- A repeated call finds the caller's own token, which counts as a grant.
    reply[i] = redis.pcall('GET', KEYS[i]) == token and 1 or 0
  end
end
return reply
