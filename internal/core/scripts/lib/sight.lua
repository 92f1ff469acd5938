-- Return a lock's state, {index, type, pttl, token, label}, or nil if the lock is free. Writes nothing. Of a set of
-- readers it reads only the first member, as shared.lua does, and the member that expires last.
local function sight(index, lock, labelled)
  local what, token, label = redis.call('TYPE', lock)['ok'], '', ''
  if what == 'none' then
    return nil
  elseif what == 'string' then
    -- Another application's value may be large, so it is cut.
    token = string.sub(redis.call('GET', lock), 1, 256)
    label = labelled and redis.pcall('GET', labelled)
  elseif what == 'zset' and string.sub(redis.call('ZRANGE', lock, 0, 0)[1], 1, 7) == 'shared:' then
    -- The key may outlive its readers. The lock is free once the last of them has expired.
    local t = redis.call('TIME')
    if tonumber(redis.call('ZRANGE', lock, -1, -1, 'WITHSCORES')[2]) < t[1] * 1000 + math.floor(t[2] / 1000) then
      return nil
    end
    what = 'shared'
  end
  return {index, what, redis.call('PTTL', lock), token, type(label) == 'string' and label or ''}
end
