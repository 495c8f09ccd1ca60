package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// The limits of one file. The YAML parser has none. Its memory grows with the square of the
// depth and with the length of a key times the values below it, and its time with the square of
// the keys in a mapping. Valid settings are 5 levels deep, and have at most 64 tags and some 500
// services.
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
// The lexer takes some 200 bytes for each bracket and cannot be interrupted, so it is run on
// prefixes of text that double in length.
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
	opener token.Type // [, {, - or :
	column int        // indentation of its entries; 0 for brackets, which no indentation ends
	keys   int
}

// checkLimits returns the first token that exceeds a limit, and the error for that limit.
func checkLimits(tokens token.Tokens) (*token.Token, error) {
	open := []level{{}}
	top := func() *level { return &open[len(open)-1] }
	dedent := func(column int) {
		for top().column > column {
			open = open[:len(open)-1]
		}
	}
	entry := func(opener token.Type, column int) {
		dedent(column)
		if *top() == (level{opener: token.SequenceEntryType, column: column}) && opener != token.SequenceEntryType {
			open = open[:len(open)-1] // a list may have the indentation of its key
		}
		if top().column != column || top().opener != opener {
			open = append(open, level{opener: opener, column: column})
		}
	}
	for i, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			open = append(open, level{opener: t.Type})
		case token.SequenceEndType, token.MappingEndType:
			dedent(0)
			open = open[:max(len(open)-1, 1)]
		case token.CollectEntryType:
			dedent(0)
		case token.DocumentHeaderType, token.DocumentEndType:
			dedent(0)
			top().keys++
		case token.SequenceEntryType:
			entry(t.Type, max(t.Position.Column, 1))
		case token.MappingKeyType, token.MappingValueType:
			if t.Type == token.MappingValueType && i > 0 {
				t = tokens[i-1]
			}
			if top().opener != token.MappingStartType {
				entry(token.MappingValueType, max(t.Position.Column, 1))
			}
			top().keys++
			if len(t.Value) > maxKeySize {
				return t, errKeyTooLong
			}
		}
		switch {
		case len(open)-1 > maxDepth:
			return t, errTooDeep
		case top().keys > maxKeys:
			return t, errTooManyKeys
		case i == maxTokens:
			return t, errTooManyTokens
		}
	}
	return nil, nil
}
