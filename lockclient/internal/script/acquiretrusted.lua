-- acquiretrusted.lua is acquire.lua for a client that knows the term of a single server to be old enough. A grant
-- counts only if the client then finds the server unchanged; see README.md.
--
-- KEYS  6 the record of the term; the others are as in acquire.lua
-- ARGV  5 when that term began; the others are as in acquire.lua
-- Returns "changed" if the record is another one, and otherwise what acquire.lua returns.
--#include sameterm.lua
if not is_same_term then return 'changed' end
--#include acquire.lua
