-- The usual release in cache mode: of one lock, without a label, a crash marker or a min hold. If the key is there and
-- nobody waits, it does what lib/ledger.lua would around release.lua, in half the time. Otherwise it runs those.
-- KEYS: lock, queue, ends, ledger
-- ARGV: token, the lock's score
-- reply: that of release.lua
local try, key, token = redis.pcall, KEYS[1], ARGV[1]
local is_usual = try('GET', key) == token and try('EXISTS', KEYS[2], KEYS[3]) == 0
if is_usual and try('DEL', key) == 1 then
  -- The ledger has two members for a holder: its entry, and '\n' .. entry as the index by key.
  local entry = key .. '\nl' .. token
  redis.call('ZREM', KEYS[4], entry, '\n' .. entry)
  return 1
end

-- The first six arguments are the wrapper's: the token, '1' for the end of its hold, and 3 values for one kept key,
-- which is KEYS[1], a lock, with its score. The rest are those of release.lua: delete now, one key, the token.
local ARGV = {token, '1', '3', '1', 'l', ARGV[2], '0', '1', token}
-- wrap release.lua
