-- Which of the lock's commands and keys the user may not use. Each is tried in a form
-- that writes nothing where the keys do not exist.
-- KEYS: lock, label, mark, wake, fence, queue, ends, tickets, claim
-- ARGV: a channel that nobody hears
-- reply: a line for each refusal: the command, the key or channel, the server's words;
-- and if nobody may write now, "!" and why
local refused, unwilling = {}, false
local function try(command, key, ...)
  local r = redis.pcall(command, key, ...)
  local why = type(r) == 'table' and r['err'] or ''
  if string.find(why, 'NOPERM') or string.find(why, 'ACL failure') or string.find(why, 'user executing') then
    refused[#refused + 1] = command .. ' ' .. key .. ': ' .. why
  elseif why ~= '' and not unwilling and not string.find(why, 'READONLY') then -- a replica shows otherwise
    unwilling = true
    refused[#refused + 1] = '!' .. (string.gsub(why, '^@user_script: ?%d+: %-?', '')) -- which Redis 6 puts before it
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
