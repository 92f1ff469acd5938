-- What all scripts of the queue share; backend/queue.go has its rules. A queue is two sorted sets: the entries
-- by number, and the ms of this server's TIME until which each lives. An entry that is not in both is none.
local RESERVED = 'reserved:'

-- The ms of TIME.
local function clock()
  local t = redis.call('TIME')
  return t[1] * 1000 + math.floor(t[2] / 1000)
end

-- The first entry that lives, and until when. Entries, notes and pauses that have expired are
-- removed, all together: dead waiters cost one lease, however many they are.
local function first(queue, ends, now)
  for _, who in ipairs(redis.call('ZRANGEBYSCORE', ends, '-inf', string.format('(%.0f', now))) do
    redis.call('ZREM', queue, who)
    redis.call('ZREM', ends, who)
  end
  while true do
    local who = redis.call('ZRANGE', queue, 0, 0)[1]
    local till = who and redis.call('ZSCORE', ends, who)
    if till or not who then
      return who, tonumber(till)
    end
    redis.call('ZREM', queue, who)
  end
end

-- Whether a lock's value is a reservation.
local function reserved(value)
  return type(value) == 'string' and string.sub(value, 1, #RESERVED) == RESERVED
end

-- Whether an entry is a reader's. An older client's ends with a label, whose last letter may be any.
local function reads(who)
  return string.find(who, '^[^.]*%.%d+r$')
end

-- Visit the readers at the front of the queue, until visit returns true. The reply is false if
-- another kind of entry came first.
local function front(queue, ends, visit)
  for from = 0, math.huge, 16 do
    local page = redis.call('ZRANGE', queue, from, from + 15)
    for _, who in ipairs(page) do
      if reads(who) then
        if visit(who) then
          return true
        end
      elseif redis.call('ZSCORE', ends, who) then
        return false
      end
    end
    if #page < 16 then
      return true
    end
  end
end

