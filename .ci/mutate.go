// Mutate is a mutation tester. It makes small changes to a package, one at a time, and prints
// the mutants that survive, meaning that the package's tests still pass:
//
//	go run .ci/mutate.go [-n 40] [-seed 1] [-at REGEXP] [-tests DIR] PACKAGE [TESTFLAG... [then TESTFLAG...]...]
//
// A survivor shows a missing test, unneeded code, or an equivalent mutant. The source files are
// not modified. The tests are compiled once with all Go mutants, and the environment variable
// MUTANT activates one of them. An embedded Lua script is mutated by patching the test binary
// (not on macOS, which checks the binary's signature). Tests that read a script from its file find the
// mutant in the directory MUTANT_DIR.
//
// The flags after "then" are for another run, which only the survivors get: name the fast
// tests first, as in `-test.run=Fast then -test.run=Slow`.
//
// A mutant of package guard may kill other processes or fork without end: run it in a PID
// namespace of its own, with `unshare --pid --fork --mount-proc`.
package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// helperSource is added to the package under test. The mutated code calls its functions.
const helperSource = `package %s
import ("cmp"; "os"; "strconv")
type number interface { ~int|~int8|~int16|~int32|~int64|~uint|~uint8|~uint16|~uint32|~uint64|~float32|~float64 }
var chosenMutant, _ = strconv.Atoi(os.Getenv("MUTANT"))
func mutated(id int) bool { return id == chosenMutant }
func mutableLess[T cmp.Ordered](id int, a, b T) bool { return a < b || mutated(id) && a == b }
func mutableLessEqual[T cmp.Ordered](id int, a, b T) bool { return a < b || !mutated(id) && a == b }
func mutableMore[T cmp.Ordered](id int, a, b T) bool { return a > b || mutated(id) && a == b }
func mutableMoreEqual[T cmp.Ordered](id int, a, b T) bool { return a > b || !mutated(id) && a == b }
func mutablePlus[T number](id int, a, b T) T { if mutated(id) { return a - b }; return a + b }
func mutableMinus[T number](id int, a, b T) T { if mutated(id) { return a + b }; return a - b }
func mutablemin[T cmp.Ordered](id int, a, b T) T { if mutated(id) { return max(a, b) }; return min(a, b) }
func mutablemax[T cmp.Ordered](id int, a, b T) T { if mutated(id) { return min(a, b) }; return max(a, b) }
`

// operators maps each mutable operator to its function in helperSource and to its replacement.
var operators = map[token.Token]struct{ helper, replacement string }{
	token.LSS: {"Less", "<="}, token.LEQ: {"LessEqual", "<"}, token.ADD: {"Plus", "-"},
	token.GTR: {"More", ">="}, token.GEQ: {"MoreEqual", ">"}, token.SUB: {"Minus", "+"},
}

// A mutant is one change to the code from firstLine to lastLine of a file.
type mutant struct {
	id, firstLine, lastLine int
	column                  int
	file, change            string // change describes the mutation for the report
	edits                   []edit
}

func (m *mutant) position() string { return fmt.Sprintf("%s:%d:%d:", m.file, m.firstLine, m.column) }

// An edit replaces the bytes [from, to) of a file with text. Edits at the same offset apply in
// ascending order, so that wrappers nest: closing text has a negative order and opening text a
// positive one.
type edit struct {
	from, to, order int
	text            string
}

func apply(src []byte, edits []edit) []byte {
	slices.SortFunc(edits, func(a, b edit) int { return cmp.Or(a.from-b.from, a.order-b.order) })
	var out []byte
	done := 0
	for _, e := range edits {
		out = append(append(out, src[done:e.from]...), e.text...)
		done = e.to
	}
	return append(out, src[done:]...)
}

