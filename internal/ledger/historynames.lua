-- historynames.lua lists the lock names that have a history of runs, and changes nothing.
--
-- KEYS  2 sorted set of the names, by the time of their last write in ms
-- ARGV  1 retention in ms   2 a name, to list only it and its shards (NAME/0, ...); or empty
-- Returns {name, time of its last write in ms ...}, the latest first.
local oldest = redis.call('TIME')[1] * 1000 - tonumber(ARGV[1])
local all, wanted, answer = redis.call('ZRANGE', KEYS[2], 0, -1, 'WITHSCORES'), ARGV[2], {}
for i = #all - 1, 1, -2 do
  local name, written = all[i], tonumber(all[i + 1])
  if written > oldest and (wanted == '' or name == wanted or string.match(name, '^(.*)/%d+$') == wanted) then
    answer[#answer + 1] = name
    answer[#answer + 1] = string.format('%.0f', written)
  end
end
return answer
