// Package config reads the settings of an agent from flags, environment variables, peer.yaml
// with the directory conf.d beside it, and defaults. It records where each value comes from. An
// invalid setting is reported as an error of the type [Mistake]. A valid one that is probably
// unintended is reported as a [Warning]; warn.go has the rules for these.
//
// The table in settings.go lists all settings. Flags, variables, `peer config validate`,
// `peer config show`, `peer config init` and the reload of a running agent are based on it. To
// add a setting:
//
//  1. add a field to agent.Config, or to a struct in it, with the name in peer.yaml as
//     yaml tag and a comment for Go programs;
//  2. add a row with the same path to the table.
//
// The setting then has a variable (http.addr is PEER_HTTP_ADDR) and, if the row names
// one, a flag; it is checked, shown and documented. A test fails for a field without a
// row and for a row without a field. Rules that involve several settings are in
// agent's Config.resolve. A Reloadable setting also needs code in agent's reload.go.
//
// The package does not know agent.Config: it fills any struct whose yaml tags match the table.
// Its errors contain no secrets.
package config
