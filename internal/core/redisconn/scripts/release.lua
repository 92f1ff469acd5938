-- Compare-and-delete: only the holder's own token frees the lock. Then whoever is
-- next is told, whatever stood at the lock: the name is free on a majority, even
-- where the lease had no vote. Where callers queue, the lock is not left free but
-- kept for the first of them.
-- KEYS: lock [, label] [, waiters [, queue, ends]]
-- ARGV: token, ms to keep (0 = delete; else it stands for that long, for WithMinHold),
--       how many of KEYS are the lock's
-- reply: 1 freed, 0 absent or another's; and 2 more if an older client's waiter was woken
local freed, keep, mine = 0, ARGV[2], tonumber(ARGV[3])
local holder = redis.pcall('GET', KEYS[1])
if type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') then
  return holder -- a key of another type, as readers have, is another's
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
-- Where looking is not allowed the reply is no number, and says nothing.
if redis.pcall('EXISTS', unpack(KEYS, mine + 1)) == 0 then
  return freed
end
-- Here stands next.lua.
return freed + tell(KEYS[1], KEYS[mine + 1], KEYS[mine + 2], KEYS[mine + 3], ARGV[1])
