package config

import (
	"errors"
	"reflect"
	"strings"

	"github.com/peerhq/peer/lockclient"
)

// Fill applies the defaults from [Settings]. into points to the configuration struct, and only
// its zero fields are changed.
func Fill(into any) {
	for path, v := range fields(reflect.ValueOf(into).Elem()) {
		if s := findSetting(path); s != nil && s.Default != "" && v.IsZero() {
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
		s := findSetting(path)
		if s == nil || s.Check == nil {
			continue
		}
		for valuePath, text := range formatEntries(path, v) {
			err := s.Check(text)
			// The error may quote the value. Replace it if the value is a misplaced URL with a password.
			if err != nil && s.Redact == nil && strings.Contains(text, "://") {
				if _, secret := lockclient.RedactURL(text); secret || hasLoneUser(text) {
					err = errors.New("this is a URL with a password; put it in redis.url instead")
				}
			}
			errs = append(errs, Wrong(valuePath, err)) // Wrong wraps err in a *Mistake; nil stays nil
		}
	}
	return errors.Join(errs...)
}
