-- Find the commands of a lock that the server lacks, or that the ACL denies to this user. Each command is tried in a form
-- that writes nothing, provided that the keys do not exist.
-- KEYS: lock, label, mark, fencing counter, queue counter, queue, ends
-- ARGV: a channel without subscribers
-- reply: a line for each command that has failed, with its name, a blank and its first error
local lines, failed = {}, {}

local function try(command, ...)
  local r = redis.pcall(command, ...)
  if type(r) == 'table' and r['err'] and not failed[command] then
    failed[command] = true
    lines[#lines + 1] = command .. ' ' .. string.gsub(r['err'], '^@user_script: ?%d+: %-?', '') -- the prefix of Redis 6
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

for _, key in ipairs({KEYS[6], KEYS[7]}) do
  try('ZADD', key, 'XX', 0, 'nobody')
end

try('ZREM', KEYS[6], 'nobody')
try('ZSCORE', KEYS[6], 'nobody')
try('ZCARD', KEYS[6])
try('ZRANGE', KEYS[6], 0, 0)
try('ZRANGEBYSCORE', KEYS[6], 0, 0)
try('ZPOPMIN', KEYS[6])
try('PUBLISH', ARGV[1], '')
return lines
