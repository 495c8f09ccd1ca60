-- readlock.lua sets held to the lock's value, or false. A value of another type than string
-- that expires may be the lock of another library, and counts as a foreign string.
local held = redis.pcall('GET', KEYS[1])
if type(held) == 'table' then
  local foreign = string.find(held.err, 'WRONGTYPE') and redis.call('PTTL', KEYS[1]) >= 0
  held = foreign and 'foreign' or redis.call('GET', KEYS[1]) -- which raises the error
end
