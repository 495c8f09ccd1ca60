package address

import (
	"fmt"
	"regexp"

	"github.com/peerhq/peer/cluster/internal/text"
)

// maxMultiErrorBytes bounds the length of the message of an error from JoinErrors.
const maxMultiErrorBytes = 200

// multiError combines several errors.
type multiError struct {
	summary string
	errs    []error
}

// JoinErrors combines errs into one error with a short message, such as "64 addresses, none answers;
// first: …" for the summary "addresses, none answers". It ignores nil errors, returns nil if
// there are no others, and returns a single error unchanged. errors.Is and errors.As find all
// causes.
func JoinErrors(summary string, errs []error) error {
	var nonNil []error
	for _, err := range errs {
		if err != nil {
			nonNil = append(nonNil, err)
		}
	}
	switch len(nonNil) {
	case 0:
		return nil
	case 1:
		return nonNil[0]
	}
	return &multiError{summary: summary, errs: nonNil}
}

func (e *multiError) Error() string {
	return text.Abbreviate(fmt.Sprintf("%d %s; first: %v", len(e.errs), e.summary, e.errs[0]), maxMultiErrorBytes)
}

// Brief returns the message without the text of the first error.
func (e *multiError) Brief() string { return fmt.Sprintf("%d %s", len(e.errs), e.summary) }

func (e *multiError) Unwrap() []error { return e.errs }

// SameFailure reports whether a and b describe the same failure, so that b need not be logged
// after a. Two errors from JoinErrors are the same if their summaries are equal, because the address
// that fails first changes with each attempt.
func SameFailure(a, b error) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	multiA, okA := a.(*multiError)
	multiB, okB := b.(*multiError)
	if okA && okB {
		return multiA.summary == multiB.summary
	}
	return sourceAddr.ReplaceAllString(a.Error(), "") == sourceAddr.ReplaceAllString(b.Error(), "")
}

// sourceAddr matches the local end of a connection in an error of package net, whose port changes
// with each attempt. A DNSError keeps it only as text.
var sourceAddr = regexp.MustCompile(`\S+:\d+->`)
