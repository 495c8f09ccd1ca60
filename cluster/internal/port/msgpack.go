package port

import "fmt"

// memberlist encodes its messages as MessagePack. This file parses the subset that it uses, within
// the size limits of a messageReader.

// msgpackKind is the type of a MessagePack value.
type msgpackKind byte

const (
	msgpackNumber msgpackKind = iota // a boolean is 0 or 1
	msgpackBytes
	msgpackNil
)

// msgpackValue is one MessagePack value.
type msgpackValue struct {
	kind         msgpackKind
	number       uint64
	offset, size int // for msgpackBytes: the position of the content in the message
}

// readFields reads a map from strings to scalar values, which is how memberlist encodes a struct,
// and calls visit for each field. It allocates nothing.
func (in *messageReader) readFields(visit func(key, v msgpackValue)) error {
	b, err := in.readByte()
	if err != nil {
		return err
	}
	const maxFields = 15                // memberlist's largest struct has 8
	if b < 0x80 || b > 0x80+maxFields { // not a fixmap
		return fmt.Errorf("%w: no fields", errMalformed)
	}
	for range b - 0x80 {
		at := in.pos
		key, err := in.readValue()
		if err != nil {
			return err
		}
		headerSize := in.pos - at - key.size
		if key.kind != msgpackBytes || key.size == 0 || key.size > 64 || headerSize > 2 {
			return fmt.Errorf("%w: field name", errMalformed)
		}
		v, err := in.readValue()
		if err != nil {
			return err
		}
		visit(key, v)
	}
	return nil
}

// skipFields checks the fields of a struct and moves past them.
func (in *messageReader) skipFields() error { return in.readFields(func(_, _ msgpackValue) {}) }

// readValue reads one scalar value. It rejects lists, maps, floats and extensions, which memberlist
// does not use within a struct.
func (in *messageReader) readValue() (msgpackValue, error) {
	b, err := in.readByte()
	if err != nil {
		return msgpackValue{}, err
	}
	switch {
	case b <= 0x7f: // positive fixint
		return msgpackValue{kind: msgpackNumber, number: uint64(b)}, nil
	case b >= 0xa0 && b <= 0xbf: // fixstr
		return in.readBytes(uint64(b & 0x1f))
	}
	switch b {
	case 0xc0: // nil
		return msgpackValue{kind: msgpackNil}, nil
	case 0xc2, 0xc3: // false, true
		return msgpackValue{kind: msgpackNumber, number: uint64(b & 1)}, nil
	case 0xc4, 0xd9: // bin 8, str 8
		n, err := in.readUint(1)
		if err != nil {
			return msgpackValue{}, err
		}
		return in.readBytes(n)
	case 0xc5, 0xda: // bin 16, str 16
		n, err := in.readUint(2)
		if err != nil {
			return msgpackValue{}, err
		}
		return in.readBytes(n)
	case 0xc6, 0xdb: // bin 32, str 32
		n, err := in.readUint(4)
		if err != nil {
			return msgpackValue{}, err
		}
		return in.readBytes(n)
	case 0xcc, 0xcd, 0xce, 0xcf: // uint 8 to 64
		n, err := in.readUint(1 << (b - 0xcc))
		return msgpackValue{kind: msgpackNumber, number: n}, err
	case 0xd0, 0xd1, 0xd2, 0xd3: // int 8 to 64; memberlist sends no negative numbers
		size := 1 << (b - 0xd0)
		n, err := in.readUint(size)
		signBit := n >> (8*size - 1)
		if err == nil && signBit == 1 {
			err = fmt.Errorf("%w: negative number", errMalformed)
		}
		return msgpackValue{kind: msgpackNumber, number: n}, err
	}
	return msgpackValue{}, fmt.Errorf("%w: value of kind %#x", errMalformed, b)
}

// readUint reads a big-endian unsigned integer of size bytes.
func (in *messageReader) readUint(size int) (uint64, error) {
	var n uint64
	for range size {
		b, err := in.readByte()
		if err != nil {
			return 0, err
		}
		n = n<<8 | uint64(b)
	}
	return n, nil
}

// readBytes moves past a string of n bytes and returns its position, without copying it.
func (in *messageReader) readBytes(n uint64) (msgpackValue, error) {
	if n > maxSmallMessage {
		return msgpackValue{}, fmt.Errorf("%w: a value of %d bytes", errMalformed, n)
	}
	v := msgpackValue{kind: msgpackBytes, offset: in.pos, size: int(n)}
	return v, in.skip(int(n))
}
