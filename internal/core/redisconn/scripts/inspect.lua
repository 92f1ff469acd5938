-- Who holds the lock, and who queues for it. Readers whose time is up are removed, and with
-- the last one the lock, which would keep writers out for as long as one who left early
-- might have read.
-- KEYS: lock, label [, queue, ends [, waiters]]
-- reply: {type, pttl, token, label [, {who, ticket, …} of the first thousand [, {token, …}
--        of those who share it, the first thousand [, {channel, µs since when it waits, …}
--        of the first thousand]]]}; token is empty where the type is not string
local now = clock()
local looked, what = pcall(kind, KEYS[1], now)
if not looked or what == 'shared' then -- a server that takes no writes says what stands there
  what = redis.call('TYPE', KEYS[1])['ok']
end
local token, label = '', ''
if what == 'string' then
  token = redis.call('GET', KEYS[1])
  if redis.call('TYPE', KEYS[2])['ok'] == 'string' then
    label = redis.call('GET', KEYS[2])
  end
end
local reply = {what, redis.call('PTTL', KEYS[1]), token, label}
if KEYS[3] then
  local queue = {}
  local all = redis.pcall('ZRANGE', KEYS[3], 0, 999, 'WITHSCORES')
  for i = 1, #all, 2 do
    local till = redis.pcall('ZSCORE', KEYS[4], all[i])
    if type(till) == 'string' and tonumber(till) >= now then
      queue[#queue + 1] = all[i]
      queue[#queue + 1] = string.format('%.0f', tonumber(all[i + 1]))
    end
  end
  reply[5] = queue
end
if what == 'zset' then
  local readers = {}
  for _, who in ipairs(redis.call('ZRANGEBYSCORE', KEYS[1], string.format('%.0f', now), '+inf', 'LIMIT', 0, 1000)) do
    if string.sub(who, 1, 7) == 'shared:' then
      readers[#readers + 1] = string.sub(who, 8)
    end
  end
  table.sort(readers)
  reply[5], reply[6] = reply[5] or {}, readers
end
if KEYS[5] then
  local waiting = redis.pcall('ZRANGE', KEYS[5], 0, 999, 'WITHSCORES')
  for i = 2, #waiting, 2 do
    waiting[i] = string.format('%.0f', tonumber(waiting[i]))
  end
  reply[6], reply[7] = reply[6] or {}, waiting['err'] and {} or waiting
end
return reply
