package cron

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"mime"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// sendmailTimeout is ample for a sendmail that delivers at once, as msmtp does.
const sendmailTimeout = time.Minute

// A mail collects the output of one run for the file's MAILTO. It is kept in a file without a name, because it may be large.
type mail struct {
	order Order
	file  *os.File // nil until the first line

	headerSize, bodySize int64
}

func (m *mail) add(line []byte) error {
	if m.file == nil {
		if err := m.create(); err != nil {
			return err
		}
	}
	if _, err := m.file.Write(line); err != nil {
		return err
	}
	m.bodySize += int64(len(line))
	return nil
}

func (m *mail) create() (err error) {
	if m.file, err = createNameless(); err != nil {
		return err
	}
	n, err := m.file.WriteString(m.header())
	m.headerSize = int64(n)
	return err
}

// header follows that of Debian's cron, but has the job's name instead of its command, which may hold a password.
func (m *mail) header() string {
	var b strings.Builder
	add := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s: %s\n", name, output.Cell(value))
		}
	}
	host, _ := os.Hostname()
	env := m.order.Environ
	add("From", env.Get("MAILFROM"))
	add("To", m.order.MailTo)
	add("Subject", fmt.Sprintf("Cron <%s@%s> %s", currentUser(), host, mime.QEncoding.Encode("utf-8", m.order.Name)))
	add("MIME-Version", "1.0")
	add("Content-Type", cmp.Or(env.Get("CONTENT_TYPE"), "text/plain; charset=UTF-8"))
	add("Content-Transfer-Encoding", cmp.Or(env.Get("CONTENT_TRANSFER_ENCODING"), "8bit"))
	add("Auto-Submitted", "auto-generated")
	return b.String() + "\n"
}

// send does nothing if the run has printed nothing.
func (m *mail) send() error {
	if m.file == nil {
		return nil
	}
	if _, err := m.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	path, err := exec.LookPath("sendmail")
	if err != nil {
		path = "/usr/sbin/sendmail" // cron's PATH lacks that directory
	}
	ctx, cancel := context.WithTimeout(context.Background(), sendmailTimeout)
	defer cancel()
	stderr, err := createNameless() // a pipe would stay open while a child of sendmail delivers
	if err != nil {
		return err
	}
	defer stderr.Close()
	cmd := exec.CommandContext(ctx, path, "-i", "-t")
	if sender := m.order.Environ.Get("MAILFROM"); plainAddress.MatchString(sender) {
		cmd.Args = append(cmd.Args, "-f", sender)
	}
	cmd.Stdin = m.file
	cmd.Stderr = stderr
	cmd.Env = m.order.Environ.ForChild()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("sendmail: %w%s", cmp.Or(ctx.Err(), err), quoteFirstLine(stderr))
	}
	return nil
}

// plainAddress matches an address or a user's name that sendmail cannot take for anything else.
var plainAddress = regexp.MustCompile(`^\w[\w.+=-]*(@[\w.-]+)?$`)

// quoteFirstLine returns the first line of f as the end of an error's text, or "" if f has none.
func quoteFirstLine(f *os.File) string {
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, maxLogged))
	line, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	if line == "" {
		return ""
	}
	return fmt.Sprintf(": %q", strings.TrimSpace(line))
}

// createNameless returns a temporary file that is gone once it is closed.
func createNameless() (*os.File, error) {
	f, err := os.CreateTemp("", "peer-mail-")
	if err == nil {
		_ = os.Remove(f.Name())
	}
	return f, err
}

// replay calls each for the lines that add has accepted.
func (m *mail) replay(each func(line []byte)) {
	lines := bufio.NewReader(io.NewSectionReader(m.file, m.headerSize, m.bodySize))
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		each(line)
	}
}

func (m *mail) close() { _ = m.file.Close() } // the file may be nil
