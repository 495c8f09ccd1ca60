package config

import (
	"errors"
	"reflect"
	"strings"

	"github.com/peerhq/peer/lockclient"
)

// Fill sets each zero setting in the struct that into points to, to its default from
// [Settings].
func Fill(into any) {
	for path, v := range fields(reflect.ValueOf(into).Elem()) {
		if s := find(path); s != nil && s.Default != "" && v.IsZero() {
			if err := parse(v, s.Default); err != nil {
				panic(path + ": " + err.Error())
			}
		}
	}
}

// Check validates each value in the struct c with the Check function of its [Setting]. It
// returns the errors joined, each as a *Mistake.
func Check(c any) error {
	var errs []error
	for path, v := range fields(reflect.ValueOf(c)) {
		s := find(path)
		if s == nil || s.Check == nil {
			continue
		}
		for at, text := range texts(path, v) {
			err := s.Check(text)
			if err != nil && s.Redact == nil && strings.Contains(text, "://") {
				if _, secret := lockclient.RedactURL(text); secret {
					err = errors.New("a URL with a password, which belongs to redis.url")
				}
			}
			errs = append(errs, Wrong(at, err))
		}
	}
	return errors.Join(errs...)
}
