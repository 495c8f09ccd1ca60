// Package textfile turns the files that users save into UTF-8. Editors on Windows write a byte order
// mark, and PowerShell writes UTF-16. Every reader of such a file calls this package, once.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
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
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return decodeUTF16(data[2:], binary.LittleEndian)
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return decodeUTF16(data[2:], binary.BigEndian)
	}
	return bytes.TrimPrefix(data, []byte("\ufeff"))
}

// decodeUTF16 turns an unpaired surrogate or a last odd byte into U+FFFD.
func decodeUTF16(data []byte, order binary.ByteOrder) []byte {
	var units []uint16
	for ; len(data) >= 2; data = data[2:] {
		units = append(units, order.Uint16(data))
	}
	if len(data) > 0 {
		units = append(units, utf8.RuneError)
	}
	return []byte(string(utf16.Decode(units)))
}
