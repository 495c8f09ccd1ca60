-- termwait.lua is included to tell whether the term lets a lock be granted. KEYS and ARGV are those of
-- acquireterm.lua, and the including script sets acquire to the function that gives the reply on miniredis, or false.
-- It gets all that readterm.lua sets, and:
--   outnumbered   the reply of successor.lua if this server may be a second primary
--   left          the time in ms until the term is old enough, or nil if it has no record
--   is_settling   true if that is the wait of the first term
--   may_grant     true if neither stands in the way
-- Returns what uptime.lua and readterm.lua return.
if ARGV[5] ~= '0' then
--#include uptime.lua
end
local term_key, servers, is_assumed = KEYS[6], tonumber(ARGV[7]), ARGV[8] == '1'
local on_miniredis = is_assumed and acquire
--#include readterm.lua
--#include firstterm.lua

local function check_replicas()
--#include successor.lua
--#include census.lua
end
local outnumbered = is_assumed and check_replicas()

local left = began and began + ARGV[2] - now
local is_settling = left and left > 0 and is_first_term()
if is_settling then left = math.min(left, began + first_term_wait - now) end
local may_grant = not outnumbered and left and left <= 0
