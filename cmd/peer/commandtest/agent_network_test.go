package commandtest

import (
	"os"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
)

func TestWaitForNetworkIsInterruptedBySIGTERMButNotSIGHUP(t *testing.T) {
	cfg := agent.DefaultConfig()
	cfg.Bind = `{{ GetInterfaceIP "nosuch0" }}:7946`
	cfg.Seams.Logger = hclog.NewNullLogger()
	sigs := make(chan os.Signal, 2)
	sigs <- syscall.SIGHUP
	sigs <- syscall.SIGTERM
	if ok := lifecycle.WaitForNetwork(t.Context(), cfg, sigs); ok || len(sigs) > 0 {
		t.Errorf("WaitForNetwork = %v with %d signals left, want that only SIGTERM ends the wait", ok, len(sigs))
	}
	cfg.Bind = "127.0.0.1:0"
	sigs <- syscall.SIGHUP
	if ok := lifecycle.WaitForNetwork(t.Context(), cfg, sigs); !ok || len(sigs) != 1 {
		t.Errorf("WaitForNetwork = %v with %d signals left, want SIGHUP left for the agent", ok, len(sigs))
	}
}
