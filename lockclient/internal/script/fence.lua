-- fence.lua is included by the scripts that grant a lock. next_fence() returns a new fence (a
-- fencing token, normally the server time in µs) and the server time in ms, both as strings.
local function next_fence()
--#include clock.lua
--#include raisefloor.lua
--#include raisefence.lua
  return fence, since
end
