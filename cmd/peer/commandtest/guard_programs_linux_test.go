package commandtest

import (
	"os"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// guardPrograms are the scripts that the rows run. A script adds a line to the file "ready" once the
// event may happen, reports what it has done in "log", and idles by reading the empty FIFO "never".
var guardPrograms = map[string]string{
	"job":       `echo >>ready; read _ <>never`,
	"handler":   `trap 'echo handled >>log; exit 3' INT; echo >>ready; read _ <>never`,
	"stubborn":  `trap '' TERM; echo >>ready; read _ <>never`,
	"suspended": `echo >>ready; kill -STOP $$`,

	// After SIGTERM, cleaner runs its arguments and exits with 0.
	"cleaner": `trap 'trap "" TERM; "$@" && echo cleaned up >>log; exit 0' TERM; echo >>ready; read _ <>never`,

	"daemon":       `: >daemon.up; read _ <>never`,
	"await-daemon": `until [ -e daemon.up ]; do sleep 0.01; done`,

	"start-server": `redis-server --daemonize yes --port 0 --unixsocket socket --pidfile server.pid --save '' >/dev/null
		until redis-cli -s socket ping >/dev/null 2>&1; do sleep 0.01; done`,
	"stop-server": `redis-cli -s socket shutdown; while [ -e socket ]; do sleep 0.01; done`,
	"backup":      `./start-server; ./stop-server; exec ./cleaner ./start-server`,

	"query": `exec psql -Xc "COPY (SELECT 1) TO '$PWD/ready'; SELECT pg_sleep(600)"`,

	// queue keeps starting tasks, each in its own session, and has no cleanup.
	"task": `read _ <>never`,
	"queue": `#!/usr/bin/python3
import itertools, subprocess, time
tasks = []
for n in itertools.count():
    tasks.append(subprocess.Popen("./task", start_new_session=True))
    if n == 50:
        print(file=open("ready", "a"), flush=True)
    if n >= 50:
        tasks.pop(0).kill()
    time.sleep(0.001)`,
}

// The reasons that several rows share.
const (
	stopsLeftovers    = "nothing but a daemon may run after the lock is released"
	stopsDaemons      = "a planned stop ends every session that began before its SIGTERM"
	timeoutForeground = "timeout leaves a script's process group and never gets ^C, but under peer it leads the foreground group"
)

// Each row runs twice, without peer and with it. The two runs must have the same result, unless the
// row explains the difference. A bystander that the caller has started must survive both.
func TestProgramsBehaveTheSameWithAndWithoutPeer(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "only root can switch users")
	}
	for _, tool := range []string{"dash", "make", "timeout", "su", "sudo", "setsid", "psql", "redis-server", "redis-cli", "/usr/bin/python3"} {
		requireTool(t, tool)
	}
	db := newDatabaseDir(t)
	db.startPostgreSQL()

	const (
		dash = "dash script"
		bash = "bash script"
		make = "make"
		su   = "su -s /bin/sh nobody -c "
		sudo = "sudo -u nobody "
	)
	for _, row := range []guardRow{
		// The command ends by itself.
		{caller: make, command: "true", event: normalExit, want: "exit 0, next step ran, target kept"},
		{caller: make, command: "false", event: normalExit, want: "make failed, target kept"},
		{caller: dash, command: su + "'exit 3'", event: normalExit, want: "exit 3, next step ran"},
		{caller: dash, command: sudo + "sh -c 'exit 3'", event: normalExit, want: "exit 3, next step ran"},
		{caller: dash, command: "setsid --wait sh -c 'exit 3'", event: normalExit, want: "exit 3, next step ran"},
		{caller: dash, command: "psql -Xc 'SELECT 1/0'", event: normalExit, want: "exit 1, next step ran"},
		{caller: "bash -o pipefail script", command: "yes | head -n 1", event: normalExit, want: "exit 141, next step ran"},
		{caller: dash, command: "sh -c './start-server; ./stop-server; ./start-server'", event: normalExit, want: "exit 0, next step ran, redis-server survives"},
		{caller: dash, command: sudo + "./start-server", event: normalExit, want: "exit 0, next step ran, redis-server survives"},
		{caller: dash, command: "sh -c 'setsid ./daemon & ./await-daemon'", event: normalExit, want: "exit 0, next step ran, daemon survives"},
		{
			caller: dash, command: "sh -c './daemon & ./await-daemon'", event: normalExit, want: "exit 0, next step ran, daemon survives",
			withPeer: "exit 124, next step ran", because: "a process in the command's session has not detached", message: `were stopped: "daemon" (pid`,
		},

		// timeout signals its whole process group, and nobody presses a key.
		{caller: dash, command: "timeout 1h ./job", event: timeoutExpires, want: "exit 124, next step ran"},
		{caller: dash, command: "timeout -s INT 1h ./job", event: timeoutExpires, want: "exit 124, next step ran"},
		{caller: dash, command: "timeout -s INT 1h ./handler", event: timeoutExpires, want: "exit 124, next step ran, handled"},
		{caller: dash, command: "sh -c 'timeout -s INT 1h ./job; exit $?'", event: timeoutExpires, want: "exit 124, next step ran"},
		{caller: bash, command: "timeout -s INT 1h ./job", event: timeoutExpires, want: "exit 124, next step ran"},
		{caller: make, command: "timeout -s INT 1h ./job", event: timeoutExpires, want: "make failed, target kept"},
		{
			caller: dash, command: "timeout -s INT 1h ./job", event: restartThenCtrlC, want: "caller waits, started 2 times, job survives",
			withPeer: "exit 130, started 2 times", because: timeoutForeground,
		},
		{
			caller: dash, command: "timeout 1h " + su + "'./job; true'", event: timeoutExpires, want: "exit 124, next step ran, job survives",
			withPeer: "exit 124, next step ran", because: stopsLeftovers,
		},

		// Somebody presses ^C. After a command has handled it, bash continues, but dash and make do not.
		{caller: dash, command: "./job", event: ctrlC, want: "exit 130"},
		{caller: bash, command: "./job", event: ctrlC, want: "exit 130"},
		{caller: make, command: "./job", event: ctrlC, want: "make failed, target deleted"},
		{caller: dash, command: "./handler", event: ctrlC, want: "exit 130, handled"},
		{caller: bash, command: "./handler", event: ctrlC, want: "exit 3, next step ran, handled"},
		{caller: make, command: "./handler", event: ctrlC, want: "make failed, target deleted, handled"},
		{caller: dash, command: "./query", event: ctrlC, want: "exit 130"},
		{caller: bash, command: "./query", event: ctrlC, want: "exit 1, next step ran"},
		{caller: dash, command: "./handler | cat", event: ctrlC, want: "exit 130, handled"},
		{caller: bash, command: "./job | cat", event: ctrlC, want: "exit 130"},
		{caller: bash, command: "./handler </dev/null", event: ctrlC, want: "exit 3, next step ran, handled"},
		{caller: dash, command: sudo + "./handler", event: ctrlC, want: "exit 3, next step ran, handled"},
		{caller: bash, command: `sh -c 'setsid --wait sh -c "./daemon &"; ./await-daemon; ./job'`, event: ctrlC, want: "exit 130, daemon survives"},
		{
			caller: dash, command: sudo + "./job", event: ctrlC, want: "exit 130, next step ran",
			withPeer: "exit 130", because: "sudo's own terminal (use_pty) hides ^C from the script, but peer passes on the SIGINT that ends sudo",
		},
		{
			caller: bash, command: su + "'./job; true'", event: ctrlC, want: "exit 130, job survives",
			withPeer: "exit 130", because: stopsLeftovers,
		},
		{
			caller: bash, command: "setsid --wait ./job", event: ctrlC, want: "caller waits, job survives",
			withPeer: "exit 130", because: "under peer setsid leads the foreground group, so it forks, and stays behind to get the ^C",
		},
		{
			caller: dash, command: "timeout 1h ./job", event: ctrlC, want: "caller waits, job survives",
			withPeer: "exit 130", because: timeoutForeground,
		},
		{
			caller: dash, command: "timeout 1h ./handler", event: ctrlC, want: "caller waits, handler survives",
			withPeer: "exit 3, next step ran, handled", because: timeoutForeground + ", where peer cannot tell a handled ^C from timeout's own SIGINT",
		},

		// A planned stop by SIGTERM.
		{caller: bash, command: "./job", event: sigterm, want: "exit 143, next step ran"},
		{caller: make, command: "./job", event: sigterm, want: "make failed, target deleted"},
		{caller: make, command: "./cleaner true", event: sigterm, want: "exit 0, next step ran, target kept, cleaned up"},
		{caller: dash, command: "sh -c './cleaner sleep 1 | cat'", event: sigterm, want: "exit 143, next step ran, cleaned up"},
		{caller: dash, command: "timeout 1h ./cleaner sleep 1", event: sigterm, want: "exit 0, next step ran, cleaned up"},
		{caller: dash, command: "./cleaner setsid --wait sleep 1", event: sigterm, want: "exit 0, next step ran, cleaned up"},
		{caller: dash, command: sudo + "./cleaner sleep 1", event: sigterm, want: "exit 0, next step ran, cleaned up"},
		{caller: dash, command: su + "'exec ./cleaner true'", event: sigterm, want: "exit 143, next step ran, cleaned up"},
		{caller: dash, command: su + "'exec ./stubborn'", event: sigterm, want: "exit 143, next step ran"},
		{caller: dash, command: "./query", event: sigterm, want: "exit 143, next step ran"},
		{caller: dash, command: "./backup", event: sigterm, want: "exit 0, next step ran, cleaned up, redis-server survives"},
		{caller: dash, command: "./backup", event: sigtermInUnit, want: "exit 0, next step ran, cleaned up, redis-server survives"},
		{
			caller: dash, command: "sh -c './start-server; ./job'", event: sigterm, want: "exit 143, next step ran, redis-server survives",
			withPeer: "exit 143, next step ran", because: stopsDaemons,
		},
		{
			caller: dash, command: "./queue", event: sigterm, want: "exit 143, next step ran, task survives",
			withPeer: "exit 143, next step ran", because: stopsDaemons,
		},
		{
			caller: dash, command: "./queue", event: sigtermInUnit, want: "exit 143, next step ran, task survives",
			withPeer: "exit 143, next step ran", because: stopsDaemons,
		},

		// A planned stop by --at-most.
		{caller: make, command: "./cleaner true", event: timeLimit, want: "make failed, target kept, cleaned up"},
		{caller: dash, command: "./suspended", event: timeLimit, want: "exit 124, next step ran"},
		{caller: dash, command: "./backup", event: timeLimit, want: "exit 124, next step ran, cleaned up, redis-server survives"},
		{ // The cleanup outlasts --grace and --ttl.
			caller: dash, flags: "--ttl 10s", command: "sh -c './cleaner sleep 11; true'", event: timeLimit, want: "exit 124, next step ran, cleaned up",
		},
		{
			caller: dash, flags: "--stop-timeout 1s", command: "sh -c './stubborn; true'", event: timeLimit, want: "exit 124, next step ran, stubborn survives",
			withPeer: "exit 124, next step ran", because: stopsLeftovers, message: "1s after TERM; --stop-timeout",
		},
		{
			caller: dash, command: "sh -c 'setsid --fork ./daemon; ./job'", event: timeLimit, want: "exit 124, next step ran, daemon survives",
			withPeer: "exit 124, next step ran", because: stopsDaemons,
		},
		{
			caller: dash, command: "./queue", event: timeLimit, want: "exit 124, next step ran, task survives",
			withPeer: "exit 124, next step ran", because: stopsDaemons,
		},
	} {
		t.Run(row.name(), func(t *testing.T) {
			t.Parallel()
			if (row.withPeer == "") != (row.because == "") {
				t.Fatal("the row has only one of withPeer and because, want both or neither")
			}
			t.Run("without peer", func(t *testing.T) { row.checkWithoutPeer(t, db) })
			t.Run("with peer", func(t *testing.T) { row.checkWithPeer(t, db) })
		})
	}
}
