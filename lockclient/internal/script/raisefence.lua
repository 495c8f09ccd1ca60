-- raisefence.lua is included to turn the local fence, a string from raisefloor.lua, into the
-- next fencing token. If the stored counter (KEYS[2]) is not less, fence becomes the counter plus
-- one. Then fence is stored as the counter. So the token rises with every grant, also after the
-- counter has expired or was lost with the data.
--
-- The counter lasts for counter_ms, which raisefloor.lua sets. If the counter has raised the token, the floor does not
-- cover that token. The counter then lasts until the clock is 25 hours (90000000 ms) ahead of it.
local last = redis.pcall('SET', KEYS[2], fence, 'PX', counter_ms, 'GET')
if last then
  if type(last) == 'table' then -- Redis 6.0 has no SET with GET; any other error recurs below
    last = redis.call('GETSET', KEYS[2], fence)
    redis.call('PEXPIRE', KEYS[2], counter_ms)
  end
  if last and (#last > #fence or #last == #fence and last >= fence) and tonumber(last) then
    local ahead_ms = math.min(math.max((tonumber(last) - tonumber(fence)) / 1000, 0), 1e15)
    -- %.0f, because Lua's own conversion of a number keeps 14 digits only.
    fence = string.format('%.0f', tonumber(last) + 1)
    redis.call('SET', KEYS[2], fence, 'PX', string.format('%.0f', 90000000 + ahead_ms))
  end
end