// goMutants returns all mutants of the functions in a Go file, numbered from id.
func goMutants(file string, src []byte, id int) (found []*mutant) {
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, file, src, 0)
	check(err)
	at := func(p token.Pos) int { return fset.Position(p).Offset }
	// add records a mutant that wraps n in before and after. change is a format for n's source.
	add := func(n ast.Node, change, before, after string, more ...edit) {
		from := at(n.Pos())
		to := at(n.End())
		m := &mutant{id: id, file: file, firstLine: fset.Position(n.Pos()).Line, lastLine: fset.Position(n.End()).Line}
		m.column = fset.Position(n.Pos()).Column
		m.change = fmt.Sprintf(change, src[from:to])
		m.edits = append(more, edit{from, from, id, before}, edit{to, to, -id, after})
		found = append(found, m)
		id++
	}
	forceBool := func(e ast.Expr) {
		add(e, "%s → true", fmt.Sprintf("(mutated(%d) || (", id), "))")
		add(e, "%s → false", fmt.Sprintf("(!mutated(%d) && (", id), "))")
	}
	condition := func(e ast.Expr) {
		if _, ok := ast.Unparen(e).(*ast.BinaryExpr); !ok { // visit handles binary expressions itself
			forceBool(e)
		}
	}
	statements := func(list []ast.Stmt) {
		for _, s := range list {
			assign, _ := s.(*ast.AssignStmt)
			switch s.(type) {
			case *ast.AssignStmt, *ast.ExprStmt, *ast.IncDecStmt, *ast.BranchStmt:
				if assign == nil || assign.Tok != token.DEFINE {
					add(s, "without %s", fmt.Sprintf("if !mutated(%d) { ", id), " }")
				}
			}
		}
	}
	visit := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GenDecl:
			return n.Tok != token.CONST
		case *ast.BlockStmt:
			statements(n.List)
		case *ast.CaseClause:
			statements(n.Body)
		case *ast.IfStmt:
			condition(n.Cond)
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.Ident); ok && (f.Name == "min" || f.Name == "max") && len(n.Args) == 2 {
				arg := at(n.Lparen) + 1
				add(n, "%s → the other of min and max", "mutable", "", edit{arg, arg, 0, fmt.Sprintf("%d, ", id)})
			}
		case *ast.BinaryExpr:
			switch n.Op {
			case token.LAND, token.LOR:
				condition(n.X)
				condition(n.Y)
			case token.EQL, token.NEQ, token.LSS, token.LEQ, token.GTR, token.GEQ:
				forceBool(n)
			}
			if op, ok := operators[n.Op]; ok {
				comma := edit{at(n.OpPos), at(n.OpPos) + len(n.Op.String()), 0, ","}
				add(n, "%s → "+op.replacement, fmt.Sprintf("mutable%s(%d, ", op.helper, id), ")", comma)
			}
		}
		return true
	}
	for _, d := range f.Decls {
		if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil {
			ast.Inspect(d.Body, visit)
		}
	}
	return found
}

var (
	luaToken        = regexp.MustCompile(`==|~=|<=|>=|[<>]| and | or |\bnot | [-+] |\b\d+\b|(?m:^ *[a-z_.]+\(.*\)$)`)
	luaReplacements = map[string]string{
		"==": "~=", "~=": "==", "<=": "<", ">=": ">", "<": "<=", ">": ">=",
		" and ": " or ", " or ": " and ", "not ": "", " + ": " - ", " - ": " + ",
	}
)

// luaMutants returns all mutants of a Lua script, numbered from id.
func luaMutants(file string, src []byte, id int) (found []*mutant) {
	offset := 0
	for i, line := range strings.SplitAfter(string(src), "\n") {
		for _, t := range luaToken.FindAllStringIndex(line, -1) {
			original := line[t[0]:t[1]]
			to, ok := luaReplacements[original]
			if n, err := strconv.Atoi(original); err == nil {
				to = strconv.Itoa(n + 1)
			} else if !ok {
				original = strings.TrimSpace(original)
				to = ""
			}
			if !strings.HasPrefix(strings.TrimSpace(line), "--") {
				change := fmt.Sprintf("%s: %q → %q", strings.TrimSpace(line), original, to)
				found = append(found, &mutant{id, i + 1, i + 1, t[0] + 1, file, change, []edit{{offset + t[0], offset + t[1], 0, to}}})
				id++
			}
		}
		offset += len(line)
	}
	return found
}

// padded returns a script with newlines added up to the length that all its mutants fit in:
// a change adds at most one byte to the source.
func padded(script, source []byte) []byte {
	return slices.Concat(script, bytes.Repeat([]byte("\n"), len(source)+1-len(script)))
}

