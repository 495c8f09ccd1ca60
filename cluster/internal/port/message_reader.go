package port

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
)

// memberlist trusts the lengths that a stream claims: 40 bytes that claim a million nodes make it
// allocate 100 MB before the first node has arrived. So each message is first read and checked here
// completely, and memory is allocated only for bytes that have arrived.
//
// memberlist's MessagePack decoder has the same weakness: 16 bytes make it allocate 4 GiB. So
// memberlist gets only messages that were parsed here, whether they came as a datagram or on a
// stream, encrypted or not.

// The first byte of a memberlist message is its type. A push/pull is the exchange of a member's
// full state: its nodes, and the application's data, which memberlist calls the user state.
const (
	msgPing         = 0
	msgIndirectPing = 1
	msgAck          = 2
	msgSuspect      = 3
	msgAlive        = 4
	msgDead         = 5
	msgPushPull     = 6
	msgCompound     = 7
	msgUser         = 8
	msgCompress     = 9
	msgEncrypted    = 10
	msgNack         = 11
	msgCRC          = 12
	msgError        = 13
	msgLabel        = 244
)

const (
	maxMessage      = 4 << 20 // size limit of any message, in bytes
	minNodeSize     = 64      // minimum size of a node in a push/pull; its field names take 42
	maxUserState    = 4 << 20 // size limit of the user state in a push/pull
	maxSmallMessage = 4 << 10 // size limit of a ping, an ack or an error
)

var (
	errMalformed = errors.New("malformed message")
	errTruncated = fmt.Errorf("%w: cut off", errMalformed)
)

// limits are the configured maxima: the nodes in one push/pull (Config.MaxNodes) and the bytes of
// one user message (Config.MaxFrame).
type limits struct{ maxNodes, maxUserMessage uint64 }

// messageReader reads and validates one memberlist message, from a stream or from memory. It is not
// safe for concurrent use.
type messageReader struct {
	r        io.Reader // the stream; nil if the message is in buffered
	buffered []byte    // a message that is already in memory; needs no reserve or release
	limits   limits
	reserve  func(total int) error // asks the stream limiter for total bytes of memory
	chunks   []*chunk              // the bytes received
	size     int                   // how many bytes were received
	pos      int                   // how many of them were parsed
}

// chunk is a piece of a message. Chunks are pooled, so that a flood does not fill the
// heap faster than it is collected.
type chunk [8 << 10]byte

var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

const chunkSize = len(chunk{})

