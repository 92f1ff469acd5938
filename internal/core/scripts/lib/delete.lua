-- Delete keys. Hardened servers often lack DEL, and a key that stayed would pass for a holder. An expiry ends a key too.
local function delete(...)
  local function succeeds(...)
    local reply = redis.pcall(...)
    return type(reply) ~= 'table' or not reply['err']
  end
  if succeeds('DEL', ...) then
    return
  end

  -- PEXPIRE comes first, since a full server refuses SET. Redis 6.0 has no PXAT, so there the key lasts another ms.
  for _, key in ipairs({...}) do
    local has_ended = succeeds('PEXPIRE', key, 0) or succeeds('SET', key, '', 'XX', 'PXAT', 1) or succeeds('SET', key, '', 'XX', 'PX', 1)
    if not has_ended then
      redis.call('DEL', key) -- raises the first refusal, which is the cause
    end
  end
end
