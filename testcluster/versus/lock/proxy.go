//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// proxy stands before a server: it delays, or holds all bytes back, as a cut
// cable does, without ending a stream.
//
// Goroutines: one that accepts, and up to four for each stream; close waits for all.
type proxy struct {
	addr   string
	to     string
	delay  time.Duration // of the bytes to the server
	l      net.Listener
	wg     sync.WaitGroup
	ctx    context.Context // ends with the proxy
	cancel context.CancelFunc
	cut    chan struct{} // closed by stall
	stall  func()
}

func startProxy(to string, rtt time.Duration) (*proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start proxy: %w", err)
	}
	p := &proxy{addr: l.Addr().String(), to: to, delay: rtt, l: l, cut: make(chan struct{})}
	p.stall = sync.OnceFunc(func() { close(p.cut) })
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.join(c) })
		}
	})
	return p, nil
}

func (p *proxy) close() {
	p.cancel()
	p.l.Close()
	p.wg.Wait()
}

// join carries bytes between a client and the server until one of them ends.
func (p *proxy) join(c net.Conn) {
	defer c.Close()
	s, err := net.Dial("tcp", p.to)
	if err != nil {
		return
	}
	defer s.Close()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		c.Close()
		s.Close()
	})()
	var wg sync.WaitGroup
	wg.Go(func() { defer cancel(); p.carry(ctx, c, s, p.delay) })
	wg.Go(func() { defer cancel(); p.carry(ctx, s, c, 0) })
	wg.Wait()
}

type parcel struct {
	data []byte
	due  time.Time
}

// carry copies one direction of a stream, and delivers each read after delay.
func (p *proxy) carry(ctx context.Context, from, to net.Conn, delay time.Duration) {
	if delay == 0 {
		readAll(from, func(data []byte) bool { return p.deliver(ctx, to, data) })
		return
	}
	clock, err := newAlarm()
	if err != nil {
		say("proxy: %v", err)
		return
	}
	defer clock.file.Close()
	parcels := make(chan parcel, 256)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(parcels)
		readAll(from, func(data []byte) bool {
			select {
			case parcels <- parcel{bytes.Clone(data), time.Now().Add(delay)}:
				return true
			case <-ctx.Done():
				return false
			}
		})
	})
	defer wg.Wait()
	defer from.Close()
	for b := range parcels {
		clock.sleepUntil(b.due)
		if !p.deliver(ctx, to, b.data) {
			return
		}
	}
}

// readAll passes on each read, until one fails or next returns false.
func readAll(from net.Conn, next func([]byte) bool) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil || !next(buffer[:n]) {
			return
		}
	}
}

// deliver writes data, and reports whether the stream continues.
func (p *proxy) deliver(ctx context.Context, to net.Conn, data []byte) bool {
	select {
	case <-p.cut:
		<-ctx.Done()
		return false
	default:
	}
	_, err := to.Write(data)
	return err == nil
}

// An alarm is a timer of the kernel. Go's own timers fire up to a millisecond late in an idle process.
type alarm struct {
	fd   int
	file *os.File
}

func newAlarm() (alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return alarm{}, fmt.Errorf("create a timer: %w", err)
	}
	return alarm{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

func (a alarm) sleepUntil(t time.Time) {
	left := time.Until(t)
	if left <= 0 {
		return
	}
	// Neither call can fail while the file is open.
	_ = unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil)
	var expirations [8]byte
	_, _ = a.file.Read(expirations[:])
}
