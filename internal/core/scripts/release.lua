-- Compare-and-delete: only the holder's token releases a lock. The next waiter is then woken whatever the key's value
-- was, because the lock is free on a quorum even if this node did not vote for the lease. If there is a queue, the lock
-- is reserved for its first entry. The locks may be those of one holder, or a bundle of several holders' releases.
-- KEYS: for each lock the same of: lock [, label] [, crash marker] [, waiters [, queue, ends]]
-- ARGV: ms to keep the keys (0 = delete; used by WithMinHold), number of a lock's keys before waiters, each lock's token
-- reply: for each lock 1 released, 0 absent or another holder; plus 2 if an older client's waiter was woken. The reply
--        for one lock is no list.
local KEYS, ARGV, call, try = KEYS, ARGV, redis.call, redis.pcall
local keep, own, n = ARGV[1] ~= '0' and ARGV[1], ARGV[2] + 0, #ARGV - 2
local width, reply = #KEYS / n, n > 1 and {}
for i = 1, n do
  local at, token, freed = (i - 1) * width, ARGV[2 + i], 0
  local holder = try('GET', KEYS[at + 1])
  if holder == token then
    freed = 1
    for k = at + 1, at + own do
      if keep then
        call('PEXPIRE', KEYS[k], keep)
      else
        call('DEL', KEYS[k])
      end
    end
  elseif type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') then
    return holder -- any error but WRONGTYPE, which means another holder, such as readers
  end
  -- If EXISTS is denied, the result is an error and not 0, so the script assumes that there are waiters.
  if not keep and own < width and try('EXISTS', unpack(KEYS, at + own + 1, at + width)) ~= 0 then
    -- include lib/next.lua
    local waiters, queue, ends = unpack(KEYS, at + own + 1, at + width)
    freed = freed + tell(KEYS[at + 1], waiters, queue, ends, token)
  end
  if not reply then
    return freed
  end
  reply[i] = freed
end
return reply
