-- Find the commands and keys of a lock that the ACL denies to this user. Each command is tried in a form that writes
-- nothing, provided that the keys do not exist.
-- KEYS: lock, label, mark, waiters, fencing counter, queue, ends, queue counter, claim
-- ARGV: a channel without subscribers
-- reply: a line for each denial, with the command, the key or channel, and the server's error; and if the server
--        accepts no writes at all, "!" followed by the reason
local refused, unwilling = {}, false

local function try(command, key, ...)
  local r = redis.pcall(command, key, ...)
  local why = type(r) == 'table' and r['err'] or ''
  if string.find(why, 'NOPERM') or string.find(why, 'ACL failure') or string.find(why, 'user executing') then
    refused[#refused + 1] = command .. ' ' .. key .. ': ' .. why
  elseif why ~= '' and not unwilling and not string.find(why, 'READONLY') then -- replicas are detected elsewhere
    unwilling = true
    refused[#refused + 1] = '!' .. (string.gsub(why, '^@user_script: ?%d+: %-?', '')) -- strip the prefix that Redis 6 adds
  end
end

for i = 1, 5 do
  try('SET', KEYS[i], '', 'XX', 'PX', 1)
  try('GET', KEYS[i])
end

try('MGET', KEYS[1])
for _, command in ipairs({'DEL', 'EXISTS', 'TYPE', 'PTTL'}) do
  try(command, KEYS[1])
end
try('PEXPIRE', KEYS[1], 1)

for _, key in ipairs({KEYS[4], KEYS[6], KEYS[7]}) do
  try('ZADD', key, 'XX', 0, 'nobody')
end
for i = 8, 9 do
  try('SET', KEYS[i], '', 'XX', 'PX', 1)
end

try('ZREM', KEYS[4], 'nobody')
try('ZSCORE', KEYS[4], 'nobody')
try('ZCARD', KEYS[4])
try('ZRANGE', KEYS[4], 0, 0)
try('ZRANGEBYSCORE', KEYS[4], 0, 0)
try('ZPOPMIN', KEYS[4])
try('PUBLISH', ARGV[1], '')
return refused
