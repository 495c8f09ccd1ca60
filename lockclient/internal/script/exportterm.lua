-- exportterm.lua reads the term of a primary that is about to be switched; see README.md.
--
-- KEYS  1 the record of the term   2 the marker
-- ARGV  1 number of servers   2 1 if that number is only assumed
-- Returns "id servers age syncs evicted", with the age in ms, after it has written the marker.
--         "unreviewed" if the record does not count, or a full sync or a promotion has put it in doubt.
local term_key, servers, is_assumed = KEYS[1], tonumber(ARGV[1]), ARGV[2] == '1'
--#include termstate.lua
if not began or not notes or promoted or is_settling() then return 'unreviewed' end
if must_stay > 0 and syncs ~= notes.covered then return 'unreviewed' end
redis.call('SET', KEYS[2], '', 'PX', 60000)
return string.format('%s %s %.0f %.0f %s', replid, recorded_servers, term_age(), syncs, evicted)
