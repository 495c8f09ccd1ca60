-- clock.lua is included to read the server's time as two strings: fence in µs, and since in ms.
local t = redis.call('TIME')
local fence = t[1] .. string.sub('00000' .. t[2], -6)
local since = string.sub(fence, 1, -4)