// fill reads from the stream until at least n bytes follow pos. It allocates memory only as bytes
// arrive, because n may be a length that the sender merely claims.
func (in *messageReader) fill(n int) error {
	want := in.pos + n
	if want > maxMessage+maxSmallMessage {
		return fmt.Errorf("%w: %d bytes, more than any member sends", errMalformed, want)
	}
	if in.r == nil {
		if want > len(in.buffered) {
			return errTruncated
		}
		return nil
	}
	for in.size < want {
		if in.size == len(in.chunks)*chunkSize {
			if err := in.reserve((len(in.chunks) + 1) * chunkSize); err != nil {
				return err
			}
			in.chunks = append(in.chunks, chunkPool.Get().(*chunk))
		}
		got, err := in.r.Read(in.chunks[len(in.chunks)-1][in.size%chunkSize:])
		in.size += got
		if in.size >= want {
			return nil
		}
		if err == io.EOF && in.size > 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// release returns the chunks to their pool. The reader must not be used afterwards.
func (in *messageReader) release() {
	for _, c := range in.chunks {
		chunkPool.Put(c)
	}
	in.chunks = nil
	in.size = 0
	in.pos = 0
}

// bytesAt returns a contiguous slice of the buffer that starts at offset at. It has at least one
// byte.
func (in *messageReader) bytesAt(at int) []byte {
	if in.r == nil {
		return in.buffered[at:]
	}
	return in.chunks[at/chunkSize][at%chunkSize:]
}

// copyAt copies parsed bytes to b, starting at offset at, and returns their number.
func (in *messageReader) copyAt(b []byte, at int) (n int) {
	for n < len(b) && at < in.pos {
		from := in.bytesAt(at)
		got := copy(b[n:], from[:min(len(from), in.pos-at)])
		n = n + got
		at = at + got
	}
	return n
}

// text returns the content of v, which must be of kind msgpackBytes.
func (in *messageReader) text(v msgpackValue) string {
	b := make([]byte, v.size)
	in.copyAt(b, v.offset)
	return string(b)
}

// skip receives the next n bytes and moves past them.
func (in *messageReader) skip(n int) error {
	if err := in.fill(n); err != nil {
		return err
	}
	in.pos += n
	return nil
}

func (in *messageReader) readByte() (byte, error) {
	if err := in.skip(1); err != nil {
		return 0, err
	}
	return in.bytesAt(in.pos - 1)[0], nil
}

// readLabel reads the label (the cluster's name) before a message, "" if there is none.
func (in *messageReader) readLabel() (string, error) {
	kind, err := in.readByte()
	if err != nil {
		return "", err
	}
	if kind != msgLabel {
		in.pos--
		return "", nil
	}
	size, err := in.readByte()
	if err == nil && size == 0 {
		err = fmt.Errorf("%w: empty label", errMalformed)
	}
	if err != nil {
		return "", err
	}
	label, err := in.readBytes(uint64(size))
	if err != nil {
		return "", err
	}
	return in.text(label), nil
}

// peek returns the next byte without moving past it.
func (in *messageReader) peek() (byte, error) {
	b, err := in.readByte()
	if err == nil {
		in.pos--
	}
	return b, err
}

// readMessage reads one message, after its label, and returns its type.
func (in *messageReader) readMessage() (byte, error) {
	kind, err := in.readByte()
	if err != nil {
		return 0, err
	}
	start := in.pos
	switch kind {
	case msgEncrypted:
		n, err := in.readUint(4)
		if err != nil {
			return kind, err
		}
		if n > maxMessage {
			return kind, fmt.Errorf("%w: it claims %d bytes, more than any member sends", errMalformed, n)
		}
		return kind, in.skip(int(n))
	case msgPushPull:
		return kind, in.readPushPull()
	case msgUser:
		h, err := in.readHeader("UserMsgLen")
		if err != nil {
			return kind, err
		}
		n := h["UserMsgLen"]
		if n > in.limits.maxUserMessage {
			return kind, fmt.Errorf("%w: it claims a message of %d bytes, more than any member sends", errMalformed, n)
		}
		return kind, in.skip(int(n))
	case msgPing, msgAck, msgError:
		if err := in.skipFields(); err != nil {
			return kind, err
		}
		if in.pos-start > maxSmallMessage {
			return kind, fmt.Errorf("%w: %d bytes of type %d", errMalformed, in.pos-start, kind)
		}
		return kind, nil
	default:
		return kind, fmt.Errorf("%w: type %d", errMalformed, kind)
	}
}

// readPushPull reads the state of a member: a header, nodes, and the user state.
func (in *messageReader) readPushPull() error {
	h, err := in.readHeader("Nodes", "UserStateLen", "Join")
	if err != nil {
		return err
	}
	if h["Nodes"] > in.limits.maxNodes || h["UserStateLen"] > maxUserState {
		return fmt.Errorf("%w: it claims %d nodes and %d bytes, more than any cluster has", errMalformed, h["Nodes"], h["UserStateLen"])
	}
	for range h["Nodes"] {
		start := in.pos
		if err := in.skipFields(); err != nil {
			return err
		}
		if in.pos-start < minNodeSize {
			return fmt.Errorf("%w: a node of %d bytes", errMalformed, in.pos-start)
		}
	}
	return in.skip(int(h["UserStateLen"]))
}

// userState returns the user state of a push/pull, nil for any other message.
func userState(b []byte) []byte {
	in := &messageReader{buffered: b}
	if _, err := in.readLabel(); err != nil {
		return nil
	}
	if kind, err := in.readByte(); err != nil || kind != msgPushPull {
		return nil
	}
	h, err := in.readHeader("Nodes", "UserStateLen", "Join")
	n := h["UserStateLen"]
	if err != nil || n == 0 || n > uint64(len(b)) {
		return nil
	}
	return b[len(b)-int(n):]
}

// readHeader reads a map whose fields are among names, each at most once, with booleans or
// numbers up to 1<<32 as values.
func (in *messageReader) readHeader(names ...string) (map[string]uint64, error) {
	h := make(map[string]uint64, len(names))
	var bad error
	err := in.readFields(func(key, v msgpackValue) {
		name := in.text(key)
		known := slices.Contains(names, name)
		if _, twice := h[name]; !known || twice || v.kind != msgpackNumber || v.number > 1<<32 {
			bad = fmt.Errorf("%w: header", errMalformed)
			return
		}
		h[name] = v.number
	})
	return h, errors.Join(err, bad)
}
