-- importterm.lua records the term of a planned successor, with the age of the old one; see README.md.
--
-- KEYS  1 the record of the term   2 the marker that exportterm.lua has written
-- ARGV  1 number of servers   2 the successor's replication id   3 its count of full syncs   4 the age in ms
-- Returns "imported"; or "changed" if the id or the count is another one; or "unmarked" without the marker.
local term_key, servers, is_assumed = KEYS[1], tonumber(ARGV[1]), false
--#include termstate.lua
if replid ~= ARGV[2] or syncs ~= tonumber(ARGV[3]) then return 'changed' end
if redis.call('EXISTS', KEYS[2]) == 0 then return 'unmarked' end
write_record(now - ARGV[4])
-- With the old primary's heartbeat, a client would take this promotion for a switch back, and end the term.
if heartbeat then restart_heartbeat() end
return 'imported'
