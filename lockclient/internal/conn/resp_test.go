package conn

import (
	"reflect"
	"strings"
	"testing"
)

func parse(b []byte) (any, int, error) { return new(parser).parse(b) }

func TestParse(t *testing.T) {
	for in, want := range map[string]any{
		"+OK\r\n":                       "OK",
		":-12\r\n":                      int64(-12),
		"$3\r\na\r\n\r\n":               "a\r\n",
		"$0\r\n\r\n":                    "",
		"$-1\r\n":                       nil,
		"-ERR no\r\n":                   Error("ERR no"),
		"*2\r\n:1\r\n*1\r\n$1\r\nx\r\n": []any{int64(1), []any{"x"}},
		"*0\r\n":                        []any{},
		"*1\r\n$-1\r\n":                 []any{nil},
	} {
		got, n, err := parse([]byte(in + "+next\r\n"))
		if err != nil || n != len(in) || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %#v, %d bytes, %v, want %#v", in, got, n, err, want)
		}
		for i := range in {
			if _, n, err := parse([]byte(in[:i])); n != 0 || err != nil {
				t.Errorf("%q: %d bytes, %v, want that more has to come", in[:i], n, err)
			}
		}
	}
	for _, in := range []string{"HTTP/1.1 400\r\n", "\r\n", "$x\r\n", "$1\r\nxYZ", "$-2\r\n", "*99999999999\r\n", ":\r\n", strings.Repeat("*1\r\n", 9)} {
		if _, _, err := parse([]byte(in)); err == nil {
			t.Errorf("%q is taken for a reply of Redis", in)
		}
	}
}

// Whatever a server sends, a reply ends with its last byte, and is the same however it is
// cut into pieces.
func FuzzParse(f *testing.F) {
	f.Add([]byte("*2\r\n$1\r\nx\r\n:1\r\n"))
	f.Add([]byte("*1\r\n*1\r\n*1\r\n"))
	f.Add([]byte("*3\r\n*0\r\n*2\r\n-ERR\r\n$-1\r\n$2\r\n\r\n\r\n+next\r\n"))
	f.Add([]byte("*500000000\r\n:1\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, _, err := parse(appendCommand(nil, []any{b, ""})); err != nil || !reflect.DeepEqual(got, []any{string(b), ""}) {
			t.Fatalf("%q in a list: got %#v, %v", b, got, err)
		}
		want, n, wantErr := parse(b)
		if n < 0 || n > len(b) || n > 0 && !strings.HasSuffix(string(b[:n]), "\r\n") {
			t.Fatalf("%q: %d bytes of %d", b, n, len(b))
		}
		var p parser
		var got any
		var m int
		var err error
		for i := 0; i <= len(b) && m == 0 && err == nil; i++ {
			got, m, err = p.parse(b[:i])
		}
		if m != n || err != wantErr || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q byte by byte: got %#v, %d bytes, %v, want %#v, %d, %v", b, got, m, err, want, n, wantErr)
		}
		if n == 0 {
			return
		}
		if got, m, err := p.parse(b[:n]); m != n || err != nil || !reflect.DeepEqual(got, want) { // as a second reply
			t.Errorf("%q: got %#v, %d bytes, %v, want %#v", b[:n], got, m, err, want)
		}
		if _, m, err := parse(b[:n-1]); m != 0 || err != nil {
			t.Errorf("%q: %d bytes, %v, want that more has to come", b[:n-1], m, err)
		}
	})
}
