package secret

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPEMFileOverTheSizeLimitIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.pem")
	if err := errors.Join(os.WriteFile(path, nil, 0o644), os.Truncate(path, maxPEMBytes)); err != nil {
		t.Fatal(err)
	}
	if pem, err := ReadPEM(path); err != nil || len(pem) != maxPEMBytes {
		t.Errorf("ReadPEM at the limit = %d bytes, %v, want the whole file", len(pem), err)
	}
	if err := os.Truncate(path, maxPEMBytes+1); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadKeyPair(path, path); err == nil || !strings.Contains(err.Error(), "ca.pem is larger than 16 MB") {
		t.Errorf("LoadKeyPair over the limit = %v, want an error that names the file and the limit", err)
	}
}
