-- sameterm.lua is included to set is_same_term: whether the record is still that of the term which the client trusts.
-- KEYS and ARGV are those of acquiretrusted.lua.
local is_same_term = string.sub(redis.call('GET', KEYS[6]) or '', -#ARGV[5]) == ARGV[5]
