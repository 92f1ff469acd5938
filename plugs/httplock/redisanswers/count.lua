-- Counts one stored answer, and returns the keys of the oldest answers that no longer fit.
--
-- Both sets are scored by the ms at which an answer expires. The first has a member for every key. The second has "SIZE KEY" for
-- each answer that is stored whole, and before them the member "total", whose score is minus the sum of the sizes.
-- An answer of size 0 is too small to be replaced, and is in the first set alone.
-- The sum lives in the set, so that an eviction cannot take one without the other.
local keys, bytes = KEYS[1], KEYS[2]
local key, size, limit, now, lasting = ARGV[1], ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])
local member = ARGV[6]
local expiry = lasting > 0 and string.format('%d', now + lasting) or '+inf'

redis.call('ZREMRANGEBYSCORE', keys, '-inf', ARGV[4])
redis.call('ZADD', keys, expiry, member)
local added = size == '0' and 0 or redis.call('ZADD', bytes, expiry, size .. ' ' .. key)
local total = -redis.call('ZINCRBY', bytes, -added * size, 'total')

-- A full store makes some more room than it needs, so that few answers pay the round trips for the receipts.
if total > limit then
  limit = limit - math.floor(limit / 1024)
end

local displaced = {}
while total > limit do
  local oldest = redis.call('ZRANGE', bytes, 1, 1, 'WITHSCORES')
  local oldSize, oldKey = string.match(oldest[1], '^(%d+) (.*)$')
  redis.call('ZREM', bytes, oldest[1])
  total = -redis.call('ZINCRBY', bytes, oldSize, 'total')
  if oldest[2] == 'inf' or tonumber(oldest[2]) > now then -- else the key has expired, and may have a new answer
    displaced[#displaced + 1] = oldKey
  end
end

for _, set in ipairs(KEYS) do
  if lasting > 0 and redis.call('PTTL', set) < lasting then
    redis.call('PEXPIRE', set, ARGV[5])
  end
end
return displaced
