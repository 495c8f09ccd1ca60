package port

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
)

// aesKey is an AES-GCM key with a fixed nonce, which is safe only in tests.
type aesKey struct {
	aead cipher.AEAD
	name string
	old  bool
}

func newAES(t testing.TB, name byte) *aesKey {
	t.Helper()
	b, err := aes.NewCipher(bytes.Repeat([]byte{name}, 32))
	if err != nil {
		t.Fatal(err)
	}
	g, err := cipher.NewGCM(b)
	if err != nil {
		t.Fatal(err)
	}
	return &aesKey{aead: g, name: string(name)}
}

func (k *aesKey) Seal(dst, message, ad []byte) []byte {
	dst = append(dst, 1)
	dst = append(dst, make([]byte, 12)...)
	return k.aead.Seal(dst, make([]byte, 12), message, ad)
}
func (k *aesKey) Overhead() int       { return 29 }
func (k *aesKey) Fingerprint() string { return k.name }
func (k *aesKey) IsOld() bool         { return k.old }

// aesKeys is a Sealer that encrypts with its first key.
type aesKeys struct {
	keys  []*aesKey
	plain bool // accept and send plaintext
}

func (s aesKeys) PrimaryFingerprint() string { return s.keys[0].name }
func (s aesKeys) SendKey(netip.AddrPort) Key {
	if s.plain {
		return nil
	}
	return s.keys[0]
}
func (s aesKeys) AcceptsUnencrypted() bool { return s.plain }
func (s aesKeys) Open(_ netip.AddrPort, head, sealed, ad []byte) ([]byte, Key, error) {
	if len(sealed) < 29 {
		return nil, nil, errors.New("short")
	}
	for _, k := range s.keys {
		if m, err := k.aead.Open(bytes.Clone(head), sealed[1:13], sealed[13:], ad); err == nil {
			return m, k, nil
		}
	}
	return nil, nil, errors.New("no key")
}
func (aesKeys) RecordIfNew([]byte) bool { return true }

func openTestPort(t *testing.T, edit func(*Config)) *Port {
	t.Helper()
	cfg := Config{Bind: netip.MustParseAddrPort("127.0.0.1:0"), Label: "l", MaxNodes: testNodes, MaxFrame: testFrame}
	if edit != nil {
		edit(&cfg)
	}
	p, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown() })
	p.Serve()
	return p
}

func labelled(b []byte) []byte { return append([]byte{msgLabel, 1, 'l'}, b...) }

func receive[T any](t *testing.T, ch <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-ch:
	case <-time.After(10 * time.Second):
		t.Fatalf("timed out after 10s waiting for %s", what)
	}
	return v
}

func TestOpenBindsBothTCPAndUDPOrNeither(t *testing.T) {
	p := openTestPort(t, nil)
	_, err := Open(Config{Bind: p.Addr()})
	if err == nil || !strings.Contains(err.Error(), "Config.Bind") || !strings.Contains(err.Error(), "in use") {
		t.Fatalf("Open(port in use) = %v, want an error that says so and names Config.Bind", err)
	}
	at := p.Addr()
	if err := errors.Join(p.Shutdown(), p.Shutdown()); err != nil {
		t.Error(err)
	}
	// If only the UDP port is in use, Open fails and releases the TCP port.
	u, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err != nil {
		t.Skipf("somebody else was quicker: %v", err)
	}
	if _, err := Open(Config{Bind: at}); err == nil {
		t.Error("Open succeeded while the UDP port was in use, want an error")
	}
	u.Close()
	again, err := Open(Config{Bind: at})
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Shutdown(); err != nil { // without Serve
		t.Error(err)
	}
	if again.Context().Err() == nil {
		t.Error("the port's context is not cancelled after Shutdown")
	}
}