// patch writes text to the file binary at each offset where its original content, compiled,
// contains old.
func patch(binary string, compiled, old, text []byte) {
	f, err := os.OpenFile(binary, os.O_WRONLY, 0)
	check(err)
	for rest := compiled; ; {
		_, after, found := bytes.Cut(rest, old)
		if !found {
			break
		}
		offset := len(compiled) - len(after) - len(old)
		_, err = f.WriteAt(text, int64(offset))
		check(err)
		rest = after
	}
	check(f.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	log.SetFlags(0)
	n := flag.Int("n", 40, "how many changes to try")
	seed := flag.Uint64("seed", 1, "seed for choosing the changes")
	filter := flag.String("at", "", "only where file:line:column: matches this `regexp`")
	tests := flag.String("tests", "", "run the tests in this `directory`, not those of PACKAGE")
	flag.Parse()

	var pkg struct {
		Dir, Name           string
		GoFiles, EmbedFiles []string
	}
	out, err := exec.Command("go", "list", "-json", flag.Arg(0)).Output()
	check(err)
	check(json.Unmarshal(out, &pkg))
	tmp, err := os.MkdirTemp("", "mutate")
	check(err)
	defer os.RemoveAll(tmp)

	sources := map[string][]byte{}
	var all []*mutant
	scripts, _ := fs.Glob(os.DirFS(pkg.Dir), "internal/*/*.lua") // the parent package tests them
	for _, name := range slices.Concat(pkg.GoFiles, pkg.EmbedFiles, scripts) {
		find := map[string]func(string, []byte, int) []*mutant{".go": goMutants, ".lua": luaMutants}[filepath.Ext(name)]
		if find == nil {
			continue
		}
		sources[name], err = os.ReadFile(filepath.Join(pkg.Dir, name))
		check(err)
		all = append(all, find(name, sources[name], len(all)+1)...)
	}
	at := regexp.MustCompile(*filter)
	all = slices.DeleteFunc(all, func(m *mutant) bool { return !at.MatchString(m.position()) })
	rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })

	// build compiles the tests with these mutants. It returns the compiler's errors, or "".
	binary := filepath.Join(tmp, "test")
	isLua := func(m *mutant) bool { return filepath.Ext(m.file) == ".lua" }
	build := func(mutants []*mutant) string {
		edits := map[string][]edit{}
		for _, m := range mutants {
			edits[m.file] = append(edits[m.file], m.edits...)
		}
		replace := map[string]string{filepath.Join(pkg.Dir, "mutants.go"): filepath.Join(tmp, "mutants.go")}
		check(os.WriteFile(filepath.Join(tmp, "mutants.go"), fmt.Appendf(nil, helperSource, pkg.Name), 0o600))
		for name, src := range sources {
			text := apply(src, edits[name])
			if filepath.Ext(name) == ".lua" {
				text = padded(text, src)
			}
			replace[filepath.Join(pkg.Dir, name)] = filepath.Join(tmp, filepath.Base(name))
			check(os.WriteFile(filepath.Join(tmp, filepath.Base(name)), text, 0o600))
		}
		overlay, _ := json.Marshal(map[string]any{"Replace": replace})
		check(os.WriteFile(filepath.Join(tmp, "overlay.json"), overlay, 0o600))
		out, err := exec.Command("go", "test", "-c", "-vet=off", "-gcflags=-e", "-ldflags=-s -w", "-overlay", filepath.Join(tmp, "overlay.json"), "-o", binary, cmp.Or(*tests, flag.Arg(0))).CombinedOutput()
		if err != nil {
			return string(out)
		}
		return ""
	}

	// Mutants are generated without type information, so some do not compile. Replace them with
	// others until the build succeeds.
	var chosen, inBinary []*mutant
	for {
		chosen = all[:min(*n, len(all))]
		inBinary = slices.DeleteFunc(slices.Clone(chosen), isLua)
		compileErrors := build(inBinary)
		if compileErrors == "" {
			break
		}
		before := len(all)
		for _, e := range regexp.MustCompile(`(\w+\.go):(\d+):`).FindAllStringSubmatch(compileErrors, -1) {
			line, _ := strconv.Atoi(e[2])
			all = slices.DeleteFunc(all, func(m *mutant) bool {
				return slices.Contains(inBinary, m) && m.file == e[1] && m.firstLine <= line && line <= m.lastLine
			})
		}
		if len(all) == before {
			log.Fatal(compileErrors)
		}
	}
	compiled, err := os.ReadFile(binary)
	check(err)

	// passes reports whether the tests pass with m active. The zero mutant changes nothing.
	passes := func(m *mutant, args []string, limit time.Duration) bool {
		if src := sources[m.file]; isLua(m) {
			original := padded(src, src)
			patch(binary, compiled, original, padded(apply(src, m.edits), src))
			defer patch(binary, compiled, original, original)
			file := filepath.Join(tmp, filepath.Base(m.file))
			check(os.WriteFile(file, apply(src, m.edits), 0o600))
			defer func() { check(os.WriteFile(file, src, 0o600)) }()
		}
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		c := exec.CommandContext(ctx, binary, append([]string{"-test.failfast"}, args...)...)
		c.Dir = cmp.Or(*tests, pkg.Dir)
		c.Env = append(os.Environ(), fmt.Sprint("MUTANT=", m.id), "MUTANT_DIR="+tmp, "TMPDIR="+tmp)
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a change may signal its own group
		check(c.Start())
		defer syscall.Kill(-c.Process.Pid, syscall.SIGKILL) // servers that the tests have left
		return c.Wait() == nil
	}

	runs := [][]string{nil}
	for _, arg := range flag.Args()[1:] {
		if arg == "then" {
			runs = append(runs, nil)
		} else {
			runs[len(runs)-1] = append(runs[len(runs)-1], arg)
		}
	}
	survivors := slices.SortedFunc(slices.Values(chosen), func(a, b *mutant) int { return a.id - b.id })
	for i, args := range runs {
		began := time.Now()
		if !passes(&mutant{}, args, 10*time.Minute) {
			log.Fatal("the tests fail without any change")
		}
		limit := 3*time.Since(began) + 5*time.Second // some changes make a loop endless
		survivors = slices.DeleteFunc(survivors, func(m *mutant) bool {
			survived := passes(m, args, limit)
			if survived && i == len(runs)-1 {
				fmt.Println(m.position(), m.change)
			}
			return !survived
		})
		fmt.Printf("%d of %d changes survived %s\n", len(survivors), len(chosen), strings.Join(args, " "))
	}
}
