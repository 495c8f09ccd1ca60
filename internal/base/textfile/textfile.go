// Package textfile turns the files that users save into UTF-8. Editors on Windows write a byte order
// mark, and PowerShell writes UTF-16. Every reader of such a file calls this package, once.
package textfile

import (
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrTooLarge means that the input of Read exceeds its limit.
var ErrTooLarge = errors.New("the file is too large")

// Read decodes r. It returns ErrTooLarge as soon as r has more than limit bytes.
func Read(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, ErrTooLarge
	}
	return Decode(data), nil
}

// Decode removes a byte order mark, and converts data to UTF-8 if the mark says UTF-16. Without a mark, data
// stays as it is.
func Decode(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // invalid UTF-16 becomes U+FFFD
	return text
}
