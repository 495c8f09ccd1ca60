-- notifylost.lua is included by the scripts that remove a hold, or find that it has disappeared.
--
-- notify_lost publishes a "lost" message to the former holder:
--   publish_command  PUBLISH or SPUBLISH
--   channel_prefix   followed by the client's id, the holder's id up to its last slash, it names
--                    the channel
--   value            the stored value of the hold, "id|fence|..."
--   found_gone       '1' if the hold had disappeared, '0' if it was released by force. It is sent in
--                    the claim field of a grant message, which earlier versions ignore here.
local function notify_lost(publish_command, channel_prefix, value, found_gone)
  local id, fence = string.match(value, '^([^|]*)|(%d+)|')
  local client_id = id and string.match(id, '^(.*)/')
  if client_id then
    redis.call(publish_command, channel_prefix .. client_id, 'lost ' .. id .. ' ' .. fence .. ' 0 ' .. found_gone .. ' ' .. KEYS[1])
  end
end
