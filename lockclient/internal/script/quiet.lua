-- quiet.lua is acquire.lua with a quiet period: a server that has just started grants nothing,
-- because holders may still rely on grants that it has forgotten.
--
-- ARGV  5 length of the quiet period in ms; the keys and other arguments are as in acquire.lua
-- Returns "quiet uptime ARGV[5]", in ms, during the quiet period.
local seconds = string.match(redis.call('INFO', 'server'), 'uptime_in_seconds:(%d+)')
-- INFO subtracts two times in whole seconds, so its uptime can be too large by one.
local uptime = seconds and math.max(seconds - 1, 0) * 1000
if uptime and uptime < tonumber(ARGV[5]) then
  return string.format('quiet %.0f %s', uptime, ARGV[5])
end
--#include acquire.lua
