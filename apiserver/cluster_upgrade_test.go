package apiserver

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

const newBinary = "a binary"

func newBinaryFile() state.UpgradeFile {
	return state.UpgradeFile{Arch: "amd64", Size: int64(len(newBinary)),
		Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(newBinary)))}
}

// upgradesFake accepts every upgrade, and discards the files.
type upgradesFake struct{}

func (upgradesFake) Plan(_ context.Context, req *api.UpgradeRequest) (*api.UpgradePlan, error) {
	return &api.UpgradePlan{Files: req.Files, Nodes: []api.UpgradePlanNode{}}, nil
}

func (upgradesFake) Prepare(_ context.Context, req *api.UpgradeRequest) (*state.Upgrade, error) {
	return &state.Upgrade{Source: req.Source, Files: req.Files, Nodes: []state.UpgradeNode{{ID: "n1"}}}, nil
}

func (upgradesFake) Store(digest string, content io.Reader) error {
	return upgrade.CopyVerified(io.Discard, content, digest)
}

func (upgradesFake) Open(string) (*os.File, error) { return os.Open("cluster_upgrade_test.go") }

func syncUpgradeFake(context.Context, api.UpgradeOrder) (*api.UpgradeReport, error) {
	return &api.UpgradeReport{}, nil
}

// Upgrades returns the fixtures of the upgrade routes.
func (fixtureSets) Upgrades() map[string]fixture {
	files := []state.UpgradeFile{newBinaryFile()}
	request := func(*matrix) any { return api.UpgradeRequest{Files: files} }
	digest := func(*matrix) string { return files[0].Digest }
	content := func(*matrix) any { return []byte(newBinary) }
	complete := func(m *matrix) {
		if m.h.agents["s1"].store.Snapshot().Upgrade() != nil {
			return
		}
		nodes := []state.UpgradeNode{{ID: "n1"}}
		m.h.must(state.StartUpgrade{Upgrade: state.Upgrade{ID: "u", Files: files, Nodes: nodes}})
		after := m.h.agents["s1"].store.Snapshot().Upgrade().ModifyIndex
		m.h.must(state.UpdateUpgrade{Term: testTerm, After: after, Status: state.UpgradeComplete})
	}

	return map[string]fixture{
		"upgrade.read":     {prepare: complete},
		"upgrade.finalize": {prepare: complete},
		"upgrade.rollback": {prepare: complete},
		"upgrade.plan":     {body: request},
		"upgrade.start":    {body: request},
		"upgrade.upload":   {id: digest, unknown: api.CodeInvalid, body: content},

		"node-protocol.upgrade":      {as: "s1", body: func(*matrix) any { return api.UpgradeOrder{NodeID: "n1"} }},
		"node-protocol.upgrade.file": {as: "n1", id: digest, unknown: api.CodeInvalid},
	}
}

func TestUpgradeRequests(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		ctx, c, file := t.Context(), h.as("s2", "management"), newBinaryFile()

		truncated := file
		truncated.Size--
		err := c.UploadUpgradeFile(ctx, truncated, bytes.NewReader([]byte(newBinary)[:truncated.Size]))
		if !errors.Is(err, &api.Error{Code: api.CodeInvalid}) {
			t.Errorf("a truncated upload: got %v, want an invalid request", err)
		}

		for name, req := range map[string]api.UpgradeRequest{
			"no file":         {},
			"a path":          {Files: []state.UpgradeFile{{Arch: "amd64", Digest: "../keys", Size: 1}}},
			"two of a kind":   {Files: []state.UpgradeFile{file, file}},
			"a short timeout": {Files: []state.UpgradeFile{file}, ReadyTimeout: time.Second},
		} {
			_, err := c.StartUpgrade(ctx, &req, api.WriteOptions{})
			if !errors.Is(err, &api.Error{Code: api.CodeInvalid}) {
				t.Errorf("%s: got %v, want an invalid request", name, err)
			}
		}

		req := &api.UpgradeRequest{Source: "v2", Files: []state.UpgradeFile{file}}
		for range 2 {
			if _, err := c.StartUpgrade(ctx, req, api.WriteOptions{RequestID: "first"}); err != nil {
				t.Fatalf("a start and its retry: %v", err)
			}
		}
		if _, err := c.StartUpgrade(ctx, req, api.WriteOptions{}); !errors.Is(err, &api.Error{Code: api.CodeConflict}) {
			t.Errorf("a second upgrade: got %v, want a conflict", err)
		}
		if _, err := c.FinalizeUpgrade(ctx, api.WriteOptions{}); !errors.Is(err, &api.Error{Code: api.CodeConflict}) {
			t.Errorf("finalizing an upgrade in progress: got %v, want a conflict", err)
		}
	})
}

func TestFinalizeWaitsForTheLevel(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, time.Hour} {
		runCluster(t, func(t *testing.T, h *testCluster) {
			h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel - 1})
			fixtureSets{}.Upgrades()["upgrade.finalize"].prepare(&matrix{h: h})
			raise := func() { h.apply(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel}) }
			defer time.AfterFunc(delay, raise).Stop()

			started := time.Now()
			_, err := h.client("s2").FinalizeUpgrade(t.Context(), api.WriteOptions{})
			if took := time.Since(started).Round(time.Second); err != nil || took != min(delay, 4*time.Second) {
				t.Errorf("the level rises after %s: got %v after %s", delay, err, took)
			}
		})
	}
}
