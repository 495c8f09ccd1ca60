package api_test

import (
	"reflect"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestDeprecatedRawKeyStillDecodesBase64(t *testing.T) {
	for key, want := range map[string][]byte{"": nil, "AQID": {1, 2, 3}} {
		if got, err := (api.KeyringRequest{Key: key}).RawKey(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("RawKey of %q: got %#v, %v, want %#v", key, got, err, want)
		}
	}
	for _, key := range []string{"not base64", "AR=="} {
		if _, err := (api.KeyringRequest{Key: key}).RawKey(); err == nil {
			t.Errorf("RawKey of %q succeeded, want an error", key)
		}
	}
}
