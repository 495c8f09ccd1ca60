-- raisefence.lua, included where fence is the server's time in µs. It stores fence as the
-- counter, and raises it first if the counter is not less. So the fence rises with every
-- grant, also after the counter has expired or was lost with the data.
--
-- The counter lasts for 25 hours, an hour more than the longest time to live. They count
-- from when the clock has reached it, so it only expires when the clock is that far ahead.
local last = redis.pcall('SET', KEYS[2], fence, 'PX', '90000000', 'GET')
if last then
  if type(last) == 'table' then -- Redis 6.0 has no SET with GET; any other error comes again
    last = redis.call('GETSET', KEYS[2], fence)
    redis.call('PEXPIRE', KEYS[2], '90000000')
  end
  if last and (#last > #fence or #last == #fence and last >= fence) and tonumber(last) then
    local ahead_ms = math.min(math.max((tonumber(last) - tonumber(fence)) / 1000, 0), 1e15)
    -- %.0f, because Lua's own conversion of a number keeps 14 digits only.
    fence = string.format('%.0f', tonumber(last) + 1)
    redis.call('SET', KEYS[2], fence, 'PX', string.format('%.0f', 90000000 + ahead_ms))
  end
end
