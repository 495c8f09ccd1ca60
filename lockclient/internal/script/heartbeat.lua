-- heartbeat.lua is included after readterm.lua, to read the term's heartbeat; see README.md.
-- The including script gets heartbeat_key; heartbeat, which is nil if there is none; and leased, which is
-- true while the last confirmed heartbeat shows that this primary has not been replaced.
local heartbeat_key, heartbeat = term_key .. ':heartbeat', nil
do
  local value = redis.call('GET', heartbeat_key)
  local id, sent, offset, confirmed = string.match(value or '', '^(%x+)|(%d+)|(%d+)|(%d+)$')
  if id == replid and tonumber(sent) <= now then
    heartbeat = {sent = tonumber(sent), offset = tonumber(offset), confirmed = tonumber(confirmed)}
  elseif value then
    heartbeat = {sent = 0, offset = math.huge, confirmed = 0}
  end
end
--#include promotions.lua
-- Clients check every 2 s, and each check confirms the heartbeat of the one before. So 8 s let two checks
-- fail. A WAIT adds up to 1 s, which stays within the ten seconds that the manual states.
local leased = heartbeat and not promoted and now - heartbeat.confirmed < 8000
