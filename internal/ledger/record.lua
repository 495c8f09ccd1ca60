-- record.lua adds a run (one execution of work under a lock) or its end to the history, and keeps
-- the history within its size limits. Repeating it changes no run. history.go describes the keys.
--
-- KEYS  1 runs by lock name   2 names by last write   3 names by size   4 names with one run
--       5 groups that have a summary
-- ARGV  1 lock name   2 group   3 kind   4 fence   5 run number   6 ms since the run's start
--       7 duration in ms   8 outcome, empty while it runs   9 exit code   10 node   11 reason
--       12 max runs per name   13 max names   14 max bytes   15 max groups   16 retention in ms
--       17 ms from the start until the next run is overdue; 0 if not stated, -1 for never   18 schedule
--       19 stop cause, or empty   20 forced stop, or empty   21 1 if the run only excludes the group's own work
--       22 number of groups beyond which a plain lock that has run once gets no summary
-- Returns 1, or the text of an error. The error is not raised, because the client would conclude
-- that Redis refuses locks too.
local name, group, kind, node = ARGV[1], ARGV[2], ARGV[3], ARGV[10]
local max_runs, max_names, max_bytes = tonumber(ARGV[12]), tonumber(ARGV[13]), tonumber(ARGV[14])
local max_groups, keep_ms, max_casual = tonumber(ARGV[15]), tonumber(ARGV[16]), tonumber(ARGV[22])
local expect, stop_cause, forced_stop = ARGV[17], ARGV[19], ARGV[20]
local now, total_bytes

local function format_int(n) return string.format('%.0f', n) end

local maintenance_line = '^' .. string.rep('[^\t]*\t', 13) .. 'maintenance'

local function parse_run(line)
  local counts = not (string.find(line, '\tmaintenance', 1, true) and string.find(line, maintenance_line))
  local fence, number, started, ended, outcome, code, run_node = string.match(line, '^(%d+)\t(%d+)\t(%d+)\t(%d+)\t(%a*)\t(%d*)\t([^\t]*)\t')
  return fence and {
    line = line, fence = tonumber(fence), number = tonumber(number), started = tonumber(started),
    ended = tonumber(ended), counts = counts, success = counts and outcome == 'exited' and code == '0', node = run_node,
  }
end

