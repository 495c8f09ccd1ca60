package secret

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"

	"github.com/peerhq/peer/internal/base/textfile"
)

// maxPEMBytes bounds the read if a path names the wrong file. A bundle of all public CAs has about
// 250 KB.
const maxPEMBytes = 16 << 20

// ReadPEM is os.ReadFile for certificates and their keys. It removes a byte order mark, refuses an absurdly
// large file, and does not check that the file is private.
func ReadPEM(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	pem, err := textfile.Read(f, maxPEMBytes)
	if errors.Is(err, textfile.ErrTooLarge) {
		return nil, fmt.Errorf("%s is larger than %d MB: use a file that contains only certificates or a key in PEM format", path, maxPEMBytes>>20)
	}
	return pem, err
}

// LoadKeyPair is tls.LoadX509KeyPair with the size limit of ReadPEM.
func LoadKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := ReadPEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
