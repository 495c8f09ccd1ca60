-- checkowner.lua, included where held is the lock's value or false, and ARGV[1] an id.
-- It returns 0 if nobody holds the lock, and -1 if another one does.
--
-- Only a primary may say so: a replica may lack the hold, or have an older one. So
-- each return follows a write that changes nothing, and which a replica refuses.
if not held then
  redis.call('DEL', KEYS[1])
  return 0
end
if string.sub(held, 1, #ARGV[1] + 1) ~= ARGV[1] .. '|' then
  local pttl = redis.call('PTTL', KEYS[1])
  if pttl > 0 then redis.call('PEXPIRE', KEYS[1], string.format('%.0f', pttl)) end
  return -1
end
