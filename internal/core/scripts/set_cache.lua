-- SET NX PX in cache mode. It has the result of lib/ledger.lua around that command, in half the time. Unlike acquire.lua,
-- it refuses the caller's own token.
-- KEYS: lock, ledger
-- ARGV: token, ttl ms, the lock's score
-- reply: that of SET
local call, key, ledger, score = redis.call, KEYS[1], KEYS[2], ARGV[3]
local granted = call('SET', key, ARGV[1], 'NX', 'PX', ARGV[2])

-- If the ledger has an entry with this key's score, SET may have succeeded only because a holder's key was evicted. So
-- undo it, put that holder back, and try again.
if granted and call('ZRANGEBYSCORE', ledger, score, score)[1] then --mutant:SetOverEvicted false
  -- include lib/delete.lua
  delete(key)
  local try, kind, writes = redis.pcall, 'l', true
  -- include lib/restore.lua
  granted = call('SET', key, ARGV[1], 'NX', 'PX', ARGV[2])
end

-- The holder gets two members in the ledger: its entry, scored by its expiry in ms, and an index by the key's score.
if granted then
  local t, entry = call('TIME'), key .. '\nl' .. ARGV[1]
  local micros = t[2] + 0
  call('ZADD', ledger, t[1] * 1000 + (micros - micros % 1000) / 1000 + ARGV[2], entry, score, '\n' .. entry)
end
return granted