// Datagrams and streams arrive if the two sides have compatible keys, and are refused with an
// explanation if not.
func TestMessagesArriveOnlyWithCompatibleKeys(t *testing.T) {
	one := newAES(t, '1')
	two := newAES(t, '2')
	old := newAES(t, '1')
	old.old = true
	for _, tt := range []struct {
		name         string
		from, to     Sealer
		stale        string // the fingerprint expected in OnOldKey
		log, explain string // the expected log line and join error if the message is refused
	}{
		{"plain", noKeys{}, noKeys{}, "", "", ""},
		{"one key", aesKeys{keys: []*aesKey{one}}, aesKeys{keys: []*aesKey{one}}, "", "", ""},
		{"the second of two", aesKeys{keys: []*aesKey{one}}, aesKeys{keys: []*aesKey{two, one}}, "", "", ""},
		{"an old one", aesKeys{keys: []*aesKey{one}}, aesKeys{keys: []*aesKey{two, old}}, "1", "", ""},
		{"a switch, plain", noKeys{}, aesKeys{[]*aesKey{one}, true}, "", "", ""},
		{"a switch, encrypted", aesKeys{keys: []*aesKey{one}}, aesKeys{[]*aesKey{one}, true}, "", "", ""},
		{"another key", aesKeys{keys: []*aesKey{one}}, aesKeys{keys: []*aesKey{two}}, "", logWrongKey, "uses another gossip key"},
		{"none", noKeys{}, aesKeys{keys: []*aesKey{two}}, "", logWrongKey, "this peer has no key"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var out lockedBuffer
			var mu sync.Mutex
			var stale []string
			var states []byte
			to := openTestPort(t, func(c *Config) {
				c.Keys = tt.to
				c.Logger = hclog.New(&hclog.LoggerOptions{Output: &out})
				c.OnOldKey = func(fingerprint string, from netip.AddrPort, state []byte) {
					mu.Lock()
					defer mu.Unlock()
					stale = append(stale, fingerprint)
					states = append(states, state...)
					if from.IsValid() == (state != nil) {
						t.Errorf("OnOldKey got the address %v and the state %q, want exactly one of them", from, state)
					}
				}
			})
			from := openTestPort(t, func(c *Config) { c.Keys = tt.from })
			addr := to.Addr().String()

			ping := labelled(encodeMessage(msgPing, pingBody{1, "x"}))
			for range 3 { // even loopback may drop a datagram
				if _, err := from.WriteTo(ping, addr); err != nil {
					t.Fatal(err)
				}
			}
			a := from.NewJoinAttempt()
			defer a.Done()
			conn, err := from.DialAddressTimeout(memberlist.Address{Addr: addr, Name: a.Name}, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			push := pushPullMessage(2, 5)
			for _, b := range [][]byte{labelled(nil), push} { // as memberlist writes it
				if _, err := conn.Write(b); err != nil {
					t.Fatal(err)
				}
			}
			if tt.explain != "" {
				_, err := conn.Read(make([]byte, 1))
				if got := a.Explain(to.Addr(), errors.Join(err, errors.New("as memberlist has it"))).Error(); !strings.Contains(got, tt.explain) {
					t.Errorf("Explain() = %q, want it to contain %q", got, tt.explain)
				}
				for end := time.Now().Add(5 * time.Second); !strings.Contains(out.String(), tt.log) && time.Now().Before(end); {
					time.Sleep(time.Millisecond)
				}
				if !strings.Contains(out.String(), tt.log) {
					t.Errorf("log = %q, want it to contain %q", out.String(), tt.log)
				}
				select {
				case p := <-to.PacketCh():
					t.Errorf("packet %q was delivered despite incompatible keys", p.Buf)
				case <-to.StreamCh():
					t.Error("a stream was delivered despite incompatible keys")
				default:
				}
				return
			}
			if got := receive(t, to.PacketCh(), "packet"); !bytes.Equal(got.Buf, ping) {
				t.Errorf("received packet = %x, want the ping %x", got.Buf, ping)
			}
			in := receive(t, to.StreamCh(), "stream")
			defer in.Close()
			want := labelled(push)
			got := make([]byte, len(want))
			if _, err := io.ReadFull(in, got); err != nil || !bytes.Equal(got, want) {
				t.Errorf("reading %d bytes from the stream: error %v, want the push/pull message unchanged", len(got), err)
			}
			mu.Lock()
			defer mu.Unlock()
			s := strings.Join(stale, "")
			tooFewReports := tt.stale != "" && len(s) < 2
			if strings.Trim(s, tt.stale) != "" || tooFewReports {
				t.Errorf("OnOldKey fingerprints = %q, want %q", stale, tt.stale)
			}
			if tt.stale != "" && len(states) != 5 {
				t.Errorf("OnOldKey state = %q, want the 5 bytes of user state", states)
			}
		})
	}
}

// Send encrypts a frame with the given key, and it arrives as one memberlist user message.
func TestSendDeliversFrameAsOneUserMessage(t *testing.T) {
	key := newAES(t, '1')
	to := openTestPort(t, func(c *Config) { c.Keys = aesKeys{keys: []*aesKey{newAES(t, '2'), key}} })
	from := openTestPort(t, nil)
	if err := from.Send(t.Context(), to.Addr(), []byte("Kframe"), key); err != nil {
		t.Fatal(err)
	}
	in := receive(t, to.StreamCh(), "stream")
	defer in.Close()
	want := labelled(append(encodeMessage(msgUser), append([]byte("\x81\xaaUserMsgLen\xce\x00\x00\x00\x06"), "Kframe"...)...))
	got, err := io.ReadAll(in)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("after Send, the receiver read %q (error %v), want %q", got, err, want)
	}
	at := to.Addr()
	in.Close()
	_ = to.Shutdown()
	if err := from.Send(t.Context(), at, []byte("K"), key); err == nil || !strings.Contains(err.Error(), "no agent listens there") {
		t.Errorf("Send to a closed port = %v, want an error saying that no agent listens there", err)
	}
}

