-- Return a lock's state, {index, type, pttl, token, label}, or nil if the lock is free. Of a set of readers it reads
-- only the first member, as shared.lua does, and the member that expires last. The set keeps the TTL of a reader that
-- has left, so it is deleted here once all its readers have expired: it would refuse a plain SET NX.
local function sight(index, lock, labelled)
  local what, token, label = redis.call('TYPE', lock)['ok'], '', ''
  local left
  if what == 'none' then
    return nil
  elseif what == 'string' then
    token = string.sub(redis.call('GET', lock), 1, 256)
    label = labelled and redis.pcall('GET', labelled)
  elseif what == 'zset' and string.sub(redis.call('ZRANGE', lock, 0, 0)[1], 1, 7) == 'shared:' then
    local t = redis.call('TIME')
    left = redis.call('ZRANGE', lock, -1, -1, 'WITHSCORES')[2] - t[1] * 1000 - math.floor(t[2] / 1000)
    if left < 0 then
      redis.pcall('DEL', lock)
      return nil
    end
    what = 'shared'
  end
  return {index, what, math.min(redis.call('PTTL', lock), left or math.huge), token, type(label) == 'string' and label or ''}
end
