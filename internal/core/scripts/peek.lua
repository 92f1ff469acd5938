-- Read a key that may be a ticket. To avoid returning other applications' data, return only a string that is as short
-- as a token and whose TTL is within the bounds.
-- KEYS: the key
-- ARGV: lower and upper bound of the TTL in ms, both exclusive
-- reply: the value, or an empty string
local left = redis.call('PTTL', KEYS[1])
if left <= tonumber(ARGV[1]) or left >= tonumber(ARGV[2]) then
  return ''
end

-- STRLEN avoids copying a large value, but the ACL is not required to allow it.
if redis.acl_check_cmd and redis.acl_check_cmd('STRLEN', KEYS[1]) then
  local size = redis.pcall('STRLEN', KEYS[1])
  if type(size) ~= 'number' or size > 64 then
    return ''
  end
end

local value = redis.pcall('GET', KEYS[1])
return type(value) == 'string' and #value <= 64 and value or ''
