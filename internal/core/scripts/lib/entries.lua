-- Shared by the scripts that read or remove entries of the ledger. Requires a variable ledger with its key. An entry is
-- a key, '\n', a kind ('l' holder, 'r' reader, 'v' record, 'f' fencing counter) and a value, scored by its expiry. A
-- second member, '\n' .. entry, has a hash of the key as its score, and serves as the index.

-- Return TIME in ms.
local function clock()
  local t = redis.call('TIME')
  return t[1] * 1000 + math.floor(t[2] / 1000)
end

-- Return the entries of a key. Another key may have the same score.
local function entries(key, score)
  local all, head = {}, '\n' .. key .. '\n'
  for _, member in ipairs(redis.call('ZRANGEBYSCORE', ledger, score, score)) do
    if string.sub(member, 1, #head) == head then
      all[#all + 1] = string.sub(member, 2)
    end
  end
  return all
end

-- Return the kind and the value of an entry.
local function content(entry)
  local cut = string.find(entry, '\n', 1, true)
  return string.sub(entry, cut + 1, cut + 1), string.sub(entry, cut + 2)
end

-- Return the last ms in which the clock is not safely past a fencing counter.
local function passed(counter)
  return math.floor(counter / 1000) + 1
end

-- Return the high-water mark of the fencing counters.
local function mark()
  return tonumber(redis.call('ZSCORE', ledger, 'fence') or 0)
end

-- Raise the high-water mark to a counter that the clock has passed. Without the mark, fencing tokens would decrease if
-- that counter were evicted and the clock set back.
local function raise(counter)
  if counter > mark() then --mutant:NoHighWater false
    redis.call('ZADD', ledger, string.format('%.0f', counter), 'fence')
  end
end

-- Remove an entry that has expired. The removal comes first: a server that is out of memory then accepts the rest.
local function expire(entry)
  redis.call('ZREM', ledger, entry, '\n' .. entry)
  local kind, value = content(entry)
  if kind == 'f' then
    raise(tonumber(value))
  end
end
