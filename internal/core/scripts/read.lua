-- Read the state of several locks.
-- KEYS: n locks [, n labels]
-- ARGV: n
-- reply: the state (see sight.lua) of each lock that is not free
-- include lib/sight.lua

local n, seen = tonumber(ARGV[1]), {}
for i = 1, n do
  seen[#seen + 1] = sight(i - 1, KEYS[i], KEYS[n + i])
end
return seen
