-- crontabs.lua stores and reads the declarations of `peer cron`. Most hosts declare the same text every minute, so each
-- text is stored once, under its digest.
--
-- KEYS  1 hash from a digest to its text, and from "span " and a digest to the newest span of that text
--       2 sorted set of the spans, "digest first bytes", scored by their last declaration
--       3 sorted set of the hosts' files, "digest file node", scored likewise
--       4 sorted set of the forgotten jobs, scored by when they were forgotten
-- ARGV  1 "index"
--       1 "texts"     2... digests
--       1 "forget"    2 a job's name
--       1 "declare"   2 digest   3 "file node"   4 the text   5 the longest gap within a span, in ms
-- Returns for the index {time in ms, then for each sorted set: its length, and its members with their scores}.
--         for texts {text ...}, where a missing one is empty. Otherwise {}.
local t = redis.call('TIME')
local now = string.format('%.0f', t[1] * 1000 + math.floor(t[2] / 1000))
local day = 86400000
local answer = {}

local function drop_beyond(key, limit, retention)
  redis.call('ZREMRANGEBYSCORE', key, '-inf', string.format('%.0f', now - retention))
  while redis.call('ZCARD', key) > limit do redis.call('ZPOPMIN', key) end
end

-- Spans outlast a year, because they show which schedule was in force since a yearly job's last run.
local function drop_old_spans()
  local spans = redis.call('ZRANGE', KEYS[2], 0, -1, 'WITHSCORES')
  local bytes = 0
  for i = #spans - 1, 1, -2 do
    local digest, size = string.match(spans[i], '^(%S+) %d+ (%d+)$')
    bytes = bytes + size
    if bytes > 8 * 1024 * 1024 or #spans - i > 2 * 1000 or now - spans[i + 1] > 400 * day then
      redis.call('ZREM', KEYS[2], spans[i])
      if redis.call('HGET', KEYS[1], 'span ' .. digest) == spans[i] then redis.call('HDEL', KEYS[1], digest, 'span ' .. digest) end
    end
  end
end

local function declare(digest, file, text, gap)
  local span = redis.call('HGET', KEYS[1], 'span ' .. digest)
  local last = span and redis.call('ZSCORE', KEYS[2], span)
  local is_new_span = not last or now - last > gap
  if is_new_span then
    span = digest .. ' ' .. now .. ' ' .. #text
    redis.call('HSET', KEYS[1], digest, text, 'span ' .. digest, span)
  end
  redis.call('ZADD', KEYS[2], now, span)
  if is_new_span then drop_old_spans() end

  local entry = digest .. ' ' .. file
  if redis.call('ZADD', KEYS[3], now, entry) == 0 then return end
  for _, other in ipairs(redis.call('ZRANGE', KEYS[3], 0, -1)) do
    if other ~= entry and string.match(other, '^%S+ (.*)$') == file then redis.call('ZREM', KEYS[3], other) end
  end
  drop_beyond(KEYS[3], 4000, 40 * day)
end

if ARGV[1] == 'declare' then
  declare(ARGV[2], ARGV[3], ARGV[4], tonumber(ARGV[5]))
elseif ARGV[1] == 'forget' then
  redis.call('ZADD', KEYS[4], now, ARGV[2])
  drop_beyond(KEYS[4], 1000, 400 * day)
elseif ARGV[1] == 'texts' then
  for i = 2, #ARGV do answer[i - 1] = redis.call('HGET', KEYS[1], ARGV[i]) or '' end
else
  answer[1] = now
  for key = 2, 4 do
    local list = redis.call('ZRANGE', KEYS[key], 0, -1, 'WITHSCORES')
    answer[#answer + 1] = tostring(#list)
    for _, field in ipairs(list) do answer[#answer + 1] = field end
  end
end
return answer
