-- Compare-and-delete: only the holder's token releases the lock. The next waiter is then woken whatever the key's value
-- was, because the lock is free on a quorum even if this node did not vote for the lease. If there is a queue, the lock
-- is reserved for its first entry.
-- KEYS: lock [, label] [, crash marker] [, waiters [, queue, ends]]
-- ARGV: token, ms to keep the keys (0 = delete; used by WithMinHold), number of KEYS before waiters
-- reply: 1 released, 0 absent or another holder; plus 2 if an older client's waiter was woken
local freed, keep, mine = 0, ARGV[2], tonumber(ARGV[3])
local holder = redis.pcall('GET', KEYS[1])
if type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') then
  return holder -- any error but WRONGTYPE, which means another holder, such as readers
end
if holder == ARGV[1] then
  freed = 1
  for i = 1, mine do
    if keep == '0' then
      redis.call('DEL', KEYS[i])
    else
      redis.call('PEXPIRE', KEYS[i], keep)
    end
  end
end
if keep ~= '0' or #KEYS == mine then
  return freed
end
-- If EXISTS is denied, the result is an error and not 0, so the script assumes that there are waiters.
if redis.pcall('EXISTS', unpack(KEYS, mine + 1)) == 0 then
  return freed
end
-- include lib/next.lua
return freed + tell(KEYS[1], KEYS[mine + 1], KEYS[mine + 2], KEYS[mine + 3], ARGV[1])
