package textfile

import (
	"errors"
	"strings"
	"testing"
)

func TestReadDecodesWhatEditorsSave(t *testing.T) {
	for name, tt := range map[string]struct {
		file, want string
		err        error
	}{
		"empty":             {"", "", nil},
		"UTF-8":             {"é\r\n", "é\r\n", nil},
		"UTF-8 with a mark": {"\ufeffé", "é", nil},
		"only a mark":       {"\ufeff", "", nil},
		"UTF-16LE":          {"\xff\xfe\xe9\x00a\x00", "éa", nil},
		"UTF-16BE":          {"\xfe\xff\x00\xe9\x00a", "éa", nil},
		"a surrogate pair":  {"\xfe\xff\xd8\x3d\xde\x00", "\U0001f600", nil},
		"half a pair":       {"\xfe\xff\xd8\x3d\x00a", "\ufffda", nil},
		"an odd byte":       {"\xff\xfea\x00b", "a\ufffd", nil},
		"Latin-1":           {"\xe9", "\xe9", nil},
		"at the limit":      {"123456", "123456", nil},
		"over the limit":    {"1234567", "", ErrTooLarge},
	} {
		got, err := Read(strings.NewReader(tt.file), 6)
		if string(got) != tt.want || !errors.Is(err, tt.err) {
			t.Errorf("%s: Read = %q, %v; want %q, %v", name, got, err, tt.want, tt.err)
		}
	}
}
