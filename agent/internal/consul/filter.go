package consul

import (
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/hashicorp/go-bexpr"
)

// Neither parsing a filter nor applying it can be interrupted, so both are bounded before
// they begin.
const (
	// maxFilterSteps bounds the time for parsing a filter to about 30 ms. Each level of
	// parentheses multiplies the time by five. Five levels fit.
	maxFilterSteps = 200_000
	// maxPatternsSize bounds all regular expressions of a filter together, see patternsSize. A
	// match may run each instruction for each byte of a field. A UUID needs about 100.
	maxPatternsSize = 1000
	// wideRangeSize is what a range such as [a-\x{1ffff}] adds to the size if case is ignored.
	// Parsing it visits each character, which takes up to 3 ms.
	wideRangeSize = 200
	// runesPerInstruction is how many different characters and ends of ranges an instruction is
	// charged for. In an anchored pattern each may get a table of all; \pL alone has 1,300.
	runesPerInstruction = 50
)

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[^\x00-\x{7ff}])`)
)

// newFilter compiles a filter for values of the type of item.
func newFilter(text string, item any) (*bexpr.Evaluator, error) {
	tree, err := bexpr.Parse("", []byte(text), bexpr.MaxExpressions(maxFilterSteps))
	if err != nil {
		return nil, err
	}
	if patternsSize(tree, maxPatternsSize) > maxPatternsSize {
		return nil, fmt.Errorf("its regular expressions are too large: shorten them to %d bytes, write * or + for large counts such as {500}, keep those with classes such as \\pL very short, and use (?i) with few ranges beyond ASCII", maxPatternsSize)
	}
	return bexpr.CreateEvaluatorForType(text, nil, item)
}

// patternsSize returns the size of the regular expressions in a parsed filter, or any size
// above limit. The size of each is its bytes or its instructions, whichever are more.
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
		if n > limit { // do not parse it
			return n
		}
		re, err := syntax.Parse(e.Value.Raw, syntax.Perl)
		if err != nil {
			return n // bexpr reports it
		}
		size := countInstructions(re) + 2 // each program also has one to fail and one to match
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

// countInstructions returns how many instructions re compiles to, at most. Compiling it to find
// out could take hundreds of megabytes.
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
		return (n+1)*max(re.Min, re.Max, 1) + 1
	}
	return n + len(re.Sub) + 1
}
