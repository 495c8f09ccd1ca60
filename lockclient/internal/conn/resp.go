package conn

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// An Error is an error reply of Redis.
type Error string

func (e Error) Error() string { return string(e) }

// RedisError makes it implement redis.Error.
func (Error) RedisError() {}

// ErrDemoted: the server has become a replica. The command can be sent again, because a new
// connection may lead to the new primary. If no command has succeeded over the connection,
// the reply of the server is returned instead.
const ErrDemoted = Error("READONLY the server has become a replica")

// Demoted reports whether err says that the server is a replica. No further commands are
// sent over that connection. Redis 6 has more words before this one if a script has failed.
func Demoted(err error) bool {
	var e Error
	return errors.As(err, &e) && strings.Contains(string(e), "READONLY ")
}

// maxBulk is the length of the longest string that Redis sends, in bytes.
const maxBulk = 512 << 20

// errProtocol: the server is not a Redis.
var errProtocol = errors.New("the answer is not in the protocol of Redis")

// appendCommand appends a command in the protocol of Redis (RESP). args are of type
// string, *string, []byte or int.
func appendCommand(b []byte, args []any) []byte {
	b = appendHead(b, '*', len(args))
	var number [20]byte
	for _, a := range args {
		switch a := a.(type) {
		case string:
			b = append(appendHead(b, '$', len(a)), a...)
		case *string:
			b = append(appendHead(b, '$', len(*a)), *a...)
		case []byte:
			b = append(appendHead(b, '$', len(a)), a...)
		case int:
			digits := strconv.AppendInt(number[:0], int64(a), 10)
			b = append(appendHead(b, '$', len(digits)), digits...)
		default:
			panic(fmt.Sprintf("conn: argument of type %T", a))
		}
		b = append(b, '\r', '\n')
	}
	return b
}

func appendHead(b []byte, kind byte, n int) []byte {
	return append(strconv.AppendInt(append(b, kind), int64(n), 10), '\r', '\n')
}

// parse parses the first reply in b: a string, an int64, an Error, a []any of these, or
// nil. n is its length in bytes, 0 if it is incomplete.
func parse(b []byte) (reply any, n int, err error) { return parseWithin(b, 8) }

// parseWithin is parse with at most depth nested lists.
func parseWithin(b []byte, depth int) (reply any, n int, err error) {
	line, _, whole := bytes.Cut(b, []byte("\r\n"))
	if len(b) == 0 || !whole && len(b) < 64<<10 {
		return nil, 0, nil
	}
	if !whole || len(line) == 0 {
		return nil, 0, errProtocol
	}
	n = len(line) + 2
	text := line[1:]
	switch line[0] {
	case '+':
		return string(text), n, nil
	case '-':
		return Error(text), n, nil
	}
	size, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return nil, 0, errProtocol
	}
	switch kind := line[0]; {
	case kind == ':':
		return size, n, nil
	case kind != '$' && kind != '*' || depth == 0 || size < -1 || size > maxBulk:
		return nil, 0, errProtocol
	case size == -1:
		return nil, n, nil
	case kind == '$':
		if len(b) < n+int(size)+2 {
			return nil, 0, nil
		}
		return string(b[n : n+int(size)]), n + int(size) + 2, nil
	}
	list := make([]any, 0, min(int(size), len(b)/4))
	for range size {
		item, m, err := parseWithin(b[n:], depth-1)
		if m == 0 || err != nil {
			return nil, 0, err
		}
		list = append(list, item)
		n += m
	}
	return list, n, nil
}
