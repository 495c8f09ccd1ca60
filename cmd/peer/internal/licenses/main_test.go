package main

import (
	"bytes"
	"testing"
	"testing/fstest"
)

func TestCollectFindsNestedNoticesAndRequiresALicense(t *testing.T) {
	files := fstest.MapFS{
		"LICENSE.md":   {Data: []byte("MIT")},
		"NOTICE":       {Data: []byte("credits")},
		"README.md":    {},
		"copy/COPYING": {Data: []byte("BSD")},
		"license.go":   {},
	}
	const want = "\n==== m@v1: LICENSE.md\n\nMIT\n==== m@v1: NOTICE\n\ncredits\n==== m@v1: copy/COPYING\n\nBSD"
	var text bytes.Buffer
	if err := collect(&text, "m@v1", files); err != nil || text.String() != want {
		t.Errorf("collect wrote %q, %v; want %q", &text, err, want)
	}
	delete(files, "LICENSE.md")
	if err := collect(&text, "m@v1", files); err == nil {
		t.Error("collect accepted a module without a license of its own, want an error")
	}
}
