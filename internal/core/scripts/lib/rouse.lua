-- Shared by the scripts that wake entries. Requires queue.lua.

-- Wake an entry, if the user may publish. backend.ParseWakeUp reads the message.
local function call(who)
  redis.pcall('PUBLISH', string.match(who, '^[^.]*'), '2' .. who)
end

-- Wake the first entry and, if it is a reader, all readers that have the turn.
local function rouse(queue, ends, head)
  if reads(head) then
    front(queue, ends, call)
  else
    call(head)
  end
end
