package crontab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// testHost has the user root, and knows only the flag --attempts.
func testHost(t testing.TB) Host {
	zone, err := schedule.LoadZone("")
	if err != nil {
		t.Fatal(err)
	}
	return Host{
		Zone: zone,
		CheckFlags: func(j Job) error {
			if j.Flags[0] != "--attempts" {
				return errors.New("unknown flag")
			}
			return nil
		},
		IsUserColumn: func(word string, _ Job) bool { return word == "root" },
	}
}

func onlyJob(t *testing.T, text string) Job {
	t.Helper()
	f := Parse(text, testHost(t))
	if len(f.Jobs) != 1 || len(f.Mistakes) != 0 {
		t.Fatalf("%q has %d jobs and the mistakes %v, want one job", text, len(f.Jobs), f.Mistakes)
	}
	return f.Jobs[0]
}

func TestPercentAndBackslashAreReadAsByDebiansCron(t *testing.T) {
	for _, c := range []struct{ text, command, input string }{
		{`date +\%F # no comment`, `date +%F # no comment`, ""},
		{`echo a\b a\\b c\\\%d`, `echo a\b a\b c\%d`, ""},
		{`cat%one%two`, "cat", "one\ntwo\n"},
		{`cat%one%`, "cat", "one\n"},
		{`cat%`, "cat", ""},
		{`cat \\%a\%b%c\\d\\%e`, `cat \`, "a%b\n" + `c\\d\%e` + "\n"},
		{"A=1 printenv\tA  ", "A=1 printenv\tA  ", ""},
		{"echo caf\xe9", "echo caf\xe9", ""},
	} {
		if job := onlyJob(t, "# peer: a\n \t0  3\t* * *  "+c.text); job.Command != c.command || job.Input != c.input {
			t.Errorf("%s: command = %q and input = %q, want %q and %q", c.text, job.Command, job.Input, c.command, c.input)
		}
	}
}

func TestOnlyAFinalAmpersandIsDropped(t *testing.T) {
	for text, want := range map[string]string{
		`nohup work >log 2>&1 &`: `nohup work >log 2>&1 `,
		"work&\t":                `work`,
		`a & b &`:                `a & b `,
		`work "#" & # it's slow`: `work "#" `,
		`cat &%input &`:          `cat `,
		`(work &)`:               `(work &)`,
		`up || setsid app &`:     `up || setsid app &`,
		`/bin/setsid app &`:      `/bin/setsid app &`,
		`log "setsid app" &`:     `log "setsid app" `,
		`echo \&`:                `echo \&`,
		`echo 'a & # b'`:         `echo 'a & # b'`,
		`work # later: &`:        `work # later: &`,
		`a &&`:                   `a &&`,
	} {
		if got := onlyJob(t, "# peer: a\n@daily "+text).Command; got != want {
			t.Errorf("%s: command = %q, want %q", text, got, want)
		}
	}
}

func TestVariablesAreReadAsByDebiansCron(t *testing.T) {
	for line, want := range map[string]environ.List{
		`A=two words  `:   {"A=two words"},
		` A = "  left  "`: {"A=  left"},
		`A="'x'"`:         {"A=x"},
		`A=a"b"c # d`:     {`A=a"b"c # d`},
		`A=$HOME/100%=1`:  {"A=$HOME/100%=1"},
		`'A B'=""`:        {"A B="},
		`A=`:              {"A="},
		`export=1`:        {"export=1"},
		`LOGNAME=other`:   nil,
	} {
		if got := onlyJob(t, line+"\n# peer: a\n@daily true\nLATER=1").Vars; !slices.Equal(got, want) {
			t.Errorf("%s: variables = %q, want %q", line, got, want)
		}
	}
}

func TestJobGetsTheCallersEnvironmentAndThenTheFiles(t *testing.T) {
	for _, c := range []struct{ caller, file, want string }{
		{"A=1 B=1", "B=2 B=3", "A=1 B=3 SHELL=/bin/sh"},
		{"SHELL=/bin/zsh", "", "SHELL=/bin/zsh"},
		{"SHELL=/bin/zsh", "SHELL=/bin/bash", "SHELL=/bin/bash"},
	} {
		if got := strings.Join(Job{Vars: strings.Fields(c.file)}.Environ(strings.Fields(c.caller)), " "); got != c.want {
			t.Errorf("caller %q and file %q: environment = %q, want %q", c.caller, c.file, got, c.want)
		}
	}
}

const sample = `SHELL=/bin/bash
PATH=/usr/bin:/bin
# peer: first --attempts 2
# Another comment may stand here.

0 3 * * mon-fri one
CRON_TZ=UTC
MAILTO=""
#PEER : second
@daily two
CRON_TZ=
MAILTO=ops
# peer: third
0 0 31 2 * three
`

func describeJobs(f File) (lines []string) {
	for _, j := range f.Jobs {
		lines = append(lines, fmt.Sprintf("%d %s %v %s: %s, %v", j.Line, j.Name, j.Flags, j.Schedule.Cron(), j.Command, j.DiscardsOutput()))
	}
	return lines
}

func TestSettingsApplyToTheLinesBelowThemInEveryEncoding(t *testing.T) {
	want := []string{"6 first [--attempts 2] 0 3 * * mon-fri: one, false", "10 second [] CRON_TZ=UTC @daily: two, true", "14 third [] 0 0 31 2 *: three, false"}
	windows := "\ufeff" + strings.ReplaceAll(strings.TrimSpace(sample), "\n", "\r\n")
	var powerShell []byte
	for _, unit := range utf16.Encode([]rune(windows)) {
		powerShell = append(powerShell, byte(unit), byte(unit>>8))
	}
	for name, text := range map[string]string{"Unix": sample, "Notepad": windows, "PowerShell": string(powerShell)} {
		path := filepath.Join(t.TempDir(), "jobs.cron")
		writeAt(t, path, text, time.Now().Add(-time.Hour))
		if f := Read(path, testHost(t)); !slices.Equal(describeJobs(f), want) || len(f.Mistakes) > 0 {
			t.Errorf("%s: jobs = %q and mistakes = %v, want %q", name, describeJobs(f), f.Mistakes, want)
		}
	}
}

// Each text stands between two healthy jobs, so its first line is line 3.
var mistakeCases = []struct{ text, want string }{
	{"* * * * * true", "f:3: the job has no name; put a line"},
	{"# peer: before\n* * * * * true", "f:3: the name before is already used in line 1"},
	{"# peer: a\n#* * * * * true", "f:3: no job line follows the marker of a"},
	{"# peer:\n* * * * * true", "f:3: the marker does not begin with a name"},
	{"# peer: --attempts 2 a\n* * * * * true", "f:3: the marker does not begin with a name"},
	{"# peer: 'a'\n* * * * * true", `f:3: "'a'" cannot be a job's name`},
	{"# peer: a --wait 1s\n* * * * * true", "f:3: in the marker of a: unknown flag"},
	{"# peer: a\n@reboot true", "f:4: @reboot has no time that the hosts share; keep this line in each host's own crontab"},
	{"# peer: a\n@every 1h true", `f:4: "@every" is none of @hourly`},
	{"# peer: a\n61 * * * * true", `f:4: "61" is no valid minute (0 to 59)`},
	{"# peer: a\n5/10 * * * * true", `f:4: "5/10" is no valid minute`},
	{"# peer: a\n0 22-2 * * * true", `f:4: "22-2" selects no hour`},
	{"# peer: a\n0 3 * * true x", `f:4: "true" is no valid day of the week`},
	{"# peer: a\n0 3 *", "f:4: the schedule does not have five fields"},
	{"# peer: a\n0 3 * * * * true", "f:4: the schedule has more than five fields"},
	{"# peer: a\n0 3 * * *", "f:4: the line has no command"},
	{"# peer: a\n0 3 * * * root true", "f:4: root is a user and not a command"},
	{"# peer: a\n0 3 * * * /usr/bin/peer job a -- true", "f:4: the line runs `peer job`"},
	{"# peer: a\n0 3 * * * a\x00b", "f:4: the line contains a NUL byte"},
	{"# peer: a\n0 3 * * * " + strings.Repeat("x", MaxLine), "f:4: the line is longer than 64 KiB"},
	{"# Jobs\r# peer: a\r0 3 * * * true", "f:3: the line contains a carriage return"},
	{"A=1\r# peer: a\r0 3 * * * true\nA=1", "f:3: the line contains a carriage return"},
	{"export A=1\nA=1", "f:3: a crontab has no `export`; write A=VALUE"},
	{`A="x" # why` + "\nA=x", "f:3: the value of A does not end with its closing quote"},
	{"DB=shop\nDB='scratch\nB=1\n# peer: a\n@daily psql\nDB=x", "f:4: the value of DB|f:7: the job does not run, because it may need DB; correct line 4"},
	{"export A=1\nB=\r2\nA=1\n# peer: a\n@daily true\nB=2", "f:3: a crontab has no|f:4: the line contains a carriage|f:7: the job does not run, because it may need B"},
	{"CRON_TZ=Mars/Base\n# peer: a\n@daily true\nCRON_TZ=UTC", `f:3: the time zone "Mars/Base" is unknown|f:5: the job does not run, because it may need CRON_TZ`},
	{"# peer: a\n@daily find /backup -delete \\\n  -mtime +30", `f:4: the line ends in a backslash|f:5: "-mtime" is no valid`},
	{"# peer: a\n@daily clean \\ \nKEEP=30 now\n# peer: b\n@daily true\nKEEP=1", "f:4: the line ends in a backslash|f:5: KEEP may be|f:7: the job does not run"},
	{"# peer: a\n@daily clean\n--keep 30", "f:4: the job does not run, because the next line may be a part of it|f:5: "},
	{"# peer: a\n@daily clean\n2>/dev/null 1>&2", "f:4: the job does not run|f:5: "},
	{"# peer: a\n@daily curl -d\n@body.json host", "f:4: the job does not run|f:5: "},
	{"@dialy true", `f:3: "@dialy" is none of`},
	{"61 */2 * * * true", `f:3: "61" is no valid minute`},
	{"\nstray words", `f:4: "stray" is no valid minute`},
}

func wantRemarks(t *testing.T, text string, got []Mistake, want string) {
	t.Helper()
	prefixes := strings.FieldsFunc(want, func(r rune) bool { return r == '|' })
	if !slices.EqualFunc(got, prefixes, func(m Mistake, prefix string) bool { return strings.HasPrefix(m.In("f"), prefix) }) {
		t.Errorf("%.80q: got %v, want %q", text, got, prefixes)
	}
}

func TestMistakeIsNamedAndLeavesTheOtherJobsAlone(t *testing.T) {
	for _, c := range mistakeCases {
		f := Parse("# peer: before\n@daily true\n"+c.text+"\n# peer: after\n@daily true\n", testHost(t))
		wantRemarks(t, c.text, f.Mistakes, c.want)
		if len(f.Jobs) != 2 || f.Jobs[0].Line != 2 || f.Jobs[1].Name != "after" {
			t.Errorf("%.80q: jobs = %q, want only before and after", c.text, describeJobs(f))
		}
	}
	wantRemarks(t, "a marker at the end", Parse("# peer: a", testHost(t)).Mistakes, "f:1: no job line follows")
}

func TestAdvice(t *testing.T) {
	const head = "SHELL=/bin/bash\nPATH=/bin\n# peer: a\n"
	for text, want := range map[string]string{
		head + "@daily a | b":                           "f:4: a counts as a success even if",
		head + "@daily set -o pipefail; a | b":          "",
		head + `@daily a || grep 'x|y' "\"|" \| z`:      "",
		head + "SHELLOPTS=pipefail\n@daily a | b":       "",
		head + "MAILTO=ops\nMAILTO=''\n@daily a":        "",
		head + "@daily a &>>log":                        "",
		head + "SHELL=/bin/sh\n@daily a &>>log; b":      "f:5: a uses &>",
		head + "SHELL=/bin/sh\n@daily a '&>' >log 2>&1": "",
		head + "@daily a # b | c":                       "",
		head + "@daily flock -w 5 /run/l a\n# peer: b\nL=/run/l\n@daily cd /&&/bin/flock -xn \"$L\" b": "f:7: a and b use one flock file",
		head + "@daily flock -w 0.5 /run/a a; flock /run/a b\n# peer: b\n@daily flock -w 0.5 /run/b b": "",
		head + "@daily (flock 9; a) 9>/run/a\n# peer: b\n@daily (flock 9; a) 9>/run/b":                 "",
		head + "PEER_CONFIG=/etc/other.yaml\n@daily a":                                                 "f:4: PEER_CONFIG applies to the commands below it",
		"# peer: a\n@daily a\nSHELL=/bin/sh\nPATH=/bin:":                                               "f:2: the file sets no SHELL for a|f:2: the file sets no PATH for a",
	} {
		f := Parse(text, testHost(t))
		wantRemarks(t, text, f.Advice, want)
		wantRemarks(t, text, f.Mistakes, "")
	}
}

func numberedJobs(count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "# peer: job-%d\n%d %d * * * true\n", i, i%60, i%24)
	}
	return text.String()
}

