-- Perform one step on a ticket, by which a holder (the giver) hands its lock to another process without freeing it.
-- backend/ticket.go specifies the steps. The ticket's record is a separate key that lives as long as the ticket:
--   <phase> <replication ID> <id>, and while it is taken two more lines: the previous record and the previous label.
-- The phases are offered, given, taken, used and void. A ticket is valid only under the replication ID of its offer,
-- since a server that has restarted may have lost the record that the ticket was used.
-- KEYS: lock, record, seal, mark of the giver's token, label, crash marker [, counter]
-- ARGV: step, the giver's token, id (the offer's id, the new token, or the final phase), ttl ms, ms to keep; for take
--       also: label ('' = none), what it needs ('record', '' = a ticket without one will do, or 'nothing'), proposal,
--       block size, counter ttl ms
-- reply: for take, as acquire.lua with counters; otherwise {previous state, previous phase}. The states are 0 can be taken, 1
--        being taken, 2 the lock has the token but the ticket is void, 3 gone, 4 gone and marked
-- include lib/delete.lua
local step, token, id, ttl, keep = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4]), tonumber(ARGV[5])
local holder = redis.pcall('GET', KEYS[1])
local record = redis.call('GET', KEYS[2]) or ''
local phase, sealed, by, before, label = string.match(record, '^(%a*) ?([^ \n]*) ?([^\n]*)\n?([^\n]*)\n?(.*)$')
local replid = string.match(redis.call('GET', KEYS[3]) or '', '.*|([^/]*)') or ''

-- A marked token was redeemed or broken. Its ticket stays void even if a late write has set the lock to it again.
local marked = redis.call('GET', KEYS[4]) == token
local state = marked and 4 or 3
if holder == token then
  local same_history = sealed == replid --mutant:TicketSnapshot true
  local intact = phase == '' or (phase == 'offered' or phase == 'given') and same_history
  state = intact and not marked and 0 or 2
  --mutant:TicketAgain if marked then state = 0 end
elseif phase == 'taken' and holder == by then
  state = 1
end

-- Return a key's TTL, but at least 1, since SET rejects a lower one.
local function left(key)
  return math.max(1, redis.call('PTTL', key))
end

-- Set the TTL of the lock and its label, if the lock is still the giver's.
local function stand(ms)
  if holder == token then
    redis.call('PEXPIRE', KEYS[1], ms)
    redis.call('PEXPIRE', KEYS[5], ms)
  end
end

-- For a used ticket, also delete the crash marker: the new lease has no key on this node, so its release cannot do
-- that.
local function free(used)
  delete(KEYS[1], KEYS[5], used and KEYS[6] or KEYS[5])
end

local function relabel(text, ms)
  if text == '' then
    delete(KEYS[5])
  else
    redis.call('SET', KEYS[5], text, 'PX', ms)
  end
end

if step == 'take' then
  local t = redis.call('TIME')
  local now = t[1] * 1000000 + t[2]

  -- Only a valid ticket may replace the lock's value, which could otherwise be another holder's. If the lock has the
  -- new token already, this call is a repeat.
  local valid = state == 0 and (phase ~= '' or ARGV[7] ~= 'record') --mutant:AnyTicket type(holder) == 'string'
  if ARGV[7] == 'nothing' then -- the caller has redeemed the ticket in another bucket
    valid = holder == token or not holder and phase == '' -- a record without its key was broken
  end
  if holder ~= id and not valid then
    return {0, now}
  end

  -- The new holder needs a higher fencing token than the giver's, so that the giver's late writes are refused.
  local fence = 0
  if KEYS[7] then
    local first, final, proposal, block, text = 7, 7, ARGV[8], ARGV[9], ''
    -- include lib/fence.lua
    --mutant:TicketNumber text = redis.call('GET', KEYS[7]) or text fence = tonumber(text)
    redis.call('SET', KEYS[7], text, 'PX', ARGV[10])
  end

  -- The record keeps the previous record and label, so that 'restore' can undo a take that gets no quorum.
  if holder ~= id then
    local was = record .. '\n' .. (redis.call('GET', KEYS[5]) or '')
    redis.call('SET', KEYS[2], 'taken ' .. replid .. ' ' .. id .. '\n' .. was, 'PX', left(KEYS[1]))
    redis.call('SET', KEYS[4], token, 'PX', keep) -- so that a late renewal cannot restore the giver's token
    redis.call('SET', KEYS[1], id, 'PX', ttl)
    relabel(ARGV[6], ttl)
  end
  return {1, now, fence}
elseif step == 'offer' and state == 0 and phase ~= 'given' then
  -- The giver still holds its lease, so a short ticket must not shorten the part of it on which the giver relies.
  local ms = math.max(ttl, math.min(left(KEYS[1]), keep))
  redis.call('SET', KEYS[2], 'offered ' .. replid .. ' ' .. id, 'PX', ms)
  stand(ms)
elseif step == 'confirm' and phase == 'offered' and by == id then
  -- The giver's lease has ended. The lock gets the ticket's TTL back, in case 'cut' has shortened it.
  local ms = left(KEYS[2])
  redis.call('SET', KEYS[2], 'given ' .. sealed .. ' ' .. id, 'PX', ms)
  stand(ms)
elseif step == 'revoke' and phase == 'offered' and by == id then
  delete(KEYS[2])
  stand(math.min(left(KEYS[1]), keep))
elseif step == 'cut' and phase == 'offered' then
  -- The offer may have failed while the giver's lease continues, so the lock is shortened and not deleted.
  stand(math.min(left(KEYS[1]), keep))
elseif step == 'restore' and state == 1 and by == id then
  local ms = left(KEYS[2])
  redis.call('SET', KEYS[1], token, 'PX', ms)
  delete(KEYS[2], KEYS[4])
  if before ~= '' then
    redis.call('SET', KEYS[2], before, 'PX', ms)
  end
  relabel(label, ms)
elseif step == 'restore' and holder == id then
  -- The record no longer shows this take, so there is no ticket to give back.
  free(phase == 'used')
elseif step == 'spend' then
  -- A used ticket stays used, even if a later call finds it void.
  redis.call('SET', KEYS[2], phase == 'used' and phase or id, 'PX', math.max(left(KEYS[2]), keep))
  if id == 'used' then
    redis.call('SET', KEYS[4], token, 'PX', keep)
  end
  if holder == token then
    free(id == 'used')
  end
end
return {state, phase}
