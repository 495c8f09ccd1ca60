-- merged.lua is included by the scripts that stand for several calls of another script; see README.md. The calls differ
-- only in their keys and request ids, and no two are for the same lock.
--
-- KEYS  those of each call in turn
-- ARGV  those of the first call, and then the request id of each call
-- The including script sets key_count, the number of keys of one call, and alone(KEYS, ARGV), which runs one call. It
-- gets count, the number of calls; arg_count, the number of arguments of one call; and the two functions below.
local count = #KEYS / key_count
local arg_count = #ARGV - count

-- reply_of turns the results of a pcall into a reply, so that one call's error does not affect the others.
local function reply_of(ok, result)
  return (ok or type(result) == 'table') and result or {err = result}
end

-- run_alone returns the reply that call number i would have got by itself.
local function run_alone(i)
  local keys = {unpack(KEYS, (i - 1) * key_count + 1, i * key_count)}
  return reply_of(pcall(alone, keys, {ARGV[arg_count + i], unpack(ARGV, 2, arg_count)}))
end
