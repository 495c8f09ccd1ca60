-- historynames.lua lists the names that have a history, and changes nothing.
--
-- KEYS  1 runs   2 names
-- ARGV  1 ms for which a run is kept   2 a name, to list only it and its shards; or empty
-- Returns {name, ms of its last write ...}, the latest first.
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
