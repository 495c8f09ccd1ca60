package registry

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
)

// A host's drain is stored in the state file. If it ends at the next boot, a second file names the boot
// during which it began. A release that does not know that file keeps the host drained.
const (
	rebootDrainFileName = "reboot-drain.json"
	rebootDrainSchema   = "peer.reboot-drain/v1"
)

type storedRebootDrain struct {
	Schema string `json:"schema"`
	Boot   string `json:"boot"` // empty if the host has no such drain
}

// kernelBootID returns a text that changes whenever the host starts, or "" outside Linux.
func kernelBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// currentBoot returns a text that changes whenever the host or container starts, or "" outside Linux.
func currentBoot() string {
	boot := kernelBootID()
	if boot == "" {
		return ""
	}
	// A container has its host's boot id, so add the start time of its first process.
	const startTimeField = 19 // counted from the end of the command's name
	stat, _ := os.ReadFile("/proc/1/stat")
	if fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:])); len(fields) > startTimeField {
		boot += "/" + fields[startTimeField]
	}
	return boot
}

// checkUntilReboot returns an error if q asks for a drain until the next boot, which name cannot have.
func (r *Registry) checkUntilReboot(name string, q api.DrainRequest) error {
	switch {
	case !q.UntilReboot:
		return nil
	case name != "" || !q.Draining:
		return api.KindBadRequest.Problem(`"until_reboot" applies only to the drain of a whole host`, "leave the field out")
	case r.cfg.boot == "":
		return api.KindBadRequest.Problem("this agent cannot recognize a reboot, because that needs Linux with /proc",
			"use `peer drain --until-stopped`, and run `peer undrain` after the reboot")
	}
	return nil
}

// drainHost starts or ends the drain of the whole host. boot identifies the current boot.
func (h *hostState) drainHost(q api.DrainRequest, boot string) {
	hasLastingDrain := h.overrides.HostDrain != nil && h.drainBoot == ""
	if q.UntilReboot && hasLastingDrain {
		return // a reboot during a repair must not end that drain
	}
	h.overrides.HostDrain = nil
	h.drainBoot = ""
	if q.Draining {
		h.overrides.HostDrain = &q.Reason
	}
	if q.UntilReboot {
		h.drainBoot = boot
	}
}

// HostDrain returns the reason for the host's drain, and whether that drain ends at the next boot.
func (r *Registry) HostDrain() (reason string, untilReboot bool) {
	h := r.host.Load()
	if h.overrides.HostDrain == nil {
		return "", false
	}
	return *h.overrides.HostDrain, h.drainBoot != ""
}

// restoreRebootDrain ends the host's drain in h if it was meant for an earlier boot.
func (r *Registry) restoreRebootDrain(h *hostState) {
	boot, err := r.file.readDrainBoot()
	switch {
	case err != nil:
		r.logger.Warn("failed to read whether the host's drain ends at a reboot; if the host is drained, it stays so",
			"path", r.file.rebootDrainPath(), "err", text.OneLine(err))
	case boot == "" || h.overrides.HostDrain == nil:
	case boot == r.cfg.boot:
		h.drainBoot = boot
	default:
		r.logger.Info("the host has rebooted, so its drain ends")
		h.overrides.HostDrain = nil
		r.dirty = true
	}
}

func (f *stateFile) rebootDrainPath() string {
	return filepath.Join(filepath.Dir(f.path), rebootDrainFileName)
}

// readDrainBoot returns the boot with which the host's drain ends, or "".
func (f *stateFile) readDrainBoot() (string, error) {
	var stored storedRebootDrain
	if err := f.readCompanion(f.rebootDrainPath(), rebootDrainSchema, &stored); err != nil {
		return "", err
	}
	f.lastDrainBoot = stored.Boot
	return stored.Boot, nil
}

// writeDrainBoot stores boot if it has changed. It must run in the disk queue.
func (f *stateFile) writeDrainBoot(boot string) error {
	if boot == f.lastDrainBoot {
		return nil
	}
	data, _ := json.Marshal(storedRebootDrain{rebootDrainSchema, boot}) // cannot fail: only strings
	err := f.writeFile(f.rebootDrainPath(), data)
	if err == nil {
		f.lastDrainBoot = boot
	}
	return err
}
