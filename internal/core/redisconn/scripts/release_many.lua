-- Compare-and-delete of several locks, each with its own holder: release.lua without
-- a label and with a queue, once for each. What a call of a script costs the server is
-- more than what is done in it.
-- KEYS: for each, lock, waiters, queue, ends
-- ARGV: for each, token
-- reply: for each, 1 freed, 0 absent or another's; and 2 more if an older client's waiter was woken
local reply = {}
for n = 1, #ARGV do
  local at, freed = 4 * n - 3, 0
  local holder = redis.pcall('GET', KEYS[at])
  if type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') then
    return holder
  end
  if holder == ARGV[n] then
    redis.call('DEL', KEYS[at])
    freed = 1
  end
  if redis.pcall('EXISTS', KEYS[at + 1], KEYS[at + 2], KEYS[at + 3]) ~= 0 then
    -- Here stands next.lua.
    freed = freed + tell(KEYS[at], KEYS[at + 1], KEYS[at + 2], KEYS[at + 3], ARGV[n])
  end
  reply[n] = freed
end
return reply
