package agent

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
)

// TestBackendIsComplete guards against a field that no agent sets: the API server takes nil as a missing feature.
func TestBackendIsComplete(t *testing.T) {
	serverOnly := strings.Fields(`State Writer Operator Recovery Nodes Servers Trust Audit Alerts Decider CSISnapshots
		ImageNodes Seal Unseal ExplainName Meets CheckJob RaisesLevel Issuer CheckQuorum Responds ScalingLoad SyncPool
		RenewSingletons Wake Catalog Advice StoreLogs LogCopies Backups BackupGateway Upgrades Calls Regions
		Render Date SuggestedRenewal Sources`)
	clientOnly := strings.Fields(`Owner Inside Images Volumes VolumeData NodeLevel SendPoolDelta CallCSI Load Usage
		VolumeBackups`)

	for role, absent := range map[string][]string{"server": clientOnly, "client": serverOnly} {
		a := openWithRole(t, role)
		a.opts.ConfineTemplates = true
		b := a.backend()
		for field, value := range reflect.ValueOf(b).Fields() {
			if got, want := !value.IsZero(), !slices.Contains(absent, field.Name); got != want {
				t.Errorf("%s: %s is set: %t, want %t", role, field.Name, got, want)
			}
		}
		for field, value := range reflect.ValueOf(b.Decider).Fields() {
			if role == "server" && value.IsZero() {
				t.Errorf("server: Decider.%s is not set", field.Name)
			}
		}
	}
}

func openWithRole(t *testing.T, role string) *Agent {
	t.Helper()
	network := simnet.New(simnet.Options{})
	t.Cleanup(network.Close)

	cfg := config.Default()
	cfg.Name, cfg.DataDir = role, t.TempDir()
	cfg.BindAddr, cfg.Insecure = "10.0.0.1", true
	cfg.Server.RetryJoin = []string{"10.0.0.2"}
	cfg.Server.Enabled, cfg.Client.Enabled = role == "server", role == "client"
	cfg.Server.OIDCIssuer = "https://drover.example.com"
	cfg.Telemetry.PrometheusMetrics = false

	a, err := Open(t.Context(), cfg, Options{
		Network: network.Host(cfg.BindAddr), Drivers: map[string]runtime.Driver{"fake": fake.New(fake.NewMachine())},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}
