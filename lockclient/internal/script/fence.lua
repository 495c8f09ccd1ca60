-- fence.lua is included by the scripts that grant a lock. next_fence() returns a new fence (a
-- fencing token, normally the server time in µs) and the server time in ms, both as strings.
local function next_fence()
  local t = redis.call('TIME')
  local fence = t[1] .. string.sub('00000' .. t[2], -6)
  local since = string.sub(fence, 1, -4)
--#include raisefence.lua
  return fence, since
end
