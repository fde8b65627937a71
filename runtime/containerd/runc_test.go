package containerd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestOtherRunc wraps runc in a script that reports no seccomp support and fails on demand.
func TestOtherRunc(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		real, err := exec.LookPath("runc")
		if err != nil {
			t.Fatal(err)
		}
		failing := filepath.Join(h.dir, "fail")
		script := filepath.Join(h.dir, "runc")
		text := fmt.Sprintf("#!/bin/sh\nif [ \"$1\" = --version ]; then echo runc version 9.9.9; exit 0; fi\n"+
			"for a; do if [ -e %s-$a ]; then echo broken on purpose >&2; exit 1; fi; done\nexec %s \"$@\"\n", failing,
			real)
		if err := os.WriteFile(script, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		d := h.driver(t, "n-runc")
		d.cfg.RuncPath = script
		fp := d.Fingerprint(t.Context())
		if !fp.Info.Healthy || fp.Attributes["driver.containerd.seccomp"] != "false" ||
			!strings.Contains(fp.Info.HealthDescription, "warning") ||
			fp.Attributes["driver.containerd.runtime"] != "runc 9.9.9" {
			t.Errorf("fingerprint %+v", fp)
		}
		for _, step := range []string{"create", "start"} {
			if err := os.WriteFile(failing+"-"+step, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			spec := h.task(t, d, "exit", "0")
			if _, err := d.Start(t.Context(), spec); err == nil {
				t.Errorf("the task started although runc %s failed", step)
			}
			if list, err := d.List(t.Context()); err != nil || len(list) != 0 {
				t.Errorf("leftovers after runc %s failed: %v, %v", step, list, err)
			}
			if err := os.Remove(failing + "-" + step); err != nil {
				t.Fatal(err)
			}
			if exit, _ := run(t, d, spec); !exit.Success() {
				t.Errorf("the next start after runc %s failed: %+v", step, exit)
			}
			h.remove(t, d, spec.ID)
		}
		spec := h.task(t, d, "self")
		if _, out := run(t, d, spec); !strings.Contains(out, "Seccomp: 0") {
			t.Errorf("seccomp is enabled: %s", out)
		}
		d.cfg.RuncPath = filepath.Join(h.dir, "none")
		if fp := d.Fingerprint(t.Context()); !fp.Info.Detected || fp.Info.Healthy || fp.Info.HealthDescription == "" {
			t.Errorf("the configured runc is missing, which is a failure of the driver: %+v", fp)
		}
	})
}
