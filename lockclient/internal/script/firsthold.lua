-- firsthold.lua is included to describe the hold that ends first, for the reply to a waiter.
--
-- Needs  held   the value of the lock's key (KEYS[1]), or false
--        now    the server time in ms
-- Sets   held   the value of the exclusive hold, else of the first shared one (KEYS[5]), else ''
--        pttl   the ms that this hold has left, or -1
--        fence  the last fencing token that was granted (KEYS[2] is its counter), or a higher one below the next
local fence, pttl
if held then
  fence, pttl = string.match(held, '^[^|]*|(%d+)|%d+|') or '0', redis.call('PTTL', KEYS[1])
else
  local first = redis.call('ZRANGE', KEYS[5], 0, 0, 'WITHSCORES')
  held, fence = first[1] or '', redis.call('GET', KEYS[2])
  if not fence then -- shared holds may outlast the counter
--#include floorkey.lua
    local floor = redis.pcall('GET', floor_key)
    fence = type(floor) == 'string' and string.match(floor, '^%d+$') or '0'
  end
  pttl = first[2] and string.format('%.0f', first[2] - now) or -1
end
