-- inspect.lua reads the holders and waiters of a lock, and changes nothing.
--
-- KEYS  1 lock   2 fence counter   3 queue   4 waiter records   5 shared holds
-- ARGV  1 if it is given, the waiters are left out
-- Returns {last fence, number of holders, value, pttl ..., waiter id, record ...}: a value and its
-- remaining ms for each holder, then the waiters in queue order. Expired entries are left out.
local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
local answer = {redis.call('GET', KEYS[2]) or '0', 0}
--#include readlock.lua
if held then
  answer[2], answer[3], answer[4] = 1, held, redis.call('PTTL', KEYS[1])
else
  local shared = redis.call('ZRANGE', KEYS[5], 0, -1, 'WITHSCORES')
  for i = 1, #shared, 2 do
    local left_ms = shared[i + 1] - now
    if left_ms > 0 then
      answer[2] = answer[2] + 1
      answer[#answer + 1] = shared[i]
      answer[#answer + 1] = math.floor(left_ms)
    end
  end
end
if ARGV[1] then return answer end
for _, id in ipairs(redis.call('ZRANGE', KEYS[3], 0, -1)) do
  local record = redis.call('HGET', KEYS[4], id)
  local deadline = record and tonumber(string.match(record, '^%d+'))
  if deadline and deadline > now then
    answer[#answer + 1] = id
    answer[#answer + 1] = record
  end
end
return answer
