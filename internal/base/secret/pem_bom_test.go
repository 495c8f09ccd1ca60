package secret

import (
	"os"
	"path/filepath"
	"testing"
)

// A mark would hide the first block from encoding/pem.
func TestReadPEMRemovesAByteOrderMark(t *testing.T) {
	const begin = "-----BEGIN CERTIFICATE-----\n"
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte("\ufeff"+begin), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadPEM(file); err != nil || string(got) != begin {
		t.Errorf("ReadPEM = %q, %v; want %q", got, err, begin)
	}
}
