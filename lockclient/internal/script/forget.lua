-- forget.lua removes the summary of a group from the history of runs, and ends what its runs expect.
-- It keeps the runs. history.go describes the keys.
--
-- KEYS  1 hash of the runs and the summaries   5 sorted set of the groups
-- ARGV  1 group
-- Returns 1, or 0 if the group had no summary.
redis.call('ZREM', KEYS[5], ARGV[1])
local runs = redis.call('HGET', KEYS[1], ARGV[1]) or ''
local eight_fields = string.rep('[^\t\n]*\t', 7) .. '[^\t\n]*'
local next_field = '\t?[^\t\n]*'
local newest, stated, rest = string.match(runs, '^(' .. eight_fields .. ')\t?([^\t\n]*)' .. next_field .. next_field .. '(.*)')
if newest then -- the next run corrects the recorded size
  redis.call('HSET', KEYS[1], ARGV[1], newest .. '\t' .. (stated == '' and '0' or stated) .. '\t0\t' .. rest)
end
return redis.call('HDEL', KEYS[1], '\t' .. ARGV[1])
