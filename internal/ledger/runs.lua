-- runs.lua reads the recorded runs of some locks from the history, and changes nothing.
--
-- KEYS  1 hash from a lock's name to its runs, one per line, newest first
-- ARGV  1 maximum number of runs for each name   2... the names
-- Returns one string of lines for each name, and then the time in ms.
local answer = {}
for i = 2, #ARGV do
  local text, last = redis.call('HGET', KEYS[1], ARGV[i]) or '', 0
  for _ = 1, tonumber(ARGV[1]) do
    last = string.find(text, '\n', last + 1, true)
    if not last then break end
  end
  answer[i - 1] = last and string.sub(text, 1, last - 1) or text
end
local t = redis.call('TIME')
answer[#ARGV] = string.format('%.0f', t[1] * 1000 + math.floor(t[2] / 1000))
return answer
