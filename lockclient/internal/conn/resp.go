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

const (
	// maxReply bounds the memory for one reply: its bytes, and itemSize for each item of a
	// list. The largest reply lists the waiters of a lock, with about 400 bytes for each.
	maxReply = 64 << 20
	itemSize = 16 // bytes of an interface value
	// maxLine bounds a line with its end, in bytes. An incomplete one is searched again
	// after each read.
	maxLine = 64 << 10
	// maxDepth bounds how deep lists are nested.
	maxDepth = 8
)

var (
	// errProtocol: the server is not a Redis.
	errProtocol = errors.New("the answer is not in the protocol of Redis")
	errTooLarge = fmt.Errorf("the answer is larger than %d MiB", maxReply>>20)
)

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

// A parser parses replies that arrive in pieces. It continues where it stopped, so that a
// reply costs the same however it is cut.
type parser struct {
	done  int    // bytes of the current reply that are parsed
	items int    // that its lists have announced
	open  []list // its incomplete lists, the innermost last
}

// A list is one that still misses items.
type list struct {
	items []any
	size  int
}

// parse parses the first reply in b: a string, an int64, an Error, a []any of these, or
// nil. n is its length in bytes. If n is 0 the reply is incomplete, and the next b must
// begin with this one. After an error p is of no further use.
func (p *parser) parse(b []byte) (reply any, n int, err error) {
	for {
		item, size, n, err := parseItem(b[p.done:])
		switch {
		case err != nil:
			return nil, 0, err
		case p.done+n+(p.items+size)*itemSize > maxReply:
			return nil, 0, errTooLarge
		case n == 0 || p.done+n > len(b):
			return nil, 0, nil
		case size > 0 && len(p.open) == maxDepth:
			return nil, 0, errProtocol
		}
		p.done += n
		if size > 0 {
			p.items += size
			p.open = append(p.open, list{make([]any, 0, min(size, len(b)/4)), size})
		} else if reply, whole := p.add(item); whole {
			n, p.done, p.items = p.done, 0, 0
			return reply, n, nil
		}
	}
}

// add adds item to the innermost list, and each list that becomes complete to the one
// around it. It returns the reply if that is complete.
func (p *parser) add(item any) (reply any, whole bool) {
	for len(p.open) > 0 {
		l := &p.open[len(p.open)-1]
		if l.items = append(l.items, item); len(l.items) < l.size {
			return nil, false
		}
		item, *l = l.items, list{}
		p.open = p.open[:len(p.open)-1]
	}
	return item, true
}

// parseItem parses the value at the start of b, or the head of a list of size > 0 items. n
// is its length in bytes. If it is incomplete, n is more than len(b), or 0 if not yet known.
func parseItem(b []byte) (item any, size, n int, err error) {
	line, _, whole := bytes.Cut(b[:min(len(b), maxLine)], []byte("\r\n"))
	if !whole && len(b) < maxLine {
		return nil, 0, 0, nil
	}
	if !whole || len(line) == 0 {
		return nil, 0, 0, errProtocol
	}
	n = len(line) + 2
	text := line[1:]
	switch line[0] {
	case '+':
		return string(text), 0, n, nil
	case '-':
		return Error(text), 0, n, nil
	}
	number, err := strconv.ParseInt(string(text), 10, 64)
	switch kind := line[0]; {
	case err == nil && kind == ':':
		return number, 0, n, nil
	case err != nil || kind != '$' && kind != '*' || number < -1:
		return nil, 0, 0, errProtocol
	case number > maxReply:
		return nil, 0, 0, errTooLarge
	case number == -1:
		return nil, 0, n, nil
	case kind == '*' && number == 0:
		return []any{}, 0, n, nil
	case kind == '*':
		return nil, int(number), n, nil
	}
	end := n + int(number)
	if end+2 <= len(b) {
		if string(b[end:end+2]) != "\r\n" {
			return nil, 0, 0, errProtocol
		}
		item = string(b[n:end])
	}
	return item, 0, end + 2, nil
}
