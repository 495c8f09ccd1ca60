-- guard.lua precedes a script that extends a hold, if the number of servers is only assumed. Otherwise a holder
-- could move to a promoted server, and overlap with a grant on the old one.
--
-- KEYS  last: the record of the term
-- ARGV  last: number of servers
-- Returns what successor.lua returns.
do
  local term_key, servers = KEYS[#KEYS], tonumber(ARGV[#ARGV])
--#include successor.lua
end
