package watch

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

var update = flag.Bool("update", false, "rewrite the golden frames")

var (
	goldenKey   = newSecret([]byte("0123456789abcdef0123456789abcdef"), "golden")
	goldenHello = hello{versions: [2]byte{2, 3}, kind: kindWatch, from: 0x1111111111111111, wantID: 0x2222222222222222, nonce: nonce([]byte("nonce of dialler"))}
	goldenReply = reply{version: 2, versions: [2]byte{2, 2}, id: 0x2222222222222222, nonce: nonce([]byte("nonce, acceptor."))}
)

// The wire format must match the golden file. A deliberate change needs a new protocol version.
func TestWireFormatMatchesGoldenFile(t *testing.T) {
	h := goldenHello.encode(&goldenKey)
	r := goldenReply.encode(&goldenKey, h)
	dialler := goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)
	acceptor := goldenKey.newSigner(fromAcceptor, goldenHello.nonce, goldenReply.nonce)
	beat := datagramCodec{id: 0x01020304, signer: goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)}
	var got strings.Builder
	for _, m := range []struct {
		name string
		b    []byte
	}{
		{"hello", h},
		{"reply", r},
		{"confirm", goldenKey.mac("confirm", h, r)},
		{"dialler 0 beat", dialler.appendFrame(nil, frameBeat)},
		{"acceptor 0 echo", acceptor.appendFrame(nil, frameEcho)},
		{"dialler 1 beat", dialler.appendFrame(nil, frameBeat)},
		{"acceptor 1 goodbye", acceptor.appendFrame(nil, Goodbye)},
		{"dialler 2 leave", dialler.appendFrame(nil, Leaving)},
		{"datagram of beat 7", beat.encode(7)},
	} {
		fmt.Fprintf(&got, "%s\n%s\n", m.name, hex.Dump(m.b))
	}
	const file = "testdata/frames.golden"
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("frames on the wire: got\n%swant\n%s", got.String(), want)
	}
}

// appendFutureFields appends fields to a message's body, as a future version might, and re-signs
// the message.
func appendFutureFields(b, more []byte, k *secret, what string, before ...[]byte) []byte {
	b = append(bytes.Clone(b[:len(b)-macSize]), more...)
	binary.BigEndian.PutUint16(b[3:], uint16(len(b)-headerSize))
	return append(b, k.mac(what, append(before, b)...)...)
}

func TestFieldsFromNewerVersionsAreIgnored(t *testing.T) {
	long := appendFutureFields(goldenHello.encode(&goldenKey), []byte("and more"), &goldenKey, "hello")
	b, err := readMessage(bytes.NewReader(long[1:]), helloBodySize, Magic)
	if err != nil {
		t.Fatal(err)
	}
	if h, _, err := parseHello(b, []secret{goldenKey}); err != nil || h != goldenHello {
		t.Errorf("parseHello(message with extra fields) = %v, %v, want %v", h, err, goldenHello)
	}
	answer := appendFutureFields(goldenReply.encode(&goldenKey, long), []byte("and more"), &goldenKey, "reply", long)
	if b, err = readMessage(bytes.NewReader(answer), replyBodySize); err != nil {
		t.Fatal(err)
	}
	if r, err := parseReply(b, &goldenKey, long); err != nil || r != goldenReply {
		t.Errorf("parseReply(message with extra fields) = %v, %v, want %v", r, err, goldenReply)
	}
}

// A message's MAC covers all of its bytes, and the reply's MAC also covers the hello.
func TestEveryByteIsSigned(t *testing.T) {
	h := appendFutureFields(goldenHello.encode(&goldenKey), []byte("and more"), &goldenKey, "hello")
	r := goldenReply.encode(&goldenKey, h)
	for i := range h {
		bad := bytes.Clone(h)
		bad[i] ^= 1
		if _, _, err := parseHello(bad, []secret{goldenKey}); !errors.Is(err, ErrAuth) {
			t.Errorf("hello with byte %d changed: got %v, want ErrAuth", i, err)
		}
		if _, err := parseReply(r, &goldenKey, bad); !errors.Is(err, ErrAuth) {
			t.Errorf("reply to a hello with byte %d changed: got %v, want ErrAuth", i, err)
		}
	}
	for i := range r {
		bad := bytes.Clone(r)
		bad[i] ^= 1
		if _, err := parseReply(bad, &goldenKey, h); !errors.Is(err, ErrAuth) {
			t.Errorf("reply with byte %d changed: got %v, want ErrAuth", i, err)
		}
	}
}

