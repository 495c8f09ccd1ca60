package redisadmin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A fakeNetwork connects an Admin to servers that a function plays. It works in virtual time.
type fakeNetwork struct {
	// reply returns the encoded reply of the server at addr to a command, or "" to leave it unanswered.
	reply func(addr string, args []string) string
	began time.Time

	mu  sync.Mutex // held during reply
	log []string
}

const (
	replyOK      = "+OK\r\n"
	replyUnknown = "-ERR unknown command\r\n"
)

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

func array(encoded ...string) string {
	return fmt.Sprintf("*%d\r\n%s", len(encoded), strings.Join(encoded, ""))
}

// words encodes each word of text as an element of an array.
func words(text string) string {
	var encoded []string
	for word := range strings.FieldsSeq(text) {
		encoded = append(encoded, bulk(word))
	}
	return array(encoded...)
}

// infoReply encodes each word of the text as a line of INFO.
func infoReply(format string, args ...any) string {
	return bulk(strings.Join(strings.Fields(fmt.Sprintf(format, args...)), "\r\n"))
}

// admin returns an Admin on host a of the hosts a, b and c.
func (f *fakeNetwork) admin() *admin {
	f.began = time.Now()
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		ip, err := netip.ParseAddr(host)
		return []netip.Addr{ip}, err
	}
	return &admin{
		cfg: Config{
			Wait: time.Minute, LocalIPs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}, Lookup: lookup, Dial: f.dial,
			OnChange: func(Change) {}, OnWait: func(string) {},
		},
		opt:  &redis.UniversalOptions{Addrs: []string{"10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"}},
		want: goal{name: "main"},
	}
}

func (f *fakeNetwork) elapsed() time.Duration { return time.Since(f.began) }

// record logs a command with its time. Only reply calls it.
func (f *fakeNetwork) record(args []string) {
	f.log = append(f.log, fmt.Sprint(f.elapsed(), " ", strings.Join(args, " ")))
}

func (f *fakeNetwork) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if hostOf(addr) == "127.0.0.1" {
		return nil, errRefused
	}
	client, server := net.Pipe()
	go f.serve(addr, server)
	return client, nil
}

func (f *fakeNetwork) serve(addr string, conn net.Conn) {
	in := bufio.NewReader(conn)
	for {
		args, err := readCommand(in)
		if err != nil {
			return
		}
		reply := replyUnknown
		if args[0] != "HELLO" {
			f.mu.Lock()
			reply = f.reply(addr, args)
			f.mu.Unlock()
		}
		if reply != "" {
			_, _ = io.WriteString(conn, reply)
		}
	}
}

// readCommand returns the next command, with its name in upper case.
func readCommand(in *bufio.Reader) ([]string, error) {
	var count int
	if _, err := fmt.Fscanf(in, "*%d\r\n", &count); err != nil {
		return nil, err
	}
	args := make([]string, count)
	for i := range args {
		var size int
		if _, err := fmt.Fscanf(in, "$%d\r\n", &size); err != nil {
			return nil, err
		}
		arg := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(in, arg); err != nil {
			return nil, err
		}
		args[i] = string(arg[:size])
	}
	args[0] = strings.ToUpper(args[0])
	return args, nil
}
