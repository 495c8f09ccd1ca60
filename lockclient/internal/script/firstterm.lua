-- firstterm.lua is included after readterm.lua, to tell whether the term is the first one; see README.md.
-- The including script sets is_assumed. It gets first_key and is_first_term, and first_term_wait in ms.
local first_key = term_key .. ':first'

-- Every client checks the term at least every 2 s, so by then one that knows of an earlier term has objected.
local first_term_wait = 3000

local function is_first_term()
  return is_assumed and began and tonumber(redis.call('GET', first_key) or '') == began
end
