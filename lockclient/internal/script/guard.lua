-- guard.lua precedes a script that extends a hold, unless a WAIT for a counted majority follows. Otherwise a holder
-- could move to a writable replica or a promoted server, and overlap with a grant on the primary.
--
-- KEYS  last: the record of the term
-- ARGV  the last two: number of servers; 1 if that number is only assumed
-- Returns what primaryonly.lua and successor.lua return.
do
  local term_key, servers, is_assumed = KEYS[#KEYS], tonumber(ARGV[#ARGV - 1]), ARGV[#ARGV] == '1'
  if servers == 1 then -- otherwise a replica refuses the WAIT
    local info = redis.pcall('INFO', 'replication')
--#include primaryonly.lua
  end
  if is_assumed then
--#include successor.lua
  end
end
