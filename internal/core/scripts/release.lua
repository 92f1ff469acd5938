-- Compare-and-delete: only the holder's token releases a lock. For one lock without waiters, this script is:
--
--   if redis.call('GET', key) == token then
--     redis.call('DEL', key)
--   end
--
-- The next waiter is then woken whatever the key's value was, because the lock is free on a quorum even if this node
-- did not vote for the lease. If there is a queue, the lock is reserved for its first entry. The locks may be those of
-- one holder, or a bundle of several holders' releases. They share each command, which costs far more than a further
-- key in it, so no lock may be given twice.
-- KEYS: n locks [, n labels] [, crash marker] [, n queues, n ends]
-- ARGV: ms to keep the keys (0 = delete; used by WithMinHold), number of a lock's keys before its queue, each lock's token
-- reply: for each lock 1 released, 0 absent or another holder. The reply for one lock is no list.
local KEYS, ARGV, call = KEYS, ARGV, redis.call
local keep, n = ARGV[1] ~= '0' and ARGV[1], #ARGV - 2

-- KEYS consists of groups of n keys, one for each lock. KEYS[1] to KEYS[own] end with the lease: the locks, labels and
-- crash marker. So the keys of lock i are KEYS[i], KEYS[i + n] and so on, and its token is ARGV[2 + i].
local own, ended, count = ARGV[2] * n, {}, 0
local reply = redis.pcall('MGET', unpack(KEYS, 1, n)) -- false for a key of another type, such as that of readers
if reply['err'] then
  -- A server without MGET does not vote, but the attempt that finds that out has set its key, which must go.
  reply = {}
  for i = 1, n do
    reply[i] = call('GET', KEYS[i])
  end
end

for i = 1, n do
  -- This is the comparison. After an expiry the key may be another holder's, and must stay.
  if reply[i] == ARGV[2 + i] then
    reply[i] = 1
    for k = i, own, n do
      count = count + 1
      ended[count] = KEYS[k]
    end
  else
    reply[i] = 0
  end
end

if keep then
  for k = 1, count do
    -- Without PEXPIRE the key would keep its whole TTL, and pass for a holder.
    if type(redis.pcall('PEXPIRE', ended[k], keep)) ~= 'number' then
      call('SET', ended[k], call('GET', ended[k]) or '', 'XX', 'PX', keep)
    end
  end
elseif count > 0 and type(redis.pcall('DEL', unpack(ended))) ~= 'number' then
  -- include lib/delete.lua
  delete(unpack(ended))
end

-- If EXISTS is denied, the result is an error and not 0, so the script assumes that there are waiters.
if not keep and own < #KEYS and redis.pcall('EXISTS', unpack(KEYS, own + 1)) ~= 0 then
  -- include lib/next.lua
  for i = 1, n do
    -- The two groups after own have the lock's queue and ends. tell wakes the next waiter.
    local at = own + i
    tell(KEYS[i], KEYS[at], KEYS[at + n], ARGV[2 + i])
  end
end

return n > 1 and reply or reply[1]
