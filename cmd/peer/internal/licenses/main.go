// Command licenses writes the licenses and notices that must accompany a peer binary: peer's own, and
// those of every module that the binary links. Run it in the repository's root after building:
//
//	go run ./cmd/peer/internal/licenses BINARY OUTPUT
//
// The output depends only on the modules' versions, so builds stay reproducible.
package main

import (
	"bytes"
	"cmp"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

const preface = `peer is distributed under the first license below. It also contains the Go modules that follow, each
under its own terms. To get a module's source code, run: go mod download MODULE@VERSION

The Go runtime and standard library have the same license and copyright as golang.org/x/sys.

==== peer

`

var (
	licenseName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying)`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|copyright|patents)`)
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: licenses BINARY OUTPUT")
	}
	if err := write(os.Args[1], os.Args[2]); err != nil {
		log.Fatal("licenses: ", err)
	}
}

func write(binary, output string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	own, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	text := bytes.NewBufferString(preface + string(own))
	for _, dep := range info.Deps {
		dep = cmp.Or(dep.Replace, dep)
		module := dep.Path + "@" + dep.Version
		list := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module)
		list.Stderr = os.Stderr
		dir, err := list.Output()
		if err != nil {
			return fmt.Errorf("find %s: %w", module, err)
		}
		if err := collect(text, module, os.DirFS(strings.TrimSpace(string(dir)))); err != nil {
			return fmt.Errorf("read %s: %w", module, err)
		}
	}
	if err := os.MkdirAll(filepath.Dir(output), 0o755); err != nil {
		return err
	}
	return os.WriteFile(output, text.Bytes(), 0o644)
}

// collect appends a module's licenses and notices to text. It searches subdirectories too, because some
// modules contain copies of other projects.
func collect(text *bytes.Buffer, module string, files fs.FS) error {
	licensed := false
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path.Ext(name) == ".go" {
			return err
		}
		isLicense := licenseName.MatchString(entry.Name())
		if !isLicense && !noticeName.MatchString(entry.Name()) {
			return nil
		}
		if isLicense && path.Dir(name) == "." {
			licensed = true
		}
		content, err := fs.ReadFile(files, name)
		fmt.Fprintf(text, "\n==== %s: %s\n\n%s", module, name, content)
		return err
	})
	if err == nil && !licensed {
		return errors.New("it has no license file; find out whether it may be distributed")
	}
	return err
}
