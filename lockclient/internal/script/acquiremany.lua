-- acquiremany.lua ends the scripts that stand for several new exclusive requests. It grants the locks that are free, and
-- runs the script of a single request for each of the others.
--
-- The including script sets what merged.lua needs. It sets term_fields to the text that follows each grant, or to a false
-- value if the term allows none. The seventh key of a call, if it has one, is its tombstone.
-- Returns a list with the reply to each request.
--#include merged.lua
local function are_free(first, last)
  local keys, n = {}, 0
  for at = (first - 1) * key_count, (last - 1) * key_count, key_count do
    keys[n + 1], keys[n + 2], keys[n + 3] = KEYS[at + 1], KEYS[at + 3], KEYS[at + 5]
    n = n + 3
    if key_count == 7 then
      n = n + 1
      keys[n] = KEYS[at + 7]
    end
  end
  return redis.call('EXISTS', unpack(keys)) == 0
end

--#include clock.lua
--#include raisefloor.lua
local ttl, meta = ARGV[2], ARGV[3]
local function grant(KEYS, id, fence)
--#include grantfree.lua
end

local all_free = term_fields and are_free(1, count)
local replies, keys = {}, {}
for i = 1, count do
  if all_free or term_fields and are_free(i, i) then
    local at = (i - 1) * key_count
    keys[1], keys[2] = KEYS[at + 1], KEYS[at + 2]
    local ok, reply = pcall(grant, keys, ARGV[arg_count + i], fence)
    replies[i] = ok and reply .. term_fields or reply_of(ok, reply)
  else
    replies[i] = run_alone(i)
  end
end
return replies
