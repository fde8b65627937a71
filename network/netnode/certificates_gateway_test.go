package netnode

import (
	"context"
	"errors"
	"path/filepath"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

func TestGatewayCertificateRenewal(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var issued, ca atomic.Uint64
		var down atomic.Bool
		request := func(_ context.Context, req *api.GatewayCertificateRequest) (*api.GatewayCertificate, error) {
			if down.Load() {
				return nil, errors.New("no server")
			}
			issued.Add(1)
			return &api.GatewayCertificate{Chain: [][]byte{req.PublicKey}, Region: "eu", CA: ca.Load()}, nil
		}

		file := filepath.Join(t.TempDir(), "gateway.json")
		certs := openGatewayCerts(file, "n1", request, hclog.NewNullLogger())
		go func() { _ = certs.run(t.Context(), func() {}) }()

		step := func(what string, r *state.NetRegions, wait time.Duration, want uint64) {
			t.Helper()
			certs.follow(r)
			time.Sleep(wait)
			if got := issued.Load(); got != want {
				t.Fatalf("%s: %d certificates were issued, want %d", what, got, want)
			}
		}
		exporting := func() *state.NetRegions {
			return &state.NetRegions{Self: "eu", CA: ca.Load(), Exports: make([]state.NetExport, 1)}
		}

		step("without exports", &state.NetRegions{Self: "eu"}, time.Hour, 0)
		step("first export", exporting(), time.Second, 1)
		step("same CA", exporting(), time.Hour, 1)
		step("a day later", exporting(), regions.RenewAfter, 2)

		before := certs.follow(exporting())
		down.Store(true)
		ca.Add(1)
		step("rotation without a server", exporting(), time.Minute, 2)
		restarted := openGatewayCerts(file, "n1", request, hclog.NewNullLogger())
		if before == nil || certs.follow(exporting()) != before || !reflect.DeepEqual(restarted.follow(nil), before) {
			t.Error("the credentials were not kept")
		}

		down.Store(false)
		step("the server is back", exporting(), time.Minute, 3)
		if openGatewayCerts(file, "n2", request, hclog.NewNullLogger()).follow(nil) != nil {
			t.Error("the credentials of another node ID are used")
		}
	})
}
