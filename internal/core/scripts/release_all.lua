-- Release several locks of one holder, each as release.lua does.
-- KEYS: n locks [, n labels] [, n waiters [, n queues, n ends]]
-- ARGV: token, ms to keep the keys (0 = delete), n, number of labels
-- reply: 1 the caller held all locks, 0 it did not; plus 2 if an older client's waiter was woken
-- include lib/next.lua
local keep, n, labels = tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
local function free(key)
  if keep == 0 then
    redis.call('DEL', key)
  else
    redis.call('PEXPIRE', key, keep)
  end
end
local freed, woken = 1, 0
for i = 1, n do
  local holder = redis.pcall('GET', KEYS[i])
  if type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') then
    return holder
  end
  if holder == ARGV[1] then
    free(KEYS[i])
    if labels > 0 then
      free(KEYS[n + i])
    end
  else
    freed = 0
  end
end
local rest = n + labels
if keep > 0 or #KEYS == rest then
  return freed
end
for i = 1, n do
  woken = math.max(woken, tell(KEYS[i], KEYS[rest + i], KEYS[rest + n + i], KEYS[rest + 2 * n + i], ARGV[1]))
end
return freed + woken
