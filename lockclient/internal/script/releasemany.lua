-- releasemany.lua stands for several calls of release.lua; see merged.lua. One command deletes all locks that their
-- requests still hold and that nobody waits for.
-- Returns a list with the reply to each call.
local key_count = 5
local function alone(KEYS, ARGV)
--#include release.lua
end
--#include merged.lua

local queues = {}
for i = 1, count do queues[i] = KEYS[(i - 1) * key_count + 3] end
local has_waiters = redis.call('EXISTS', unpack(queues)) > 0

local replies, owned = {}, {}
for i = 1, count do
  local lock = KEYS[(i - 1) * key_count + 1]
  local held = not has_waiters and redis.pcall('GET', lock)
  if type(held) == 'string' and string.find(held, ARGV[arg_count + i] .. '|', 1, true) == 1 then
    owned[#owned + 1] = lock
    replies[i] = 1
  else
    replies[i] = run_alone(i)
  end
end
if #owned > 0 then redis.call('DEL', unpack(owned)) end
return replies
