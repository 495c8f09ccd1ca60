package seeds

import (
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestParseInput(t *testing.T) {
	got, err := parseInput(header + `string("a(\n\xff)")
[]byte("\x00)")
byte('\'')
byte('ÿ')
byte('\u0080')
int(-3)
int64(-9223372036854775808)
uint16(65535)
uint64(18446744073709551615)
float64(-Inf)
math.Float64frombits(0x3ff8000000000000)
`)
	want := []any{
		"a(\n\xff)",
		[]byte{0, ')'},
		byte('\''), byte(255), byte(128), -3, int64(math.MinInt64),
		uint16(math.MaxUint16), uint64(math.MaxUint64), math.Inf(-1), 1.5,
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("parseInput = %#v, %v\nwant %#v", got, err, want)
	}
	for _, bad := range []string{`string("a")`, header + `string("a)`, header + "uint16(65536)", header + "complex128(1)"} {
		if got, err := parseInput(bad); err == nil {
			t.Errorf("%q: parseInput = %#v, want an error", bad, got)
		}
	}
}

// Every saved fuzz input must belong to a fuzz target, because go test silently ignores the inputs
// left behind when a target is renamed or moved.
func TestEverySavedFuzzInputBelongsToAFuzzTarget(t *testing.T) {
	found := 0
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		dir, name := filepath.Split(path)
		pkg, ok := strings.CutSuffix(filepath.ToSlash(dir), "/testdata/fuzz/")
		if err != nil || !ok {
			return err
		}
		found++
		target, isArchive := strings.CutSuffix(name, ".txtar")
		_, rest, exists := strings.Cut(testSource(t, pkg), "\nfunc "+target+"(")
		body, _, _ := strings.Cut(rest, "\n}\n")
		switch {
		case !exists:
			t.Errorf("%s: the package has no %s; move the inputs to their target", path, target)
		case isArchive && !strings.Contains(body, "seeds.Add(f)"):
			t.Errorf("%s: %s does not call seeds.Add(f)", path, target)
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Fatalf("found saved inputs for %d fuzz targets (error %v), want at least 1", found, err)
	}
}

// testSource returns the text of all test files in dir.
func testSource(t *testing.T, dir string) string {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
