package main

import (
	"context"
	"debug/elf"
	"encoding/binary"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// fakeInstaller reports that it has carried out each order.
type fakeInstaller struct{}

func (fakeInstaller) Run(ctx context.Context, _ upgrade.Agent) error {
	<-ctx.Done()
	return ctx.Err()
}

func (fakeInstaller) Sync(_ context.Context, order api.UpgradeOrder) (*api.UpgradeReport, error) {
	r := &api.UpgradeReport{Arch: "amd64", DataFree: 1 << 30, InstallFree: 1 << 30, NewVersion: "next"}
	switch order.Step {
	case api.UpgradeStepVerify:
		r.ID, r.Status = order.ID, state.UpgradeNodeVerified
	case api.UpgradeStepRestart:
		r.ID, r.Status = order.ID, state.UpgradeNodeDone
	}
	return r, nil
}

// fakeBinary writes the header of an executable for linux/amd64, and returns its path.
func (h *storyCluster) fakeBinary() string {
	h.t.Helper()
	content, err := binary.Append(nil, binary.LittleEndian, elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Type: uint16(elf.ET_EXEC), Machine: uint16(elf.EM_X86_64),
		Version: 1,
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return h.file("drover-next", string(content))
}

// waitUpgrade waits until the latest upgrade has a status.
func (h *storyCluster) waitUpgrade(status string) {
	h.t.Helper()
	h.wait("the upgrade", func(ctx context.Context) error {
		u, _, err := h.api.Upgrade(ctx, api.QueryOptions{})
		if err == nil && string(u.Status) != status {
			return fmt.Errorf("got %+v, want the status %s", u, status)
		}
		return err
	})
}
