-- uptime.lua is included to end an acquisition on a server that has just started, because holders
-- may still rely on grants that it has forgotten.
--
-- ARGV  5 length of the quiet period in ms
-- Returns "quiet uptime ARGV[5]", in ms, during the quiet period.
local seconds = string.match(redis.call('INFO', 'server'), 'uptime_in_seconds:(%d+)')
-- INFO subtracts two times in whole seconds, so its uptime can be too large by one.
local uptime = seconds and math.max(seconds - 1, 0) * 1000
if uptime and uptime < tonumber(ARGV[5]) then
  return string.format('quiet %.0f %s', uptime, ARGV[5])
end