func TestCommonVersionIsHighestVersionInBothRanges(t *testing.T) {
	for _, tt := range []struct {
		a, b [2]byte
		want byte
	}{
		{[2]byte{2, 2}, [2]byte{2, 2}, 2},
		{[2]byte{2, 3}, [2]byte{3, 4}, 3},
		{[2]byte{2, 9}, [2]byte{3, 4}, 4},
		{[2]byte{2, 2}, [2]byte{3, 4}, 0},
		{[2]byte{5, 6}, [2]byte{3, 4}, 0},
		{[2]byte{4, 2}, [2]byte{2, 4}, 0}, // an inverted range
	} {
		if got := commonVersion(tt.a, tt.b); got != tt.want {
			t.Errorf("commonVersion(%v, %v) = %d, want %d", tt.a, tt.b, got, tt.want)
		}
	}
}

// Frames are numbered, so verification fails if one is repeated, dropped, reordered or reflected.
func TestFramesVerifyOnlyInOrder(t *testing.T) {
	for _, tt := range []struct {
		name string
		b    func(a, b []byte) []byte
		ok   int
	}{
		{"as sent", func(a, b []byte) []byte { return append(a, b...) }, 2},
		{"repeated", func(a, _ []byte) []byte { return append(a, a...) }, 1},
		{"left out", func(_, b []byte) []byte { return b }, 0},
		{"swapped", func(a, b []byte) []byte { return append(b, a...) }, 0},
		{"another type", func(a, b []byte) []byte { b[0] = Leaving; return append(a, b...) }, 1},
	} {
		sealer := goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)
		opener := goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)
		b := tt.b(sealer.appendFrame(nil, frameBeat), sealer.appendFrame(nil, frameBeat))
		got := 0
		for ; len(b) > 0; b = b[frameSize:] {
			if _, ok := opener.verify(b); !ok {
				break
			}
			got++
		}
		if got != tt.ok {
			t.Errorf("%s: %d frames verified, want %d", tt.name, got, tt.ok)
		}
	}
	other := goldenKey.newSigner(fromAcceptor, goldenHello.nonce, goldenReply.nonce)
	opener := goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)
	if _, ok := opener.verify(other.appendFrame(nil, frameBeat)); ok {
		t.Error("verify accepted a frame signed for the opposite direction")
	}
}

// flipped returns a copy of b with one bit flipped. The checksum of b selects the bit.
func flipped(b []byte) []byte {
	b = bytes.Clone(b)
	bit := int(crc32.ChecksumIEEE(b) % uint32(8*len(b)))
	b[bit/8] ^= 1 << (bit % 8)
	return b
}

// FuzzHello parses arbitrary input as a hello, both unsigned and correctly signed.
func FuzzHello(f *testing.F) {
	whole := goldenHello.encode(&goldenKey)
	f.Add(whole)
	f.Add(appendFutureFields(whole, []byte("and more"), &goldenKey, "hello"))
	f.Add(whole[:len(whole)-macSize])
	f.Add([]byte{Magic, 1, 1, 0xff, 0xff})
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		if m, err := readMessage(bytes.NewReader(b[1:]), helloBodySize, b[0]); err == nil && len(m) > headerSize+maxBody+macSize {
			t.Fatalf("readMessage read %d unauthenticated bytes, more than the largest message", len(m))
		}
		h, by, err := parseHello(b, []secret{goldenKey})
		resultWithError := err != nil && h != (hello{})
		if (err == nil) != (by != nil) || resultWithError {
			t.Fatalf("parseHello() = %v, %v, %v, want either a hello with its key or only an error", h, by, err)
		}
		signed := append(bytes.Clone(b), goldenKey.mac("hello", b)...)
		h, by, err = parseHello(signed, []secret{{}, goldenKey})
		if err != nil {
			return
		}
		if *by != goldenKey {
			t.Fatal("parseHello returned a key other than the signing key")
		}
		if _, _, err := parseHello(flipped(signed), []secret{goldenKey}); err == nil {
			t.Fatalf("parseHello accepted %x, which has a flipped bit", flipped(signed))
		}
		again, _, err := parseHello(h.encode(&goldenKey), []secret{goldenKey})
		if err != nil || again != h {
			t.Fatalf("round trip of hello %v = %v, %v, want it unchanged", h, again, err)
		}
	})
}

