-- checkowner.lua is included to end a script unless the request ARGV[1] holds the lock KEYS[1]. The
-- local held must be the lock's value, or false. The script then returns 0 if the lock has no
-- holder, and -1 if it has another one.
--
-- Only a primary may give these answers: a replica may lack the hold, or have an older one. So each
-- return follows a write that changes nothing, and which a replica refuses.
if not held then
  redis.call('DEL', KEYS[1])
  return 0
end
if string.sub(held, 1, #ARGV[1] + 1) ~= ARGV[1] .. '|' then
  local pttl = redis.call('PTTL', KEYS[1])
  if pttl > 0 then redis.call('PEXPIRE', KEYS[1], string.format('%.0f', pttl)) end
  return -1
end