local function load_runs(lock_name)
  local runs = {}
  for line in string.gmatch(redis.call('HGET', KEYS[1], lock_name) or '', '[^\n]+') do
    runs[#runs + 1] = parse_run(line)
  end
  return runs
end

local function newest_that(property, runs)
  for _, run in ipairs(runs) do
    if run[property] then return run end
  end
end

local function last_success(runs) return newest_that('success', runs) end

-- store_runs writes at most limit runs, always including the newest, the newest that counts and the last
-- success, and updates total_bytes. It returns the number of runs written.
local function store_runs(lock_name, runs, limit)
  local success, counted, lines = last_success(runs), newest_that('counts', runs), {}
  local room = limit - (success and 1 or 0) - (counted and counted ~= success and 1 or 0)
  for i, run in ipairs(runs) do
    if run == success or run == counted then
      lines[#lines + 1] = run.line
    elseif i == 1 or room > 0 and math.max(run.started, run.ended) > now - keep_ms then
      lines[#lines + 1] = run.line
      room = room - 1
    end
  end
  local text = table.concat(lines, '\n')
  redis.call('HSET', KEYS[1], lock_name, text)
  local size = #text + 4 * #lock_name + 400 -- includes the name's entries in four keys
  total_bytes = total_bytes + size - tonumber(redis.call('ZSCORE', KEYS[3], lock_name) or 0)
  redis.call('ZADD', KEYS[3], format_int(size), lock_name)
  return #lines
end

local function evict(lock_name)
  total_bytes = total_bytes - tonumber(redis.call('ZSCORE', KEYS[3], lock_name) or 0)
  redis.call('HDEL', KEYS[1], lock_name)
  for key = 2, 4 do redis.call('ZREM', KEYS[key], lock_name) end
end

local function load_summary(of_group)
  local text = redis.call('HGET', KEYS[1], '\t' .. of_group) or ''
  local stored_kind, success, changes, written = string.match(text, '^(%a+)\t(%d+)\t(%d+)\t(%d+)')
  return {kind = stored_kind, success = tonumber(success or 0), changes = tonumber(changes or 0), written = tonumber(written or 0)}
end

local is_sharded = {} -- by group; saves reading one summary for each of a thousand shards

-- election_of returns the sharded election that lock_name belongs to, if it has a summary; or nil.
local function election_of(lock_name)
  local election = string.match(lock_name, '^(.*)/%d+$')
  if not election then return nil end
  if is_sharded[election] == nil then is_sharded[election] = load_summary(election).kind == 'shard' end
  return is_sharded[election] and election or nil
end

-- is_watched reports whether the agents report the problems of a group of this kind.
local function is_watched(group_kind)
  return group_kind == 'periodic' or group_kind == 'leader' or group_kind == 'shard'
end

-- oldest_unwatched returns the least recently written name in key that the agents do not watch.
-- Watched shards could fill the whole history, so the oldest gives way once they take half of it.
local function oldest_unwatched(key)
  local page, shards = 32, {}
  for first = 0, redis.call('ZCARD', key) - 1, page do
    for _, lock_name in ipairs(redis.call('ZRANGE', key, first, first + page - 1)) do
      if election_of(lock_name) then
        shards[#shards + 1] = lock_name
        if #shards > max_names / 2 then return shards[1] end
      elseif not is_watched(load_summary(lock_name).kind) then
        return lock_name
      end
    end
  end
  return shards[1] or redis.call('ZRANGE', key, 0, 0)[1]
end

-- evict_one evicts a name. It picks among the names with one run while these are over a quarter of
-- all, so that a flood of them does not evict the others.
local function evict_one()
  local key = redis.call('ZCARD', KEYS[4]) * 4 > redis.call('ZCARD', KEYS[2]) and 4 or 2
  evict(oldest_unwatched(KEYS[key]))
end

-- evict_expired evicts expired names. A summary that has expired with its name loses its rank.
local function evict_expired()
  for _ = 1, 8 do -- each call adds one name at most
    local oldest = redis.call('ZRANGE', KEYS[2], 0, 0, 'WITHSCORES')
    if tonumber(oldest[2]) > now - keep_ms then break end
    evict(oldest[1])
    local its_group = election_of(oldest[1]) or oldest[1]
    if load_summary(its_group).written <= now - keep_ms then redis.call('ZADD', KEYS[5], 'XX', 0, its_group) end
  end
end

-- make_room enforces the limits on names and bytes. The largest history is shortened first, so that
-- a crash loop does not evict other names.
local function make_room()
  if redis.call('ZCARD', KEYS[2]) > max_names then evict_one() end
  while total_bytes > max_bytes and redis.call('ZCARD', KEYS[2]) > 1 do
    local largest = redis.call('ZRANGE', KEYS[3], -1, -1)[1]
    local runs = load_runs(largest)
    local has_shrunk = #runs > 2 and store_runs(largest, runs, math.max(2, math.floor(#runs * 0.75))) < #runs
    if not has_shrunk then evict_one() end
  end
end

local after_reason = '^' .. string.rep('[^\t]*\t', 8) .. '([^\t]+)(.*)'

-- stored_expectation returns field 9 of run, and fields 10 and 11 as one string; or nil.
local function stored_expectation(run)
  local stated, rest = string.match(run.line, after_reason)
  if not stated then return nil end
  return stated, string.match(rest, '^\t([^\t]*\t[^\t]*)') or stated .. '\t'
end

-- expectation returns fields 9 to 11 for the run at index, or nil if it needs none.
local function expectation(runs, index, existing)
  if expect ~= '0' then return expect .. '\t' .. expect .. '\t' .. ARGV[18] end
  for i = index, #runs do
    local stated, kept = stored_expectation(runs[i])
    if stated then
      if runs[i] == existing then return stated .. '\t' .. kept end
      -- Earlier releases forget a job by removing only its summary.
      local forgotten = not redis.call('HGET', KEYS[1], '\t' .. group)
      local is_job = kind == 'job' or kind == 'periodic'
      if forgotten or not is_job then return '0\t0\t' end
      return '0\t' .. kept
    end
  end
  return nil
end

-- upsert_run adds the reported run to runs, newest first, or replaces it there. It returns whether
-- it is a new latest run on another node than the run before.
local function upsert_run(runs)
  local fence, number, index = tonumber(ARGV[4]), tonumber(ARGV[5]), 1
  while runs[index] and (runs[index].fence > fence or runs[index].fence == fence and runs[index].number > number) do
    index = index + 1
  end
  local existing = runs[index] and runs[index].fence == fence and runs[index].number == number and runs[index]
  if existing and existing.ended > 0 then return false end
  -- No run begins before its grant. A fence is the time of that in microseconds, unless the tokens are ahead of the clock.
  local granted = math.floor(fence / 1000)
  if granted > now then granted = 0 end
  local started = existing and existing.started or math.min(now, math.max(now - tonumber(ARGV[6]), granted))
  local ended = ARGV[8] == '' and 0 or math.max(started, math.min(now, started + tonumber(ARGV[7])))
  local fields = {ARGV[4], ARGV[5], format_int(started), format_int(ended), ARGV[8], ARGV[9], node, ARGV[11]}
  fields[9] = expectation(runs, index, existing)
  local is_maintenance = ARGV[21] == '1' and is_watched(load_summary(election_of(name) or group).kind)
  if stop_cause ~= '' or forced_stop ~= '' or is_maintenance then
    fields[9] = fields[9] or '0\t0\t'
    fields[10] = stop_cause
  end
  if forced_stop ~= '' or is_maintenance then fields[11] = forced_stop end
  if is_maintenance then fields[12] = 'maintenance' end
  local run = parse_run(table.concat(fields, '\t'))
  if existing then
    runs[index] = run
    return false
  end
  table.insert(runs, index, run)
  return index == 1 and #runs > 1 and runs[2].node ~= node
end

-- deadline_in_force returns the stated ms from a run's start until the next is overdue, or 0 if there are none.
local function deadline_in_force(runs)
  for _, run in ipairs(runs) do
    local stated, kept = stored_expectation(run)
    if stated then return tonumber(string.match(kept, '^%d+') or 0) end
  end
  return 0
end

-- summary_rank returns the rank of the group's summary. The lowest rank is evicted first, and
-- ranks 4 and 5 never are.
local function summary_rank(runs)
  local is_election = kind == 'leader' or kind == 'shard'
  if kind == 'periodic' and deadline_in_force(runs) > 0 then return 5 end
  if is_election and runs[1].ended == 0 then return 4 end
  local unfinished = is_election and not last_success(runs)
  local recurs = #runs > 1 or unfinished
  return (recurs and 2 or 0) + (is_watched(kind) and 1 or 0)
end

-- surplus_group returns the group that must lose its summary now that group has one, or nil. If all others
-- are protected, that is group itself.
local function surplus_group()
  local count = redis.call('ZCARD', KEYS[5])
  local lowest = redis.call('ZRANGE', KEYS[5], 0, 0, 'WITHSCORES')
  local rank = math.ceil((tonumber(lowest[2]) - now) / keep_ms)
  if count > max_groups then return rank >= 4 and group or lowest[1] end
  if count > max_casual and rank <= 0 then return lowest[1] end
end

-- update_summary updates the kind, the last success and the count of owner changes of the group.
local function update_summary(runs, owner_changed, kept_from)
  local stored = load_summary(group)
  if kind == 'job' and stored.kind then kind = stored.kind end -- a manual run of a periodic job keeps its kind
  local last = last_success(runs)
  local success = math.max(stored.success, last and last.ended or 0)
  local changes = stored.changes + (owner_changed and kind ~= 'slots' and 1 or 0)
  redis.call('HSET', KEYS[1], '\t' .. group, table.concat({kind, format_int(success), format_int(changes), format_int(kept_from)}, '\t'))
  -- Each rank outweighs all differences in age.
  redis.call('ZADD', KEYS[5], format_int(kept_from + summary_rank(runs) * keep_ms), group)
  local surplus = surplus_group()
  if surplus then
    redis.call('ZREM', KEYS[5], surplus)
    redis.call('HDEL', KEYS[1], '\t' .. surplus)
  end
end

-- set_expiry lets key expire after ms. On a 32-bit system, the embedded Redis of peer dev
-- accepts at most 2^31 - 1 ms, or 24 days. Any other error is raised by the second call.
local function set_expiry(key, ms)
  local reply = redis.pcall('PEXPIRE', key, format_int(ms))
  if type(reply) ~= 'number' then redis.call('PEXPIRE', key, '2147483647') end
end

local ok, failure = pcall(function()
  local t = redis.call('TIME')
  now = t[1] * 1000 + math.floor(t[2] / 1000)
  local keys_present = redis.call('EXISTS', KEYS[1], KEYS[2], KEYS[3])
  if keys_present == 1 or keys_present == 2 then -- Redis evicted a key, so start afresh
    redis.call('DEL', KEYS[1], KEYS[2], KEYS[3], KEYS[4], KEYS[5])
  end
  total_bytes = tonumber(redis.call('HGET', KEYS[1], '') or 0)
  local runs = load_runs(name)
  local owner_changed = upsert_run(runs)
  -- This is the first write. A Redis that is out of memory refuses either this write or none.
  if store_runs(name, runs, max_runs) == 1 and kind == 'job' then
    redis.call('ZADD', KEYS[4], format_int(now), name)
  else
    redis.call('ZREM', KEYS[4], name)
  end
  local kept_from = now + deadline_in_force(runs)
  redis.call('ZADD', KEYS[2], format_int(kept_from), name)
  evict_expired()
  update_summary(runs, owner_changed, kept_from)
  make_room()
  redis.call('HSET', KEYS[1], '', format_int(total_bytes))
  local latest = tonumber(redis.call('ZRANGE', KEYS[2], -1, -1, 'WITHSCORES')[2] or now)
  for key = 1, 5 do set_expiry(KEYS[key], math.max(latest - now, 0) + keep_ms) end
end)
if ok then return 1 end
return type(failure) == 'table' and failure.err or tostring(failure)
