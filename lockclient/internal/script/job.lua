-- job.lua reads or replaces the record of a job. Only a run that has held the job's lock may write, so the
-- records of a job follow each other in the order of its grants.
--
-- KEYS  1 to 5 as in inspect.lua   6 the record, stored as "fence text"
-- ARGV  1 "read" or "write"; to write:   2 the fence of the run   3 the text   4 its lifetime in ms
-- Returns {text, time in ms, what inspect.lua returns} for a read. The text is empty without a record.
--         1 for a write, or 0 if the run neither holds the lock nor has written the stored record.
local stored_fence, text = string.match(redis.call('GET', KEYS[6]) or '', '^(%d+) (.*)$')
if ARGV[1] == 'read' then
  local function inspect()
--#include inspect.lua
  end
  local t = redis.call('TIME')
  return {text or '', t[1] * 1000 + math.floor(t[2] / 1000), inspect()}
end
--#include readlock.lua
-- A run that has lost its lock may still record its end, unless another has begun.
if stored_fence ~= ARGV[2] and string.match(held or '', '^[^|]*|(%d+)|') ~= ARGV[2] then return 0 end
redis.call('SET', KEYS[6], ARGV[2] .. ' ' .. ARGV[3])
redis.pcall('PEXPIRE', KEYS[6], ARGV[4]) -- on a 32-bit system, the embedded Redis of peer dev refuses over 24 days
return 1
