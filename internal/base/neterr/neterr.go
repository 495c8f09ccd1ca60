// Package neterr classifies network errors on every operating system.
//
// On Windows, constants such as syscall.ECONNREFUSED exist, but sockets never return them. Each
// function here therefore accepts the Windows codes as well as the POSIX error, which a simulated
// network returns on every system.
package neterr

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
)

// These are the Windows error codes, most of which package syscall does not define. Asynchronous
// socket calls can return a general system error in place of a Winsock (WSA) error.
const (
	errorNetnameDeleted     = 64
	errorSemTimeout         = 121
	errorConnectionRefused  = 1225
	errorNetworkUnreachable = 1231
	errorHostUnreachable    = 1232
	errorConnectionAborted  = 1236
	wsaEMFILE               = 10024
	wsaEADDRINUSE           = 10048
	wsaEADDRNOTAVAIL        = 10049
	wsaENETUNREACH          = 10051
	wsaECONNABORTED         = 10053
	wsaECONNRESET           = 10054
	wsaETIMEDOUT            = 10060
	wsaECONNREFUSED         = 10061
	wsaEHOSTUNREACH         = 10065
)

// Refused reports whether the other host refused a connection.
func Refused(err error) bool {
	return is(err, syscall.ECONNREFUSED) || isWindows(err, wsaECONNREFUSED, errorConnectionRefused)
}

// Reset reports whether the other end reset the connection, or had closed it before a write.
func Reset(err error) bool {
	return is(err, syscall.ECONNRESET, syscall.EPIPE) ||
		isWindows(err, wsaECONNRESET, wsaECONNABORTED, errorNetnameDeleted, errorConnectionAborted)
}

// Unreachable reports whether there is no route to the other host or its network.
func Unreachable(err error) bool {
	return is(err, syscall.EHOSTUNREACH, syscall.ENETUNREACH) ||
		isWindows(err, wsaEHOSTUNREACH, wsaENETUNREACH, errorHostUnreachable, errorNetworkUnreachable)
}

// TimedOut reports whether the kernel gave up on a connection. An expired deadline does not count.
func TimedOut(err error) bool {
	return is(err, syscall.ETIMEDOUT) || isWindows(err, wsaETIMEDOUT, errorSemTimeout)
}

// AddrInUse reports whether another socket is already bound to the address.
func AddrInUse(err error) bool {
	return is(err, syscall.EADDRINUSE) || isWindows(err, wsaEADDRINUSE)
}

// AddrNotAvailable reports whether this host does not have the address.
func AddrNotAvailable(err error) bool {
	return is(err, syscall.EADDRNOTAVAIL) || isWindows(err, wsaEADDRNOTAVAIL)
}

// TooManyFiles reports whether the process or the system cannot open any more sockets.
func TooManyFiles(err error) bool {
	return is(err, syscall.EMFILE, syscall.ENFILE) || isWindows(err, wsaEMFILE)
}

func is(err error, codes ...syscall.Errno) bool {
	return slices.ContainsFunc(codes, func(code syscall.Errno) bool { return errors.Is(err, code) })
}

func isWindows(err error, codes ...syscall.Errno) bool {
	return runtime.GOOS == "windows" && is(err, codes...)
}
