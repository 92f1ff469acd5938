-- Delete keys. Hardened servers often lack DEL, and a key that stayed would pass for a holder. SET, without which there
-- would be no key, can end one too: by an expiry in the past.
local function delete(...)
  if type(redis.pcall('DEL', ...)) == 'number' then
    return
  end

  for _, key in ipairs({...}) do
    local reply = redis.pcall('SET', key, '', 'XX', 'PXAT', 1)
    if reply and reply['err'] then
      redis.call('DEL', key) -- raises the first refusal, which is the cause
    end
  end
end
