-- readlock.lua is included to set the local held to the value of the lock's key (KEYS[1]), or false
-- if there is none. A key of another type than string that has an expiry may be the lock of another
-- library: then held is the placeholder 'foreign'.
local held = redis.pcall('GET', KEYS[1])
if type(held) == 'table' then
  local foreign = string.find(held.err, 'WRONGTYPE') and redis.call('PTTL', KEYS[1]) >= 0
  held = foreign and 'foreign' or redis.call('GET', KEYS[1]) -- this GET raises the error
end
