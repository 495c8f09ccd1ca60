package port

import "fmt"

// memberlist encodes its messages as MessagePack. This file parses the subset that it
// uses, within the bounds of an intake.

// packedKind is the type of a MessagePack value.
type packedKind byte

const (
	packedNumber packedKind = iota // a boolean is 0 or 1
	packedBytes
	packedNil
)

// packed is one MessagePack value.
type packed struct {
	kind     packedKind
	number   uint64
	at, size int // of packedBytes: where they are in the message
}

// fields reads a map from strings to plain values, which is how memberlist encodes a
// struct, and calls see for each field. It allocates nothing.
func (in *intake) fields(see func(key, v packed)) error {
	b, err := in.readByte()
	if err != nil {
		return err
	}
	const most = 15 // memberlist's largest struct has 8
	if b < 0x80 || b > 0x80+most {
		return fmt.Errorf("%w: no fields", errIntake)
	}
	for range b - 0x80 {
		at := in.pos
		key, err := in.value()
		if err != nil {
			return err
		}
		if key.kind != packedBytes || key.size == 0 || key.size > 64 || in.pos-at > 2+key.size {
			return fmt.Errorf("%w: field name", errIntake)
		}
		v, err := in.value()
		if err != nil {
			return err
		}
		see(key, v)
	}
	return nil
}

// skipFields checks the fields of a struct and moves past them.
func (in *intake) skipFields() error { return in.fields(func(_, _ packed) {}) }

// value reads one plain value. It rejects lists, maps, floats and extensions, which
// memberlist does not use within a struct.
func (in *intake) value() (packed, error) {
	b, err := in.readByte()
	if err != nil {
		return packed{}, err
	}
	switch {
	case b <= 0x7f:
		return packed{kind: packedNumber, number: uint64(b)}, nil
	case b >= 0xa0 && b <= 0xbf:
		return in.bytes(uint64(b & 0x1f))
	}
	switch b {
	case 0xc0:
		return packed{kind: packedNil}, nil
	case 0xc2, 0xc3:
		return packed{kind: packedNumber, number: uint64(b & 1)}, nil
	case 0xc4, 0xd9: // bin 8, str 8
		n, err := in.uint(1)
		if err != nil {
			return packed{}, err
		}
		return in.bytes(n)
	case 0xc5, 0xda: // bin 16, str 16
		n, err := in.uint(2)
		if err != nil {
			return packed{}, err
		}
		return in.bytes(n)
	case 0xc6, 0xdb: // bin 32, str 32
		n, err := in.uint(4)
		if err != nil {
			return packed{}, err
		}
		return in.bytes(n)
	case 0xcc, 0xcd, 0xce, 0xcf: // uint 8 to 64
		n, err := in.uint(1 << (b - 0xcc))
		return packed{kind: packedNumber, number: n}, err
	case 0xd0, 0xd1, 0xd2, 0xd3: // int 8 to 64, of which only the positive occur
		size := 1 << (b - 0xd0)
		n, err := in.uint(size)
		if err == nil && n>>(8*size-1) == 1 {
			err = fmt.Errorf("%w: negative number", errIntake)
		}
		return packed{kind: packedNumber, number: n}, err
	}
	return packed{}, fmt.Errorf("%w: value of kind %#x", errIntake, b)
}

func (in *intake) uint(size int) (uint64, error) {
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

func (in *intake) bytes(n uint64) (packed, error) {
	if n > maxSmall {
		return packed{}, fmt.Errorf("%w: a value of %d bytes", errIntake, n)
	}
	v := packed{kind: packedBytes, at: in.pos, size: int(n)}
	return v, in.skip(int(n))
}
