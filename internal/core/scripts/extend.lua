-- Renew locks, all or none. The not-after time prevents a renewal that was stuck in a hung server from reviving a key
-- (hazards H3, H4).
-- KEYS: n locks, n marks (the lock again, if an absent key is never to be set) [, n labels]
-- ARGV: token, ttl ms, not-after in µs of this server's TIME (0 = none) [, label]
-- reply: {1} all extended, {2} some set again, {0} one has another holder, {3, TIME µs} stale, {4} one was broken
local KEYS, call = KEYS, redis.call
local token, ttl, stamp, label = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]

if stamp > 0 then
  local t = call('TIME')
  local now = t[1] * 1000000 + t[2]
  if now > stamp then
    return {3, now}
  end
end

-- All locks are checked before any is written. An absent one is set again, unless its mark forbids that.
local n, code = #KEYS / (label and 3 or 2), 1
for i = 1, n do
  local holder = redis.pcall('GET', KEYS[i])
  if not holder then
    local broken = KEYS[n + i] == KEYS[i] or call('GET', KEYS[n + i]) == token
    code = math.max(code, broken and 4 or 2)
  elseif holder ~= token then
    -- WRONGTYPE means that readers or another application have the key. After any other error, call raises it.
    return type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') and call('GET', KEYS[i]) or {0}
  end
end
if code == 4 then
  return {4}
end

for i = 1, n do
  -- A renewal never shortens a TTL, on which the holder may already rely. PTTL is -2 for an absent key.
  local left = call('PTTL', KEYS[i])
  local ms = left > ttl and left or ARGV[2]
  if left == -2 then
    call('SET', KEYS[i], token, 'PX', ms)
    code = 2
  else
    -- Write even if the TTL is unchanged. A server that is out of memory accepts PEXPIRE, but accepts the label's SET
    -- only from a script that has already written.
    call('PEXPIRE', KEYS[i], ms)
  end
  if label then
    call('SET', KEYS[2 * n + i], label, 'PX', ms)
  end
end
return {code}
