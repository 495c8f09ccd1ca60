-- fencedvalue.lua reads or replaces the record that is stored beside a lock. Only a run that has held the lock may
-- write, so the records follow each other in the order of its grants.
--
-- KEYS  1 to 5 as in inspect.lua   6 the record, stored as "fence text"
-- ARGV  1 "read", "write", or "end" for a run that is over; to write:   2 the fence of the run   3 the text   4 its lifetime in ms
-- Returns {text, time in ms, what inspect.lua returns} for a read. The text is empty without a record.
--         1 for a write, or 0 if it is refused.
local stored_fence, text = string.match(redis.call('GET', KEYS[6]) or '', '^(%d+) (.*)$')
if ARGV[1] == 'read' then
  local function inspect()
--#include inspect.lua
  end
  local t = redis.call('TIME')
  return {text or '', t[1] * 1000 + math.floor(t[2] / 1000), inspect()}
end
--#include readlock.lua
local holds_lock = string.match(held or '', '^[^|]*|(%d+)|') == ARGV[2]
-- A run that has lost its lock may still record its end, even if Redis has lost its start, unless another has begun.
local is_newest_end = ARGV[1] == 'end' and tonumber(stored_fence or 0) < tonumber(ARGV[2])
if not (holds_lock or stored_fence == ARGV[2] or is_newest_end) then return 0 end
redis.call('SET', KEYS[6], ARGV[2] .. ' ' .. ARGV[3])
redis.pcall('PEXPIRE', KEYS[6], ARGV[4]) -- on a 32-bit system, the embedded Redis of peer dev refuses over 24 days
return 1
