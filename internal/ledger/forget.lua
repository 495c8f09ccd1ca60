-- forget.lua removes the summary of a group from the history of runs, and ends what its runs expect.
-- It keeps the runs, and notes the group's kind in the newest run of each lock. history.go describes the keys.
--
-- KEYS  1 hash of the runs and the summaries   5 sorted set of the groups
-- ARGV  1 group   2... the locks that may be its shards
-- Returns 1, or 0 if the group had no summary.
local group = ARGV[1]
local kind = string.match(redis.call('HGET', KEYS[1], '\t' .. group) or '', '^%a+')

local function mark_newest_run(lock_name)
  local newest, older = string.match(redis.call('HGET', KEYS[1], lock_name) or '', '^([^\n]+)(.*)')
  local fields = {}
  for field in string.gmatch((newest or '') .. '\t', '([^\t]*)\t') do fields[#fields + 1] = field end
  if #fields < 8 then return end
  if (fields[9] or '') == '' then fields[9] = '0' end
  fields[10], fields[11] = '0', ''
  if kind then
    for i = 12, 14 do fields[i] = fields[i] or '' end
    fields[15] = kind
  end
  redis.call('HSET', KEYS[1], lock_name, table.concat(fields, '\t') .. older) -- the next run corrects the recorded size
end

redis.call('ZREM', KEYS[5], group)
mark_newest_run(group)
if kind == 'shard' then
  for i = 2, #ARGV do mark_newest_run(ARGV[i]) end
end
return redis.call('HDEL', KEYS[1], '\t' .. group)
