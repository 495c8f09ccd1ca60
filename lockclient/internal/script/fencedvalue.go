package script

import (
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/private"
)

var fencedValue = load("fencedvalue.lua")

const valueSuffix = ":j"

// IsValueKey reports whether key holds a fenced value.
func IsValueKey(key string) bool { return strings.HasSuffix(key, "}"+valueSuffix) }

func (k *Keys) valueCall(args ...any) Call {
	return fencedValue.call(k, append(k.all[:], k.Lock+valueSuffix), args...)
}

// ReadFencedValue returns the call that reads the lock's fenced value together with its holders. See DecodeFencedValue.
func (k *Keys) ReadFencedValue() Call {
	c := k.valueCall("read")
	c.ReadOnly = true
	return c
}

// WriteFencedValue returns the call that replaces that value. The reply is 1 if it has done so.
func (k *Keys) WriteFencedValue(u private.FencedValue) Call {
	operation := "write"
	if u.IsEnd {
		operation = "end"
	}
	return k.valueCall(operation, u.Fence, u.Text, u.Lifetime.Milliseconds())
}

// DecodeFencedValue parses the reply to ReadFencedValue.
func DecodeFencedValue(reply any) (record string, now time.Time, lock State, err error) {
	fields, _ := reply.([]any)
	if len(fields) != 3 {
		return "", now, lock, unexpectedReply("fencedvalue.lua", reply)
	}
	record, _ = fields[0].(string)
	ms, _ := fields[1].(int64)
	lock, err = DecodeState(fields[2])
	return record, time.UnixMilli(ms).UTC(), lock, err
}
