-- notifylost.lua is included by the scripts that take a hold from its holder, or find that it has
-- disappeared.
--
-- notify_lost publishes a "lost" message to the former holder:
--   route  PUBLISH or SPUBLISH, and a prefix: with the client's id, which is the holder's id up to
--          its last slash, it names the channel. Two more items may give the other kind of channel,
--          which is tried if nobody listens: go-redis's failover client with routing listens on
--          sharded channels although Redis is no Cluster.
--   value  the stored value of the hold, "id|fence|..."
--   why    '0 0' if the hold was released by force, '0 1' if it had disappeared, '1 0' if another
--          client has resumed it. These are the fields since and claim of a grant message.
-- Redis may refuse to publish, as for a user without rights to channels. That fails nothing: the
-- holder then learns of its loss at its next renewal.
local function notify_lost(route, value, why)
  local id, fence = string.match(value, '^([^|]*)|(%d+)|')
  local client_id = id and string.match(id, '^(.*)/')
  if client_id then
    local message = 'lost ' .. id .. ' ' .. fence .. ' ' .. why .. ' ' .. KEYS[1]
    if redis.pcall(route[1], route[2] .. client_id, message) == 0 and route[3] then
      redis.pcall(route[3], route[4] .. client_id, message)
    end
  end
end
