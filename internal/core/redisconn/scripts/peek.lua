-- The value of a key that may be a ticket, without sending other people's values: only a string that is as
-- short as a token, and whose time to live is within bounds.
-- KEYS: the key
-- ARGV: the ms that it has to outlast, the ms that it must not
-- reply: the value, or an empty string
local left = redis.call('PTTL', KEYS[1])
if left <= tonumber(ARGV[1]) or left >= tonumber(ARGV[2]) then
  return ''
end
-- STRLEN spares the server a copy of a large value. The lock's user need not have that right.
if redis.acl_check_cmd and redis.acl_check_cmd('STRLEN', KEYS[1]) then
  local size = redis.pcall('STRLEN', KEYS[1])
  if type(size) ~= 'number' or size > 64 then
    return ''
  end
end
local value = redis.pcall('GET', KEYS[1])
return type(value) == 'string' and #value <= 64 and value or ''
