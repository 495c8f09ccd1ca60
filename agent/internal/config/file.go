package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/sandbox"
	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/internal/base/textfile"
)

// readFiles reads peer.yaml at path, and then every *.yaml and *.yml in the directory
// conf.d beside it, in alphabetical order. A later value replaces an earlier one, maps are
// merged, and lists are appended.
//
// It is strict: every unknown key and every value of the wrong type is an error (a Mistake) with
// its line and column and, if possible, a suggestion.
func (l *loader) readFiles(path string, optional bool) {
	l.dir = filepath.Dir(path)
	_, err := os.Stat(path)
	absent := optional && errors.Is(err, fs.ErrNotExist)
	l.warnSiblingFiles(path, absent)
	if absent || l.readFile(path) {
		l.readConfD(filepath.Join(l.dir, "conf.d"))
	}
}

// readFile decodes one configuration file, and reports whether it could be read.
func (l *loader) readFile(path string) bool {
	data, err := readRepeatable(path)
	if err != nil {
		l.addError(readError(err))
		return false
	}
	// With Windows line ends, the YAML parser would count each comment as two lines.
	data = bytes.ReplaceAll(textfile.Decode(data), []byte("\r\n"), []byte("\n"))
	l.Files = append(l.Files, path)
	earlierErrs := len(l.errs)
	root, err := parseYAML(path, data)
	l.addError(err)
	if root != nil {
		l.inJSONFile = json.Valid(data)
		l.decode(root, "", l.target)
	}
	if len(l.errs) > earlierErrs && looksLikeHCL(data) {
		l.errs = append(l.errs[:earlierErrs], fmt.Errorf("%s: %s", path, msgNoHCL))
	}
	// Drop the errors of this file that concern no setting which the caller of Load needs.
	l.errs = append(l.errs[:earlierErrs], l.needs.filter(l.errs[earlierErrs:], data)...)
	l.addError(l.checkSecretsPrivate(path))
	return true
}

// readError wraps an error from reading a configuration file, and adds how to fix it.
func readError(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		if fix := sandbox.Hint(e.Path, err); fix != "" {
			return fmt.Errorf("read configuration: %w: %s", err, fix)
		}
	}
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("read configuration: %w: let this user read it, or run as the agent's user", err)
	}
	var missing *fs.PathError
	if errors.As(err, &missing) && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("read configuration: %w: create one with %s", err, hint.Command("peer config init %s", missing.Path))
	}
	return fmt.Errorf("read configuration: %w", err)
}

// warnSiblingFiles warns about unread files that the user probably intended as the configuration
// file. Normally that is only path with the extension .yml. If path does not exist (absent), it
// is any file in the same directory that looks like configuration.
func (l *loader) warnSiblingFiles(path string, absent bool) {
	siblings := []string{strings.TrimSuffix(path, ".yaml") + ".yml"}
	if absent {
		siblings, _ = filepath.Glob(filepath.Join(l.dir, "*"))
	}
	for _, sibling := range siblings {
		ext := strings.ToLower(filepath.Ext(sibling))
		if _, err := os.Stat(sibling); err == nil && slices.Contains([]string{".yaml", ".yml", ".json", ".toml", ".hcl", ".txt"}, ext) {
			fix := ", or name it with --config"
			if ext == ".hcl" || ext == ".toml" {
				fix = ", as YAML"
			}
			l.warn(Origin{Name: sibling}, "", "this file is not read: put its settings into %s%s", path, fix)
		}
	}
}

// readConfD reads the files in conf.d, which may be missing, and warns about each file that it
// skips.
func (l *loader) readConfD(dir string) {
	entries, err := os.ReadDir(dir) // sorted
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		l.addError(readError(err))
	}
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		ext := filepath.Ext(e.Name())
		switch fi, err := os.Stat(file); {
		case isIgnoredName(e.Name()):
		case e.IsDir():
			l.warn(Origin{Name: file}, "",
				"directories in conf.d are not read: move this directory's files into conf.d itself, or move the directory elsewhere")
		case strings.EqualFold(ext, ".hcl"):
			l.warn(Origin{Name: file}, "", "this file is not read, because %s; then add .disabled to this file's name", msgNoHCL)
		case ext != ".yaml" && ext != ".yml":
			l.warn(Origin{Name: file}, "",
				"this file is not read, because its name does not end in .yaml or .yml: if it is YAML or JSON, rename it; otherwise add .disabled to its name")
		case err == nil && !fi.Mode().IsRegular():
			l.addError(notRegularError(file))
		default:
			l.readFile(file)
		}
	}
}

// isIgnoredName reports whether a file in conf.d is skipped silently: it is hidden, a note, or
// a copy left by an editor, a package manager or a person.
func isIgnoredName(name string) bool {
	ext, _, _ := strings.Cut(filepath.Ext(name), "-")
	return name[0] == '.' || name == "README" || strings.ContainsAny(name[len(name)-1:], "~#") || slices.Contains([]string{
		".md", ".disabled", ".off", ".example", ".sample", ".dist", ".bak", ".old", ".orig", ".save", ".tmp", ".dpkg", ".ucf", ".rpmnew", ".rpmsave",
	}, ext)
}

// checkSecretsPrivate returns an error for each secret in file, if other users may read the
// file.
func (l *loader) checkSecretsPrivate(file string) error {
	fi, err := os.Stat(file)
	if err != nil || secret.CheckPrivate(file) == nil { // nil: only the owner can read the file
		return err
	}
	var errs []error
	for _, s := range Settings {
		at := l.origins[s.Path]
		if s.Redact == nil || at.Name != file {
			continue
		}
		if _, hasSecret := s.Redact(l.value(s.Path).String()); hasSecret {
			errs = append(errs, &Mistake{Path: s.Path, At: at, Err: fmt.Errorf(
				"it has a password, and others may read this file (mode %04o): %s, or %s",
				fi.Mode().Perm(), hint.Line("chmod 600 %s", file), msgPasswordFile)})
		}
	}
	return errors.Join(errs...)
}
