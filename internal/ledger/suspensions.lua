-- suspensions.lua reads suspensions, after it has stored those given that are newer than the stored ones.
--
-- KEYS  1 hash from a name to "stamp text"   2 sorted set of the names, scored by when their records are dropped
--       3 hash from a name to the time in ms at which a start of its job last skipped
-- ARGV  1 the name to read, or empty for all   2... for each record to store: name, stamp, score, text
-- Returns {time in ms, then for each record: text, time of the last skip or 0}.
local t = redis.call('TIME')
local now = string.format('%.0f', t[1] * 1000 + math.floor(t[2] / 1000))

local function stored(name)
  local stamp, text = string.match(redis.call('HGET', KEYS[1], name) or '', '^(%d+) (.*)$')
  return tonumber(stamp or 0), text
end

for i = 2, #ARGV, 4 do
  if tonumber(ARGV[i + 1]) > stored(ARGV[i]) then
    redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1] .. ' ' .. ARGV[i + 3])
  end
  if tonumber(ARGV[i + 1]) == stored(ARGV[i]) then redis.call('ZADD', KEYS[2], ARGV[i + 2], ARGV[i]) end
end
while #ARGV > 1 do -- only a write drops old records, so that a read works on a full Redis
  local oldest = redis.call('ZRANGE', KEYS[2], 0, 0, 'WITHSCORES')
  if not oldest[1] or tonumber(oldest[2]) > tonumber(now) then break end
  redis.call('HDEL', KEYS[1], oldest[1])
  redis.call('HDEL', KEYS[3], oldest[1])
  redis.call('ZREM', KEYS[2], oldest[1])
end

local answer = {now}
for _, name in ipairs(ARGV[1] == '' and redis.call('ZRANGE', KEYS[2], 0, -1) or {ARGV[1]}) do
  local _, text = stored(name)
  if text then
    answer[#answer + 1] = text
    answer[#answer + 1] = redis.call('HGET', KEYS[3], name) or '0'
  end
end
return answer
