package consul

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/hashicorp/go-bexpr"
)

// Neither parsing nor evaluating a ?filter expression can be interrupted, so their cost is
// limited in advance.
const (
	// maxFilterSteps bounds the time for parsing a filter to about 30 ms. Each level of
	// parentheses multiplies the time by five. The limit allows five levels.
	maxFilterSteps = 200_000
	// maxPatternsSize limits the total size of a filter's regular expressions; see patternsSize.
	// A match may run each instruction for each byte of a field. A UUID pattern has a size of
	// about 100.
	maxPatternsSize = 1000
	// wideRangeSize is the extra size charged for a range such as [a-\x{1ffff}] in a
	// case-insensitive pattern. Parsing it visits each character, which takes up to 3 ms.
	wideRangeSize = 200
	// runesPerInstruction accounts for the memory of patterns with many distinct runes (characters
	// and range ends). When regexp compiles an anchored pattern, each instruction may get a table
	// of all those runes, and \pL alone has 1,300. So the size of a pattern is at least
	// instructions*runes/runesPerInstruction.
	runesPerInstruction = 50
)

var (
	// ignoresCase finds the flag (?i) in a pattern, and wideRange a range that may end above
	// U+07FF.
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[^\x00-\x{7ff}])`)
)

// newFilter compiles a filter for values of the type of item.
func newFilter(text string, item any) (*bexpr.Evaluator, error) {
	tree, err := parseFilter(text)
	if err != nil {
		return nil, err
	}
	if patternsSize(tree, maxPatternsSize) > maxPatternsSize {
		return nil,
			fmt.Errorf(
				"its regular expressions are too large: shorten them to %d bytes, write * or + for large counts such as {500}, keep those with classes such as \\pL very short, and use (?i) with few ranges beyond ASCII",
				maxPatternsSize)
	}
	return bexpr.CreateEvaluatorForType(text, nil, item)
}

// parseFilter parses text in at most maxFilterSteps. The parser returns syntax errors, but panics at
// that limit, with an error that it does not export.
func parseFilter(text string) (tree any, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("it is nested too deeply or too long: use fewer conditions, and at most five levels of parentheses")
		}
	}()
	return bexpr.Parse("", []byte(text), bexpr.MaxExpressions(maxFilterSteps), bexpr.Recover(false))
}

// patternsSize returns the total size of the regular expressions in a parsed filter. Once the
// total exceeds limit, it may return any larger value. The size of a pattern is the greater of
// its length in bytes and its number of instructions, adjusted by wideRangeSize and
// runesPerInstruction.
func patternsSize(tree any, limit int) int {
	switch e := tree.(type) {
	case *bexpr.UnaryExpression:
		return patternsSize(e.Operand, limit)
	case *bexpr.BinaryExpression:
		n := patternsSize(e.Left, limit)
		return n + patternsSize(e.Right, limit-n)
	case *bexpr.MatchExpression:
		if e.Operator != bexpr.MatchMatches && e.Operator != bexpr.MatchNotMatches {
			return 0
		}
		n := len(e.Value.Raw)
		if ignoresCase.MatchString(e.Value.Raw) {
			n += wideRangeSize * len(wideRange.FindAllStringIndex(e.Value.Raw, limit/wideRangeSize+1))
		}
		if n > limit { // parsing it could already be too expensive
			return n
		}
		re, err := syntax.Parse(e.Value.Raw, syntax.Perl)
		if err != nil {
			return n // bexpr reports the syntax error later
		}
		size := countInstructions(re) + 2 // every program also has a fail and a match instruction
		runes := map[rune]bool{}
		collectRunes(re, runes)
		return max(n, size, size*len(runes)/runesPerInstruction)
	}
	return 0
}

// collectRunes adds the characters in re, and the ends of its ranges, to runes.
func collectRunes(re *syntax.Regexp, runes map[rune]bool) {
	for _, r := range re.Rune {
		runes[r] = true
	}
	for _, sub := range re.Sub {
		collectRunes(sub, runes)
	}
}

// countInstructions returns an upper bound on the instructions that re compiles to. Compiling re
// to find out could take hundreds of megabytes.
func countInstructions(re *syntax.Regexp) int {
	n := 0
	for _, sub := range re.Sub {
		n += countInstructions(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpConcat:
		return n
	case syntax.OpRepeat:
		copies := max(re.Min, re.Max, 1)
		perCopy := n + 1 // the body and a branch
		return perCopy*copies + 1
	}
	return n + len(re.Sub) + 1
}
