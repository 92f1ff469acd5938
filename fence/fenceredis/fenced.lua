-- Commands, unless a higher number was at one of the keys.
-- KEYS: each key's number and then the key   ARGV: n, and for each command the count of its words and then the words
-- reply: {0, {a command's reply} or {} for each} or {the key's position, its highest number or what is no number}
for i = 1, #KEYS, 2 do
  local seen = redis.call('GET', KEYS[i])
  if seen then
    local highest = tonumber(seen)
    if not highest or highest > tonumber(ARGV[1]) then return {(i + 1) / 2, seen} end
  end
end

for i = 1, #KEYS, 2 do
  redis.call('SET', KEYS[i], ARGV[1])
end

local replies, at = {0}, 2
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  local reply = redis.call(unpack(ARGV, at + 1, last))
  replies[#replies + 1] = reply and {reply} or {}
  at = last + 1
end
return replies