func TestFileBeyondALimitIsRefused(t *testing.T) {
	if f := Parse(numberedJobs(MaxJobs), testHost(t)); len(f.Jobs) != MaxJobs {
		t.Errorf("a file at the limit has %d jobs, want %d", len(f.Jobs), MaxJobs)
	}
	dir := t.TempDir()
	for name, c := range map[string]struct{ text, want string }{
		"many":    {numberedJobs(MaxJobs + 1), "f: the file has more than 1000 jobs"},
		"large":   {numberedJobs(1) + strings.Repeat("\n", MaxSize), "f: the file is larger than 1 MiB"},
		"missing": {"", "f: the file cannot be read"},
	} {
		path := filepath.Join(dir, name)
		if c.text != "" {
			if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		f := Read(path, testHost(t))
		wantRemarks(t, name, f.Mistakes, c.want)
		if len(f.Jobs) > 0 {
			t.Errorf("%s: the file has %d jobs, want none", name, len(f.Jobs))
		}
	}
}

// No line is lost in silence, each job can be handed to `peer job`, and Windows line endings change nothing.
func FuzzCrontab(f *testing.F) {
	seeds.Add(f)
	f.Add(sample)
	for _, c := range mistakeCases {
		f.Add(c.text[:min(len(c.text), 200)])
	}
	host := testHost(f)
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		file := Parse(text, host)
		names := map[string]bool{}
		for _, job := range file.Jobs {
			again, err := schedule.Parse(job.Schedule.Cron())
			if err != nil || !again.NextStart(now).Equal(job.Schedule.NextStart(now)) {
				t.Errorf("--expect %q means something else than its line: %v", job.Schedule.Cron(), err)
			}
			if job.Name == "" || names[job.Name] || job.Command == "" || strings.Contains(job.Command+strings.Join(job.Vars, ""), "\x00") {
				t.Errorf("the job %+v cannot run", job)
			}
			names[job.Name] = true
		}
		active := 0
		for line := range strings.Lines(text) {
			if line = strings.TrimLeft(line, blanks); strings.TrimSpace(line) != "" && line[0] != '#' && !isAssignment(line) {
				active++
			}
		}
		if len(file.Mistakes) == 0 && len(file.Jobs) != active {
			t.Errorf("%d job lines gave %d jobs, and no mistake", active, len(file.Jobs))
		}
		windows := Parse(strings.ReplaceAll(text, "\n", "\r\n"), host)
		if !slices.Equal(describeJobs(windows), describeJobs(file)) || !reflect.DeepEqual(windows.Mistakes, file.Mistakes) {
			t.Errorf("with CRLF, the file is %+v, want %+v", windows, file)
		}
	})
}

// writeAt writes a file that was last changed at this time.
func writeAt(t *testing.T, path, text string, changed time.Time) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, changed, changed)); err != nil {
		t.Error(err)
	}
}