// A watch stream is passed to OnWatchStream, and Shutdown waits for that call to return.
func TestShutdownWaitsForWatchStreamHandler(t *testing.T) {
	got := make(chan string)
	ended := make(chan struct{})
	var p *Port
	p = openTestPort(t, func(c *Config) {
		c.OnWatchStream = func(conn net.Conn) {
			defer conn.Close()
			b := make([]byte, 5)
			_, _ = io.ReadFull(conn, b)
			got <- string(b)
			<-p.Context().Done()
			time.Sleep(10 * time.Millisecond)
			close(ended)
		}
	})
	conn, err := p.Dial(p.Addr(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("\xe7hello")); err != nil {
		t.Fatal(err)
	}
	if s := receive(t, got, "hello"); s != "hello" {
		t.Errorf("OnWatchStream read %q, want \"hello\"", s)
	}
	_ = p.Shutdown()
	select {
	case <-ended:
	default:
		t.Error("Shutdown returned before OnWatchStream did")
	}
	if _, err := p.Dial(netip.MustParseAddrPort("127.0.0.1:1"), time.Second); err == nil {
		t.Error("Dial after Shutdown succeeded, want an error")
	}
}

// Each join attempt explains its error from its own stream, not from another attempt's.
func TestEachJoinAttemptExplainsItsOwnError(t *testing.T) {
	p := openTestPort(t, nil)
	at := netip.MustParseAddrPort("127.0.0.1:1")
	mine := p.NewJoinAttempt()
	other := p.NewJoinAttempt()
	defer other.Done()
	if mine.Name == other.Name || !strings.Contains(mine.Name, " ") {
		t.Errorf("attempt names = %q and %q, want distinct names that contain a space", mine.Name, other.Name)
	}
	_, err := p.DialAddressTimeout(memberlist.Address{Addr: at.String(), Name: mine.Name}, time.Second)
	if err == nil {
		t.Skip("something listens on port 1")
	}
	if got := mine.Explain(at, err).Error(); !strings.Contains(got, "no agent listens there") {
		t.Errorf("Explain() = %q, want it to say that no agent listens there", got)
	}
	cause := errors.New("1 error occurred: failed to join 127.0.0.1:1: broke\x1b")
	if got := other.Explain(at, cause).Error(); got != "join 127.0.0.1:1: broke." {
		t.Errorf("Explain() for an attempt that never dialled = %q, want only the address and the sanitized cause", got)
	}
	mine.Done()
	if _, ok := p.traces.Load(mine.Name); ok {
		t.Error("the attempt's trace is still stored after Done")
	}
}

func TestUserStateIsExtractedOnlyFromValidPushPullMessages(t *testing.T) {
	if got := userState(labelled(append(encodeMessage(msgPushPull, stateHeader{0, 3, true}), "abc"...))); string(got) != "abc" {
		t.Errorf("userState() = %q, want \"abc\"", got)
	}
	if got := userState(pushPullMessage(3, 9)); len(got) != 9 {
		t.Errorf("userState(message with three nodes) = %q, want 9 bytes", got)
	}
	for _, b := range [][]byte{nil, {msgLabel}, {msgPushPull}, encodeMessage(msgPing, pingBody{}), encodeMessage(msgPushPull, stateHeader{0, 900, true}), pushPullMessage(3, 0)} {
		if got := userState(b); got != nil {
			t.Errorf("userState(%.20x) = %q, want nil", b, got)
		}
	}
}

// Shutdown closes a dialled stream whose remote end hangs.
func TestShutdownEndsDialledStreams(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p := openTestPort(t, nil)
	c, err := p.DialTimeout(l.Addr().String(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := c.Read(make([]byte, 1))
		ended <- err
		c.Close()
	}()
	_ = p.Shutdown()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("Read after Shutdown succeeded, want an error")
		}
	case <-time.After(10 * time.Second):
		t.Error("Read is still blocked 10s after Shutdown")
	}
}

// Writes time out if the remote end accepts the connection but never reads.
func TestWritesToADialledStreamTimeOut(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p := openTestPort(t, nil)
	c, err := p.DialTimeout(l.Addr().String(), 500*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		var err error
		for message := make([]byte, 1<<20); err == nil; {
			_, err = c.Write(message)
		}
		ended <- err
	}()
	if err := receive(t, ended, "the end of the writes"); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Write() = %v, want a timeout", err)
	}
}
