package script

import (
	"errors"
	"fmt"
)

// A Transfer passes a term from a primary to its planned successor; see README.md.
type Transfer struct {
	Prefix string
	Token  string       // random; it names the marker
	Term   ExportedTerm // needed for Import
}

// An ExportedTerm is the reply to Transfer.Export.
type ExportedTerm struct {
	ID        string // the primary's replication id
	Servers   int    // as in the record
	AgeMS     int64
	FullSyncs int64
	Evicted   int64 // the primary's count of evicted keys
}

// ErrUnreviewed is the reply to Transfer.Export if the term needs a record or a review.
var ErrUnreviewed = errors.New("no majority has confirmed the primary since its last full sync")

func (t Transfer) call(p program, args ...any) Call {
	key := TermKey(t.Prefix)
	return p.call(&Keys{Lock: key}, []any{key, key + ":switch:" + t.Token}, args...)
}

// Export returns the call for the old primary. See DecodeExportedTerm.
func (t Transfer) Export(s Servers) Call { return t.call(exportTerm, s.Count, s.Assumed) }

// DecodeExportedTerm parses the reply to Transfer.Export.
func DecodeExportedTerm(reply any) (ExportedTerm, error) {
	s, _ := reply.(string)
	if err := decodeRefusal(s); err != nil {
		return ExportedTerm{}, err
	}
	if s == "unreviewed" {
		return ExportedTerm{}, ErrUnreviewed
	}
	var t ExportedTerm
	if _, err := fmt.Sscan(s, &t.ID, &t.Servers, &t.AgeMS, &t.FullSyncs, &t.Evicted); err != nil {
		return ExportedTerm{}, unexpectedReply("exportterm.lua", reply)
	}
	return t, nil
}

// Import returns the call for the successor, which must still have this replication id and count of full
// syncs. See DecodeImport.
func (t Transfer) Import(id string, fullSyncs int64) Call {
	return t.call(importTerm, t.Term.Servers, id, fullSyncs, t.Term.AgeMS)
}

// DecodeImport parses the reply to Transfer.Import. done is false if the id or the count has changed.
func DecodeImport(reply any) (done bool, err error) {
	s, _ := reply.(string)
	switch s {
	case "imported", "changed":
		return s == "imported", nil
	case "unmarked":
		return false, errors.New("it has lost its data, or the switch has taken over a minute")
	}
	if err := decodeRefusal(s); err != nil {
		return false, err
	}
	return false, unexpectedReply("importterm.lua", reply)
}

// KeysAndArgs returns the KEYS and the ARGV of c.
func (c Call) KeysAndArgs() (keys []string, args []any) {
	const header = 3 // EVALSHA, the hash and the number of keys
	count := c.Args[header-1].(int)
	for _, key := range c.Args[header : header+count] {
		keys = append(keys, key.(string))
	}
	return keys, c.Args[header+count:]
}
