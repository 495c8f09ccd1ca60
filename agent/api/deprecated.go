package api

import "encoding/base64"

// RawKey returns the bytes of Key, or nil if it is empty.
//
// Deprecated: Decode Key with [base64.StdEncoding].
func (r KeyringRequest) RawKey() ([]byte, error) {
	if r.Key == "" {
		return nil, nil
	}
	return base64.StdEncoding.Strict().DecodeString(r.Key)
}
