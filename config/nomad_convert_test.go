package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// convertFiles converts a directory with the given files.
func convertFiles(t testing.TB, files map[string]string) (*Conversion, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return ConvertNomad([]string{dir})
}

// loadConverted loads a converted file as an agent would.
func loadConverted(t testing.TB, c *Conversion) Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "drover.hcl")
	if err := os.WriteFile(path, c.File, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, warnings, err := Load(Sources{Files: []string{path}, Host: func() (string, error) { return "host", nil }})
	if err == nil {
		cfg.Secure = cfg.JoinTokenFile != "" || cfg.FoundsSecurely()
		err = cfg.validate(false)
	}
	if err != nil || len(warnings) > 0 {
		t.Fatalf("error %v and warnings %q for:\n%s", err, warnings, c.File)
	}
	return cfg
}

const nomadClient = `
datacenter = "home"
data_dir   = "/opt/nomad"
bind_addr  = "{{ GetInterfaceIP \"eth0\" }}"
log_level  = "off"
leave_on_terminate = true
client {
  enabled = true, node_class = "ssd"
  servers = ["10.0.0.1:4647", "provider=aws secret_access_key=hush"]
  meta { "rack.row" = "a", price = "${5}" }
  options = {
    "driver.allowlist"       = "docker"
    "docker.volumes.enabled" = "1"
    "fingerprint.denylist"   = "env_aws"
  }
  host_volume "db.data" {
    path      = "/srv/db"
    read_only = true
  }
  host_volume "relative" { path = "data" }
  host_network "lan" {
    cidr           = "10.0.0.0/24"
    reserved_ports = "22"
  }
  min_dynamic_port = 40000
  max_dynamic_port = 50000
}
plugin "docker" {
  config {
    allow_privileged = true
    gc { image_delay = "3m" }
    endpoint = "unix:///var/run/docker.sock"
  }
}
plugin "raw_exec" { config { enabled = true } }
tls { cert_file = "/etc/nomad.d/client.pem" }
vault { token = "hush" }
telemetry { publish_allocation_metrics = true }
autopilot {}
future_setting = 1
`

func TestConvertNomadClient(t *testing.T) {
	c, err := convertFiles(t, map[string]string{"a.hcl": nomadClient, "ignored.pem": "text", "b.json": `{
		"datacenter": "lab", "region": null,
		"client": [{"meta": {"zone": "z/1"}, "server_join": {"retry_join": ["10.0.0.2"]},
			"host_volume": [{"logs": [{"path": "/var/log"}]}]}],
		"plugin": {"docker": {"config": {"allow_caps": ["net_admin"]}}}}`})
	if err != nil {
		t.Fatal(err)
	}
	got, want := loadConverted(t, c), Default()
	want.Name, want.Datacenter, want.DataDir = "host", "lab", "/var/lib/drover"
	want.Secure, want.JoinTokenFile, want.Telemetry.NomadMetrics = true, "/etc/drover.d/token", true
	want.Client.Enabled, want.Client.NodeClass = true, "ssd"
	want.Client.Servers = []string{"10.0.0.1:4647", "10.0.0.2"}
	want.Client.Meta = map[string]string{"rack.row": "a", "price": "${5}", "zone": "z/1"}
	want.Client.HostVolumes = map[string]state.HostVolume{"db.data": {Path: "/srv/db", ReadOnly: true},
		"logs": {Path: "/var/log"}}
	want.Client.HostNetworks = map[string]HostNetwork{"lan": {CIDR: "10.0.0.0/24"}}
	want.Client.MinDynamicPort, want.Client.MaxDynamicPort = 40000, 50000
	want.Drivers.Enabled = []string{"containerd"}
	containers := &want.Drivers.Containers
	containers.HostVolumes, containers.AllowPrivileged = true, true
	containers.AllowCaps, containers.GCImageDelay = []string{"net_admin"}, 3*time.Minute
	got.origin, want.origin = nil, nil
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(Config{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	var dropped []string
	for _, n := range c.Dropped {
		dropped = append(dropped, n.Key)
		if !strings.Contains(n.At, "a.hcl:") || n.Reason == "" || strings.Contains(n.Reason, "hush") {
			t.Errorf("note %+v needs a position and a reason without secrets", n)
		}
	}
	slices.Sort(dropped)
	if diff := cmp.Diff(strings.Fields(`autopilot bind_addr client.host_network.lan.reserved_ports
		client.host_volume.relative client.options.fingerprint.denylist client.servers future_setting leave_on_terminate
		log_level plugin.docker.config.endpoint plugin.raw_exec.config.enabled tls.cert_file vault.token`),
		dropped); diff != "" {
		t.Errorf("dropped (-want +got):\n%s", diff)
	}
}

func TestConvertNomadServer(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		token      bool
	}{
		{"single", `server { enabled = true, bootstrap_expect = 1 }`, false},
		{"three", `server { enabled = true, bootstrap_expect = 3, encrypt = "x", start_join = ["a", "b"] }`, true},
		{"loopback", `bind_addr = "127.0.0.1"` + "\n" + `server { enabled = true }`, false},
		{"loopback with ACLs", `bind_addr = "127.0.0.1", server { enabled = true }, acl { enabled = true }`, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, err := convertFiles(t, map[string]string{"server.hcl": tt.text})
			if err != nil {
				t.Fatal(err)
			}
			cfg := loadConverted(t, c)
			if !cfg.Server.Enabled || cfg.Client.Enabled || cfg.Insecure || (cfg.JoinTokenFile != "") != tt.token {
				t.Errorf("got:\n%s", c.File)
			}
		})
	}
}

func TestConvertNomadErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                                  "no settings found",
		"client {\n  enabled = \n}":         "nomad.hcl:",
		`{"client": {"enabled": true}`:      "invalid JSON",
		`job "web" { type = "service" }`:    "is a job file",
		`ports { http = 5000, rpc = 5000 }`: "contradict each other: ports.rpc",
	} {
		if _, err := convertFiles(t, map[string]string{"nomad.hcl": text}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}

// FuzzConvertNomad checks that an agent accepts every file that is converted.
func FuzzConvertNomad(f *testing.F) {
	for _, seed := range []string{nomadClient, `plugin = 1`, `client { meta = "x", meta { a = [1] }, options = 1 }`,
		`ui { label = "a", label { text = "b" } }`, `name = 99999999999999999999`, `client { "meta.x" = 1 }`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := convertFiles(t, map[string]string{"nomad.hcl": text}); err == nil {
			loadConverted(t, c)
		}
	})
}
