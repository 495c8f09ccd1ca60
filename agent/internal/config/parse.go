package config

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/duration"
	"github.com/peerhq/peer/lockclient"
)

// parse parses one value from a file, variable or flag into v.
func parse(v reflect.Value, text string) error {
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("%s: want true or false", quote(text))
		}
		v.SetBool(b)
	case reflect.Int, reflect.Int64:
		if v.Type() == reflect.TypeFor[time.Duration]() {
			d, err := duration.Parse(text)
			if err != nil || d < 0 {
				return fmt.Errorf("%s: want a duration such as 500ms, 10s or 72h", quote(text))
			}
			v.SetInt(int64(d))
			return nil
		}
		i, err := strconv.ParseInt(text, 10, v.Type().Bits())
		if err != nil {
			return fmt.Errorf("%s: want a whole number", quote(text))
		}
		v.SetInt(i)
	case reflect.Uint16:
		u, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return fmt.Errorf("%s: want a whole number up to 65535", quote(text))
		}
		v.SetUint(u)
	default:
		return errors.New("want a list or a mapping, not one value")
	}
	return nil
}

// parseAll parses the values of a flag or variable into v. If v is a list, they replace its
// entries. If v is a map, they are added to it.
func parseAll(v reflect.Value, values []string) error {
	switch {
	case isStructSlice(v):
		return errors.New("can only be set in the file")
	case v.Kind() == reflect.Slice:
		v.Set(reflect.ValueOf(values))
		return nil
	case v.Kind() == reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		for _, kv := range values {
			k, val, ok := strings.Cut(kv, "=")
			if !ok || k == "" {
				return fmt.Errorf("%s: want KEY=VALUE", quote(kv))
			}
			v.SetMapIndex(reflect.ValueOf(k), reflect.ValueOf(val))
		}
		return nil
	}
	return parse(v, values[0])
}

// splitCommas splits each of values at its commas.
func splitCommas(values []string) (out []string) {
	for _, v := range values {
		for s := range strings.SplitSeq(v, ",") {
			s = strings.TrimSpace(s)
			if s != "" {
				out = append(out, s)
			}
		}
	}
	return out
}

// quote quotes a value for an error. It shortens long values. It also removes the password of
// a URL, because a user may have put the Redis URL into the wrong setting.
func quote(text string) string {
	if strings.Contains(text, "://") {
		text, _ = lockclient.RedactURL(text)
		text = maskUser(text)
	}
	if r := []rune(text); len(r) > 40 {
		text = string(r[:40]) + "…"
	}
	return strconv.Quote(text)
}
