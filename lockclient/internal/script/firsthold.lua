-- firsthold.lua, included where held is the lock's value or false, and now the time in ms.
-- From it on held is the value of the hold that ends first, or empty, pttl how long that
-- lasts in ms, and fence the last one granted.
local fence, pttl
if held then
  fence, pttl = string.match(held, '^[^|]*|(%d+)|%d+|') or '0', redis.call('PTTL', KEYS[1])
else
  local first = redis.call('ZRANGE', KEYS[5], 0, 0, 'WITHSCORES')
  held, fence = first[1] or '', redis.call('GET', KEYS[2]) or '0'
  pttl = first[2] and string.format('%.0f', first[2] - now) or -1
end
