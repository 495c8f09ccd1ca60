//go:build unix

package cron

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// An outputSite has a syslog and a sendmail of its own.
type outputSite struct {
	t      *testing.T
	dir    string
	syslog net.PacketConn
}

func newOutputSite(t *testing.T, sendmailStatus int) outputSite {
	dir := testenv.ShortDir(t)
	syslog, err := net.ListenPacket("unixgram", dir+"/log")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syslog.Close() })
	t.Setenv("PEER_TEST_SYSLOG", dir+"/log")
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	script := fmt.Sprintf("#!/bin/sh\n{ echo \"$*\"; /bin/cat; } >>%s/mail; printf 'no account\\nsee the log\\n' >&2; exit %d\n", dir, sendmailStatus)
	if err := os.WriteFile(dir+"/sendmail", []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return outputSite{t, dir, syslog}
}

// run passes text through an Output, as the only run of order.
func (s outputSite) run(order Order, text, failure string) {
	printed, err := os.Create(s.dir + "/printed")
	if err != nil {
		s.t.Fatal(err)
	}
	defer printed.Close()
	out := &Output{order: order, stdout: printed, stderr: printed}
	stdout, _, err := out.Open()
	if err != nil {
		s.t.Fatal(err)
	}
	fmt.Fprint(stdout, text)
	out.EndRun(failure)
}

func (s outputSite) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, name))
	return string(text)
}

var syslogHeader = regexp.MustCompile(`^<76>.* peer-cron\[\d+\]: `)

// logged returns the messages that arrive in syslog while f runs.
func (s outputSite) logged(f func()) string {
	result := make(chan string)
	go func() {
		var log strings.Builder
		for message := make([]byte, 2048); ; {
			n, _, err := s.syslog.ReadFrom(message)
			if err != nil || string(message[:n]) == "end" {
				result <- log.String()
				return
			}
			log.Write(syslogHeader.ReplaceAll(message[:n], nil))
		}
	}()
	f()
	conn, err := net.Dial("unixgram", s.dir+"/log")
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "end")
	return <-result
}

func TestOutputGoesToOnePlaceAndAFailureToSyslog(t *testing.T) {
	const failure, status = "ended with status 3", "dump: the run ended with status 3; "
	const unsent = "peer: cron: dump: failed to mail the output to MAILTO, so it follows here: sendmail: exit status 75: \"no account\"\n"
	for name, c := range map[string]struct {
		order                   Order
		sendmailStatus          int
		text, failure           string
		printed, mailed, logged string
	}{
		"success":      {Order{}, 0, "a\n", "", "dump: a\n", "", ""},
		"failure":      {Order{}, 0, "a\n\x1bb", failure, "dump: a\ndump: \x1bb\n", "", status + "its last lines follow\ndump: a\ndump: b\n"},
		"empty MAILTO": {Order{DiscardsOutput: true}, 0, "a\n", failure, "", "", status + "MAILTO is empty, so its output was discarded\n"},
		"mail":         {Order{MailTo: "ops"}, 0, "a\n.\nb\n", failure, "", "a\n.\nb\n", status + "its output was mailed to the file's MAILTO\n"},
		"no output":    {Order{MailTo: "ops"}, 0, "", failure, "", "", status + "it printed nothing\n"},
		"failed mail":  {Order{MailTo: "ops"}, 75, "a\n", failure, unsent + "dump: a\n", "a\n", status + "its last lines follow\ndump: a\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newOutputSite(t, c.sendmailStatus)
			c.order.Name = "dump"
			logged := s.logged(func() { s.run(c.order, c.text, c.failure) })
			_, mailed, _ := strings.Cut(s.read("mail"), "\n\n")
			if got := s.read("printed"); got != c.printed || mailed != c.mailed || logged != c.logged || (mailed == "") != (s.read("mail") == "") {
				t.Errorf("printed %q, mailed %q and logged %q; want %q, %q and %q", got, s.read("mail"), logged, c.printed, c.mailed, c.logged)
			}
		})
	}
}

func TestAddressAndNameAppearOnlyInHeaders(t *testing.T) {
	s := newOutputSite(t, 0)
	s.run(Order{Name: "büro", MailTo: "-oQ/tmp,$(id)", Environ: []string{"MAILFROM=a\nBcc: b"}}, "To: body\n", "")
	want := regexp.MustCompile(`^-i -t\nFrom: a Bcc: b\nTo: -oQ/tmp,\$\(id\)\nSubject: Cron <.+@.+> =\?utf-8\?q\?b=C3=BCro\?=\n(.+\n)+\nTo: body\n$`)
	if got := s.read("mail"); !want.MatchString(got) {
		t.Errorf("sendmail got %q, want %s", got, want)
	}
}

func TestOnlyAPlainMailFromIsTheEnvelopeSender(t *testing.T) {
	for from, want := range map[string]string{
		"cron+db@example.com": "-i -t -f cron+db@example.com", "shop": "-i -t -f shop",
		"": "-i -t", "Cron <cron@example.com>": "-i -t", "-oQ/tmp": "-i -t",
	} {
		s := newOutputSite(t, 0)
		s.run(Order{Name: "dump", MailTo: "ops", Environ: []string{"MAILFROM=" + from}}, "a\n", "")
		if got, _, _ := strings.Cut(s.read("mail"), "\n"); got != want {
			t.Errorf("with MAILFROM=%s, sendmail's arguments = %q, want %q", from, got, want)
		}
	}
}

func TestOutputIsPrintedIfTheMailCannotBeStored(t *testing.T) {
	s := newOutputSite(t, 0)
	t.Setenv("TMPDIR", s.dir+"/missing")
	s.run(Order{Name: "dump", MailTo: "ops"}, "a\nb\n", "")
	if got := s.read("printed"); !strings.HasSuffix(got, "\ndump: a\ndump: b\n") || strings.Count(got, "failed to mail") != 1 {
		t.Errorf("printed %q, want one note and both lines", got)
	}
}

// Nobody reads the syslog, and its queue is full.
func TestStalledSyslogDoesNotBlockTheJob(t *testing.T) {
	s := newOutputSite(t, 0)
	conn, err := net.Dial("unixgram", s.dir+"/log")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(100 * time.Millisecond))
	for err == nil {
		_, err = fmt.Fprint(conn, "x")
	}
	s.run(Order{Name: "dump"}, strings.Repeat("x\n", 50), "ended with status 1")
	if got := strings.Count(s.read("printed"), "\n"); got != 50 {
		t.Errorf("printed %d lines, want 50", got)
	}
}

func TestTailHasBothEndsOfTheLast50Lines(t *testing.T) {
	var got tail
	for i := range 80 {
		got.add(fmt.Appendf(nil, "%-2000ddenied\n", i))
	}
	want := func(i int) string { return fmt.Sprintf("%-446d [...] %446s", i, "denied") }
	if len(got) != 50 || got[0] != want(30) || got[49] != want(79) {
		t.Errorf("the tail is %.5q and ends with %q, want both ends of each line from 30 to 79", got, got[len(got)-1])
	}
}

func TestTailKeepsWhatAProgressMeterDrewLast(t *testing.T) {
	for line, want := range map[string]string{"10%\r20%\rdenied\n": "denied", "10%\r20%\r\r\n": "20%", "denied\r\n": "denied", "denied\r  \r\n": "denied", "\r\n": ""} {
		var got tail
		got.add([]byte(line))
		if got[0] != want {
			t.Errorf("of %q, the tail keeps %q, want %q", line, got[0], want)
		}
	}
}
