-- skip.lua notes that a suspension has just made a start of its job skip.
--
-- KEYS  as in suspensions.lua
-- ARGV  1 the name
-- Returns {}. A name without a record is ignored, so that the notes are as bounded as the records.
if redis.call('HGET', KEYS[1], ARGV[1]) then
  local t = redis.call('TIME')
  redis.call('HSET', KEYS[3], ARGV[1], string.format('%.0f', t[1] * 1000 + math.floor(t[2] / 1000)))
end
return {}
