-- Count the Lockers that use a node, each once in a period (nodeset/crowd.go).
-- The count is 'c1|period|Lockers in the period before|Lockers in this one'. The periods are numbered by TIME.
-- KEYS: count
-- ARGV: the length of a period in seconds, the period in which the caller was counted last
-- reply: {this period, the larger of the two numbers}
local period = math.floor(redis.call('TIME')[1] / ARGV[1])

local stored = redis.call('GET', KEYS[1]) or ''
local of, before, current = string.match(stored, '^c1|(%d+)|(%d+)|(%d+)$')
if tonumber(of) == period - 1 then
  before = current
  current = 0
elseif tonumber(of) ~= period then
  before = 0
  current = 0
end

if tonumber(ARGV[2]) ~= period then
  current = current + 1
  redis.call('SET', KEYS[1], string.format('c1|%.0f|%.0f|%.0f', period, tonumber(before), current), 'PX', string.format('%.0f', ARGV[1] * 2000))
end
return {period, math.max(tonumber(before), tonumber(current))}
