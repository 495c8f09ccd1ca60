package lockclient

import _ "embed"

// FenceCheckLua is a script for a protected resource in Redis: it writes a value only if
// no greater fence was seen before. See fencecheck.lua for its keys and arguments.
//
// If the new value depends on the old one, claim the resource before you read it. To do so, run the
// script with the fence's key as both keys and an empty value, and stop if it returns 0.
//
//go:embed fencecheck.lua
var FenceCheckLua string

// FenceCheckSQL is a statement for a protected row in a table: it changes no row if a
// greater fence was seen before, so check the number of changed rows. It needs no
// transaction.
//
// If the new value depends on the old one, claim the row before you read it, and stop unless the
// claim changes one row:
//
//	UPDATE resource SET fence = $1 WHERE id = $2 AND fence <= $1
//
// Both statements are for PostgreSQL and SQLite. `peer help locking` has a recipe that also works
// on MariaDB.
//
//go:embed fencecheck.sql
var FenceCheckSQL string
