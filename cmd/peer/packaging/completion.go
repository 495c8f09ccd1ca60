// Package packaging embeds the completion scripts in peer.
package packaging

import _ "embed"

// Completion maps the name of a shell to its completion script.
var Completion = map[string]string{"bash": bashCompletion, "zsh": zshCompletion, "fish": fishCompletion}

//go:embed completion/peer.bash
var bashCompletion string

//go:embed completion/_peer
var zshCompletion string

//go:embed completion/peer.fish
var fishCompletion string
