-- Detect the server's compare-and-delete command, if the user may run it. Unlike trying the command, this check adds
-- nothing to the ACL log.
-- KEYS: any of the library's keys
-- reply: 'delifeq' (Valkey 9.0), 'delex' (Redis 8.4), or ''
local function may(...)
  local known, allowed = pcall(redis.acl_check_cmd, ...) -- Redis 6 lacks this function
  return known and allowed
end
if may('delifeq', KEYS[1], '') then
  return 'delifeq'
end
return may('delex', KEYS[1], 'ifeq', '') and 'delex' or ''
