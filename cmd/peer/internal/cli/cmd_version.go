package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// sourceVersion is the version of this source tree. A release commit sets it to the name of the
// release, and the next commit sets it to the following version with the suffix "-dev".
const sourceVersion = "v0.22.0-dev"

// VersionOf returns the version of a binary, given sourceVersion and the module version that Go has
// recorded. Go records a git tag, a pseudo-version, or nothing useful.
func VersionOf(source, module string) string {
	module, modified := strings.CutSuffix(module, "+dirty")
	// A pseudo-version ends with the time and the hash of the commit, so later builds sort later.
	commit := regexp.MustCompile(`\d{14}-[0-9a-f]{12}$`).FindString(module)
	version := source
	switch {
	case !strings.HasSuffix(source, "-dev"): // a release keeps its name
	case commit != "":
		version += "." + commit
	case strings.HasPrefix(module, "v"):
		version = module
	}
	if modified {
		version += "+dirty"
	}
	return version
}

// buildInfo describes this binary. It is the output of `peer version -o json`.
type buildInfo struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Time     string `json:"time"`     // the time of the commit
	Modified bool   `json:"modified"` // built with uncommitted changes
	Go       string `json:"go"`
	OS       string `json:"os"`
	Arch     string `json:"arch"`
}

func readBuildInfo() buildInfo {
	b := buildInfo{Version: sourceVersion, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	b.Version = VersionOf(sourceVersion, info.Main.Version)
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

func versionCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:        "version",
		Synopsis:    "[-o FORMAT]",
		Summary:     "print the version of this binary",
		Description: "Prints the version, the commit and the Go release that this binary was built from.",
		Examples: `
			peer version -o json`,
		Page:  "upgrading",
		Flags: []cmdline.Flag{outputFlag()},
		Run: action(func(inv *invocation) error {
			b := readBuildInfo()
			f, err := inv.outputFormat()
			if err != nil {
				return err
			}
			body, err := json.Marshal(b)
			if err != nil {
				return err
			}
			return inv.Print(f, output.Document{
				Body:  append(body, '\n'),
				Names: []string{b.Version},
				FillTable: func(t *output.Table, wide bool) {
					words := []string{"peer " + b.Version}
					shortCommit := b.Commit[:min(12, len(b.Commit))]
					if b.Commit != "" && !strings.Contains(b.Version, shortCommit) {
						words = append(words, "commit "+shortCommit)
					}
					words = append(words, b.Go, b.OS+"/"+b.Arch)
					t.Add(output.Plain, strings.Join(words, ", "))
					if wide {
						t.Add(output.Plain, fmt.Sprintf("commit %s of %s, modified: %v", b.Commit, b.Time, b.Modified))
					}
				},
			})
		}),
	}
}
