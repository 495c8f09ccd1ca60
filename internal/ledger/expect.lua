-- expect.lua gives each group of which the history has lost every trace an empty summary, so that it is listed
-- without runs. A forgotten group still has its runs, and gets none. history.go describes the keys.
--
-- KEYS  as in record.lua
-- ARGV  1 retention in ms   2 max groups   3... for each group: its name, the name of its first lock, and its kind
-- Returns {}.
local now = redis.call('TIME')[1] .. '000'
for i = 3, #ARGV, 3 do
  local group, lock = ARGV[i], ARGV[i + 1]
  local has_trace = redis.call('ZSCORE', KEYS[2], lock) or redis.call('ZSCORE', KEYS[5], group)
  if not has_trace and redis.call('ZCARD', KEYS[5]) < tonumber(ARGV[2]) then
    redis.call('HSET', KEYS[1], '\t' .. group, ARGV[i + 2] .. '\t0\t0\t' .. now)
    redis.call('ZADD', KEYS[2], now, lock)
    redis.call('ZADD', KEYS[3], 0, lock)
    -- It may be a job with a deadline, so it gets a rank that record.lua protects.
    redis.call('ZADD', KEYS[5], string.format('%.0f', now + 4 * ARGV[1]), group)
  end
end
for _, key in ipairs(KEYS) do
  if redis.call('PTTL', key) == -1 then redis.pcall('PEXPIRE', key, ARGV[1]) end
end
return {}
