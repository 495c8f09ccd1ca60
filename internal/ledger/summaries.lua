-- summaries.lua reads the summary of each group in the history of runs, and changes nothing. A
-- group is one lock, or all shards of an election. history.go describes the format.
--
-- KEYS  1 hash that has each summary under a tab and the group's name   5 sorted set of the groups
-- ARGV  1 retention in ms; summaries that were last written before it are left out   2 one group, or empty for all
-- Returns {group, summary ...}.
local oldest = redis.call('TIME')[1] * 1000 - tonumber(ARGV[1])
local answer = {}
for _, group in ipairs(ARGV[2] == '' and redis.call('ZRANGE', KEYS[5], 0, -1) or {ARGV[2]}) do
  local summary = redis.call('HGET', KEYS[1], '\t' .. group) or ''
  if tonumber(string.match(summary, '^%a+\t%d+\t%d+\t(%d+)') or 0) > oldest then
    answer[#answer + 1] = group
    answer[#answer + 1] = summary
  end
end
return answer
