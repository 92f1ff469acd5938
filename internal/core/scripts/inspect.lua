-- Read a lock's holder and its queue. Expired readers are removed, and the key is removed with the last one. Otherwise
-- it would block writers until the TTL of a reader that released early had passed.
-- KEYS: lock, label [, queue, ends]
-- reply: {type, pttl, token, label, {entry, number, …}, {a reader's token, …}, {entry info, …}, number of further
--        entries}
--        Each list has at most the first thousand items. token is empty if the type is not string.
-- include lib/shared.lua

local now = clock()
local looked, what = pcall(kind, KEYS[1], now)
if not looked or what == 'shared' then -- kind fails on a server that refuses writes, but TYPE works
  what = redis.call('TYPE', KEYS[1])['ok']
end

local token, label = '', ''
if what == 'string' then
  token = redis.call('GET', KEYS[1])
  if redis.call('TYPE', KEYS[2])['ok'] == 'string' then
    label = redis.call('GET', KEYS[2])
  end
end
local reply = {what, redis.call('PTTL', KEYS[1]), token, label, {}, {}, {}, 0}

-- An entry counts only until it expires in ends. A member of ends with a line feed is an entry's info.
local entries = KEYS[3] and redis.pcall('ZRANGE', KEYS[3], 0, 999, 'WITHSCORES') or {}
if #entries > 0 then
  local lives, noteOf = {}, {}
  for _, member in ipairs(redis.pcall('ZRANGEBYSCORE', KEYS[4], string.format('%.0f', now), '+inf')) do
    local cut = string.find(member, '\n', 1, true)
    if cut then
      noteOf[string.sub(member, 1, cut - 1)] = member -- the info that expires last overwrites the others
    else
      lives[member] = true
    end
  end

  local queue, notes = reply[5], reply[7]
  for i = 1, #entries, 2 do
    if lives[entries[i]] then
      queue[#queue + 1] = entries[i]
      queue[#queue + 1] = string.format('%.0f', tonumber(entries[i + 1]))
      notes[#notes + 1] = noteOf[entries[i]]
    end
  end
  reply[8] = redis.call('ZCARD', KEYS[3]) - #entries / 2
end

if what == 'zset' then
  local readers = {}
  for _, who in ipairs(redis.call('ZRANGEBYSCORE', KEYS[1], string.format('%.0f', now), '+inf', 'LIMIT', 0, 1000)) do
    if string.sub(who, 1, 7) == 'shared:' then
      readers[#readers + 1] = string.sub(who, 8)
    end
  end
  table.sort(readers)
  reply[6] = readers
end
return reply
