// Package seeds gives a fuzz target the inputs that fuzzing has found. The inputs of FuzzName are
// in one text archive, testdata/fuzz/FuzzName.txtar, whose members are corpus files as go test
// writes them. `.ci/fuzz pack` moves such files into the archives.
//
// The package imports nothing of the project, so that every test can use it.
package seeds

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

// header is the first line of a corpus file. Each further line is one argument of the target.
const header = "go test fuzz v1\n"

// Add adds each input in the archive of f to its seed corpus, in the archive's order. A missing or
// malformed archive fails the test.
func Add(f *testing.F) {
	f.Helper()
	path := filepath.Join("testdata", "fuzz", f.Name()+".txtar")
	archive, err := txtar.ParseFile(path)
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range archive.Files {
		args, err := parseInput(string(file.Data))
		if err != nil {
			f.Fatalf("%s: %s: %v", path, file.Name, err)
		}
		f.Add(args...)
	}
}

// parseInput returns the arguments in a corpus file. Go's own parser is in an internal package.
func parseInput(text string) ([]any, error) {
	lines, ok := strings.CutPrefix(text, header)
	if !ok {
		return nil, fmt.Errorf("the first line is not %q", header)
	}
	var args []any
	for line := range strings.Lines(lines) {
		line = strings.TrimSpace(line)
		arg, err := parseValue(line)
		if err != nil {
			return nil, fmt.Errorf("parse %s: %w", line, err)
		}
		args = append(args, arg)
	}
	return args, nil
}

// parseValue parses a line of the form TYPE(LITERAL), for the types that the targets take.
func parseValue(line string) (any, error) {
	kind, literal, _ := strings.Cut(strings.TrimSuffix(line, ")"), "(")
	switch kind {
	case "string":
		return strconv.Unquote(literal)
	case "[]byte":
		s, err := strconv.Unquote(literal)
		return []byte(s), err
	case "byte":
		r, _, _, err := strconv.UnquoteChar(strings.TrimPrefix(literal, "'"), '\'')
		return byte(r), err
	case "int":
		n, err := strconv.ParseInt(literal, 0, 64)
		return int(n), err // go test also wraps around where int has 32 bits
	case "int64":
		return strconv.ParseInt(literal, 0, 64)
	case "uint16":
		n, err := strconv.ParseUint(literal, 0, 16)
		return uint16(n), err
	case "uint64":
		return strconv.ParseUint(literal, 0, 64)
	case "float64":
		return strconv.ParseFloat(literal, 64)
	case "math.Float64frombits": // an unusual NaN
		bits, err := strconv.ParseUint(literal, 0, 64)
		return math.Float64frombits(bits), err
	}
	return nil, errors.New("unknown type; add it to seeds.parseValue")
}
