package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// These are the limits of one configuration file. The YAML parser has no limits of its own, and
// a small file can exhaust it. Its memory grows with the square of the nesting depth, and with
// the length of a key times the number of values below that key. Its time grows with the square
// of the number of keys in a mapping. A valid file is far below the limits: it is 5 levels deep,
// and has at most 64 tags and some 500 services.
const (
	maxFileSize = 1 << 20
	maxDepth    = 32
	maxKeys     = 4096
	maxKeySize  = 1024    // YAML's own limit
	maxTokens   = 250_000 // the parser takes 600 bytes for each
)

var (
	errTooLarge      = errors.New("the file is larger than the limit of 1 MiB")
	errTooDeep       = fmt.Errorf("the file is nested deeper than the limit of %d levels", maxDepth)
	errTooManyKeys   = fmt.Errorf("a mapping has more than the limit of %d keys", maxKeys)
	errTooManyTokens = fmt.Errorf("the file has more than the limit of %d keys, values and punctuation marks", maxTokens)
	errKeyTooLong    = fmt.Errorf("a key is longer than the limit of %d bytes", maxKeySize)
)

// tokenize returns the tokens of text without comments, or an error if they exceed the limits.
// The lexer takes some 200 bytes for each bracket and cannot be interrupted. So it is run on
// prefixes of text that double in length, to stop early if a prefix already exceeds a limit.
func tokenize(file, text string) (token.Tokens, error) {
	for n := 16 << 10; ; n *= 2 {
		tokens := lexer.Tokenize(text[:min(n, len(text))])
		tokens = slices.DeleteFunc(tokens, func(t *token.Token) bool { return t.Type == token.CommentType })
		if t, err := checkLimits(tokens); err != nil {
			return nil, &Mistake{At: position(file, t), Err: err}
		}
		if n >= len(text) {
			return tokens, nil
		}
	}
}

// level is one level of nesting: a list or mapping that has not ended yet.
type level struct {
	opener token.Type // the token that began the level: "[", "{", "-" or ":"
	column int        // indentation of its entries; 0 inside [] or {}, where indentation is ignored
	keys   int        // number of keys so far
}

// checkLimits returns the first token that exceeds a limit, and the error for that limit.
func checkLimits(tokens token.Tokens) (*token.Token, error) {
	stack := []level{{}}
	top := func() *level { return &stack[len(stack)-1] }
	dedent := func(column int) {
		for top().column > column {
			stack = stack[:len(stack)-1]
		}
	}
	beginEntry := func(opener token.Type, column int) {
		dedent(column)
		if *top() == (level{opener: token.SequenceEntryType, column: column}) && opener != token.SequenceEntryType {
			stack = stack[:len(stack)-1] // a list may have the indentation of its key
		}
		if top().column != column || top().opener != opener {
			stack = append(stack, level{opener: opener, column: column})
		}
	}
	for i, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			stack = append(stack, level{opener: t.Type})
		case token.SequenceEndType, token.MappingEndType:
			dedent(0)
			stack = stack[:max(len(stack)-1, 1)]
		case token.CollectEntryType:
			dedent(0)
		case token.DocumentHeaderType, token.DocumentEndType:
			dedent(0)
			top().keys++ // this limits the number of documents too
		case token.SequenceEntryType:
			beginEntry(t.Type, max(t.Position.Column, 1))
		case token.MappingKeyType, token.MappingValueType:
			if t.Type == token.MappingValueType && i > 0 {
				t = tokens[i-1] // the key before the colon
			}
			if top().opener != token.MappingStartType {
				beginEntry(token.MappingValueType, max(t.Position.Column, 1))
			}
			top().keys++
			if len(t.Value) > maxKeySize {
				return t, errKeyTooLong
			}
		}
		switch {
		case len(stack)-1 > maxDepth:
			return t, errTooDeep
		case top().keys > maxKeys:
			return t, errTooManyKeys
		case i == maxTokens:
			return t, errTooManyTokens
		}
	}
	return nil, nil
}