// FuzzReply parses arbitrary input as a reply, both unsigned and correctly signed.
func FuzzReply(f *testing.F) {
	to := goldenHello.encode(&goldenKey)
	whole := goldenReply.encode(&goldenKey, to)
	f.Add(whole)
	f.Add(appendFutureFields(whole, []byte("and more"), &goldenKey, "reply", to))
	f.Add(whole[:len(whole)-macSize])
	f.Add([]byte{0, 1, 1, 0, 24})
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := readMessage(bytes.NewReader(b), replyBodySize); err == nil && len(m) > headerSize+maxBody+macSize {
			t.Fatalf("readMessage read %d unauthenticated bytes, more than the largest message", len(m))
		}
		if r, err := parseReply(b, &goldenKey, to); err != nil && r != (reply{}) {
			t.Fatalf("parseReply() = %v, %v, want a zero reply with the error", r, err)
		}
		signed := append(bytes.Clone(b), goldenKey.mac("reply", to, b)...)
		r, err := parseReply(signed, &goldenKey, to)
		if err != nil {
			return
		}
		_, changed := parseReply(flipped(signed), &goldenKey, to)
		_, otherKey := parseReply(signed, &secret{}, to)
		_, otherHello := parseReply(signed, &goldenKey, flipped(to))
		if changed == nil || otherKey == nil || otherHello == nil {
			t.Fatalf("parseReply(%x) errors: flipped bit = %v, wrong key = %v, wrong hello = %v, want all non-nil", signed, changed, otherKey, otherHello)
		}
		again, err := parseReply(r.encode(&goldenKey, to), &goldenKey, to)
		if err != nil || again != r {
			t.Fatalf("round trip of reply %v = %v, %v, want it unchanged", r, again, err)
		}
	})
}

// BenchmarkFrame signs and checks one frame.
func BenchmarkFrame(b *testing.B) {
	sealer := goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)
	opener := goldenKey.newSigner(fromDialler, goldenHello.nonce, goldenReply.nonce)
	frame := make([]byte, 0, frameSize)
	b.ReportAllocs()
	for b.Loop() {
		if _, ok := opener.verify(sealer.appendFrame(frame, frameBeat)); !ok {
			b.Fatal("verify rejected a correctly signed frame")
		}
	}
}

// endlessReader returns zeros forever, and counts the bytes read.
type endlessReader int

func (e *endlessReader) Read(b []byte) (int, error) {
	clear(b)
	*e += endlessReader(len(b))
	return len(b), nil
}

func TestLongMessagesAreNotRead(t *testing.T) {
	for _, n := range []uint16{0, helloBodySize - 1, maxBody + 1, 0xffff} {
		rest := new(endlessReader)
		head := binary.BigEndian.AppendUint16([]byte{2, 2}, n)
		_, err := readMessage(io.MultiReader(bytes.NewReader(head), rest), helloBodySize, Magic)
		if !errors.Is(err, ErrAuth) || *rest != 0 {
			t.Errorf("readMessage(body of %d bytes) = %v after reading %d, want ErrAuth without reading the body", n, err, *rest)
		}
	}
}

// A confirmed stream stays open only if it is a watch stream addressed to this instance. Unknown
// frame types on that stream are ignored.
func TestOnlyWatchStreamsToThisInstanceStayOpen(t *testing.T) {
	for _, tt := range []struct {
		name string
		kind byte
		want uint64
		kept bool
	}{
		{"watch", kindWatch, 2, true},
		{"probe", kindProbe, 2, false},
		{"later kind", 3, 2, false},
		{"another instance", kindWatch, 3, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			events := make(chan Kind, 10)
			w := New(Config{
				Self:    2,
				IsKnown: func(uint64) bool { return true },
				OnEvent: func(e Event) { events <- e.Kind },
			})
			mine, its := net.Pipe()
			defer mine.Close()
			go w.Accept(its)
			key := newSecret(nil, "")
			h := hello{versions: [2]byte{2, 2}, kind: tt.kind, from: 1, wantID: tt.want, nonce: newNonce()}
			sent := h.encode(&key)
			_, _ = mine.Write(sent[1:])
			got, err := readMessage(mine, replyBodySize)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = mine.Write(key.mac("confirm", sent, got))
			synctest.Wait()
			if kept := len(events) == 1; kept != tt.kept {
				t.Errorf("%s: stream kept open = %v, want %v", tt.name, kept, tt.kept)
			}
			if tt.kept {
				r, _ := parseReply(got, &key, sent)
				sealer := key.newSigner(fromDialler, h.nonce, r.nonce)
				_, _ = mine.Write(sealer.appendFrame(nil, '?'))
				_ = mine.SetReadDeadline(time.Now().Add(time.Minute))
				if n, err := mine.Read(make([]byte, 1)); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("%s: Read after an unknown frame = %d bytes, %v, want a timeout", tt.name, n, err)
				}
				_, _ = mine.Write(sealer.appendFrame(nil, Leaving))
				synctest.Wait()
				up := <-events
				last := <-events
				if up != Up || last != Left {
					t.Errorf("%s: stream events = %v and %v, want \"up\" and then \"left\"", tt.name, up, last)
				}
			}
			w.Close()
		})
	}
}
