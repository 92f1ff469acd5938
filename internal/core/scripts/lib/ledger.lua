-- The wrapper of cache mode, around every script that has a key which the ledger keeps; backend/ledger.go specifies
-- both. It first puts back what the server has evicted, so that the script finds the keys as the last one left them.
-- Then it records what the script has changed. A server evicts nothing while a script runs.
-- KEYS: those of the script; then the ledger
-- ARGV: the caller's token ('' = none), '1' if the script ends its hold, 3 * n; n times a kept key's place in KEYS, its
--       kind and its score; then those of the script
-- reply: that of the script
local KEYS, args, call, try = KEYS, ARGV, redis.call, redis.pcall
-- The script must see only its own KEYS and ARGV.
local ledger, token, last = table.remove(KEYS), args[1], args[3] + 3
local ARGV = {unpack(args, last + 1)}

-- Put evicted keys back, or a held lock would count as free. The kinds are 'l' lock, 'v' record and 'f' fencing
-- counter.
for i = 4, last, 3 do
  local key, kind, score = KEYS[args[i] + 0], args[i + 1], args[i + 2]
  local first = kind ~= 'f' and call('ZRANGEBYSCORE', ledger, score, score, 'LIMIT', '0', '1')[1]
  local intact = not first
  if first then -- a key is evicted whole, so one holder stands for all
    -- first is '\n', the key, '\n', a letter ('r' for a reader) and the value. That the key exists proves nothing:
    -- since the eviction, a reservation or another client's readers may have taken its place.
    local value = string.sub(first, #key + 4)
    if string.sub(first, #key + 3, #key + 3) == 'r' then
      intact = type(try('ZSCORE', key, 'shared:' .. value)) == 'string' --mutant:AnyReaders call('EXISTS', key) == 1
    else
      intact = try('GET', key) == value --mutant:AnyValue call('EXISTS', key) == 1
    end
  end

  -- A counter without an entry may still be below the high-water mark, so it is always checked.
  if kind == 'f' or not intact then --mutant:NoRestore false
    local writes = token ~= '' and args[2] ~= '1'
    -- include lib/restore.lua
  end
end

-- The function keeps the script's return from ending the wrapper.
local reply = (function()
  -- script
end)()

-- Record the changes. Of a lock, only the caller's own hold is recorded.
for i = 4, last, 3 do
  local key, kind, score = KEYS[args[i] + 0], args[i + 1], args[i + 2]
  if kind ~= 'l' then
    -- include lib/mirror.lua
  elseif token ~= '' then
    local holder, entry, till = try('GET', key), key .. '\nl' .. token, false
    if holder == token then
      local left = call('PTTL', key) -- before TIME, so that the entry never ends before the key
      local t = call('TIME')
      till = left >= 0 and t[1] * 1000 + math.floor(t[2] / 1000) + left
      --mutant:FirstExpiry till = call('ZSCORE', ledger, entry) or till
    elseif type(holder) == 'table' then
      entry, till = key .. '\nr' .. token, try('ZSCORE', key, 'shared:' .. token)
    end

    -- The expiry is written each time, or an evicted lock would come back without its renewals. A hold that has ended
    -- loses its entry, or the next script would put the released lock back.
    if till and type(till) ~= 'table' then
      call('ZADD', ledger, till, entry, score, '\n' .. entry)
    elseif args[2] == '1' then --mutant:EntryOutlives false
      local writer, reader = key .. '\nl' .. token, key .. '\nr' .. token
      call('ZREM', ledger, writer, '\n' .. writer, reader, '\n' .. reader)
    end
  end
end
return reply
