-- Which command of this server compares and deletes, if the user may call it. To ask so leaves
-- nothing in the ACL log.
-- KEYS: one that is the lock's
-- reply: delifeq (Valkey 9.0), delex (Redis 8.4), or nothing
local function may(...)
  local known, allowed = pcall(redis.acl_check_cmd, ...) -- which Redis 6 has not
  return known and allowed
end
if may('delifeq', KEYS[1], '') then
  return 'delifeq'
end
return may('delex', KEYS[1], 'ifeq', '') and 'delex' or ''
