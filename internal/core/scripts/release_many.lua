-- Release several locks, each with its own token, as release.lua does without a label and with a queue. They share one
-- call because invoking a script costs the server more than a release does.
-- KEYS: for each lock: lock, waiters, queue, ends
-- ARGV: for each lock: token
-- reply: for each lock: 1 released, 0 absent or another holder; plus 2 if an older client's waiter was woken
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
    -- include lib/next.lua
    freed = freed + tell(KEYS[at], KEYS[at + 1], KEYS[at + 2], KEYS[at + 3], ARGV[n])
  end
  reply[n] = freed
end
return reply
