-- notifylost.lua, included by the scripts that find a hold gone, or take it.
-- tell_lost(publish, channel, value, gone) tells the holder with that value. publish is
-- PUBLISH or SPUBLISH; its channel's name is channel and its id up to the last slash.
-- gone is 1 if the hold was found gone, and 0 if it was taken. It stands in the place of a
-- grant's claim, where earlier releases ignore it.
local function notify_lost(publish_command, channel_prefix, value, found_gone)
  local id, fence = string.match(value, '^([^|]*)|(%d+)|')
  local client_id = id and string.match(id, '^(.*)/')
  if client_id then
    redis.call(publish_command, channel_prefix .. client_id, 'lost ' .. id .. ' ' .. fence .. ' 0 ' .. found_gone .. ' ' .. KEYS[1])
  end
end
