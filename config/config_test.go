package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/drover-io/drover/state"
)

// load writes each text to a file and loads the files in order.
func load(t *testing.T, src Sources, files ...string) (Config, []string, error) {
	t.Helper()
	dir := t.TempDir()
	for i, text := range files {
		path := filepath.Join(dir, string(rune('a'+i))+".hcl")
		writeFile(t, path, text)
		src.Files = append(src.Files, path)
	}
	src.Host = func() (string, error) { return "cow-1", nil }
	c, warnings, err := Load(src)
	if err != nil {
		err = errors.New(strings.ReplaceAll(err.Error(), dir+"/", ""))
	}
	for path, from := range c.origin {
		c.origin[path] = strings.TrimPrefix(from, dir+"/")
	}
	for i := range warnings {
		warnings[i] = strings.ReplaceAll(warnings[i], dir+"/", "")
	}
	return c, warnings, err
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

const fullConfig = `
name       = "bull"
datacenter = "meadow"
region     = "alps"
data_dir   = "/var/lib/drover"
bind_addr  = "10.0.0.7"
log_level  = "debug"
log_json   = true
insecure   = true
addresses { http = "127.0.0.1" }
advertise {
  http = "10.0.0.8"
  rpc  = "10.0.0.8:5647"
  serf = "[fd00::8]:5648"
}
ports {
  http = 5646
  rpc  = 5647
  serf = "5648" // as Nomad takes it
}
server {
  enabled          = true
  bootstrap_expect = 3
  encrypt          = "MDEyMzQ1Njc4OWFiY2RlZg=="
  server_join {
    retry_join     = ["10.0.0.1", "10.0.0.2:4648"]
    retry_interval = "15s"
    retry_max      = 3
  }
  lost_after    = "2m"
  eviction_hold = 60000000000
  snapshots {
    interval  = "90m"
    retain    = 7
    directory = "/var/backups/drover"
  }
  default_scheduler_config {
    scheduler_algorithm             = "spread"
    memory_oversubscription_enabled = true
    reject_job_registration         = true
    preemption_config { batch_scheduler_enabled = true }
  }
}
client {
  enabled    = true
  servers    = ["10.0.0.1:4647"]
  node_class = "big"
  node_pool  = "gpu"
  meta {
    rack  = "r1"
    cores = 8
  }
  reserved {
    cpu            = 500
    memory         = 512
    disk           = 1024
    reserved_ports = "22,80,8000-8002"
    cores          = "0-1"
  }
  device "acme/card/x" {
    ids        = ["a", "b"]
    paths      = ["/dev/acme"]
    shared     = true
    attributes = { memory = "40 GiB" }
  }
  device "nvidia/gpu/a100" {
    attributes {
      memory = "40 GiB"
      cores  = 6912
    }
    env { NVIDIA_VISIBLE_DEVICES = "{ids}" }
    instance "GPU-1" { paths = ["/dev/nvidia0"] }
    instance "/dev/nvidia1" {}
  }
  detect_devices   = false
  min_dynamic_port = 21000
  max_dynamic_port = 22000
}
drivers {
  enabled = ["exec"]
  containerd { address = "/run/c.sock" }
  exec { isolation = "none" }
}
telemetry {
  prometheus_metrics = false
  nomad_metrics      = true
}
`

func wantFullConfig() Config {
	c := Default()
	c.Name = "bull"
	c.Datacenter = "meadow"
	c.Region = "alps"
	c.DataDir = "/var/lib/drover"
	c.BindAddr = "10.0.0.7"
	c.LogLevel = "debug"
	c.LogJSON = true
	c.Insecure = true
	c.Addresses = Addrs{HTTP: "127.0.0.1"}
	c.Advertise = Addrs{HTTP: "10.0.0.8", RPC: "10.0.0.8:5647", Serf: "[fd00::8]:5648"}
	c.Ports = Ports{5646, 5647, 5648}
	c.Server = Server{
		Enabled: true, BootstrapExpect: 3, Encrypt: "MDEyMzQ1Njc4OWFiY2RlZg==",
		RetryJoin:     []string{"10.0.0.1", "10.0.0.2:4648"},
		RetryInterval: 15 * time.Second, RetryMax: 3, RaftTimeout: 1500 * time.Millisecond, LostAfter: 2 * time.Minute,
		EvictionHold: time.Minute, Algorithm: "spread", Oversubscribe: true, RejectJobs: true,
		Preemption: state.PreemptionConfig{SystemSchedulerEnabled: true, BatchSchedulerEnabled: true},
		Snapshots:  Snapshots{Interval: 90 * time.Minute, Retain: 7, Directory: "/var/backups/drover"},
	}
	c.Client = Client{
		Enabled: true, Servers: []string{"10.0.0.1:4647"}, NodeClass: "big", NodePool: "gpu",
		Meta:     map[string]string{"rack": "r1", "cores": "8"},
		Reserved: Reserved{CPU: 500, Cores: "0-1", MemoryMB: 512, DiskMB: 1024, Ports: []int{22, 80, 8000, 8001, 8002}},

		MinDynamicPort: 21000, MaxDynamicPort: 22000,
		Devices: []Device{
			{Name: "acme/card/x", Shared: true, Paths: []string{"/dev/acme"},
				Attributes: map[string]string{"memory": "40 GiB"}, Instances: []DeviceInstance{{ID: "a"}, {ID: "b"}}},
			{Name: "nvidia/gpu/a100", Attributes: map[string]string{"memory": "40 GiB", "cores": "6912"},
				Env:       map[string]string{"NVIDIA_VISIBLE_DEVICES": "{ids}"},
				Instances: []DeviceInstance{{ID: "GPU-1", Paths: []string{"/dev/nvidia0"}}, {ID: "/dev/nvidia1"}}},
		},
		GCInterval: time.Minute, GCDiskPercent: 80, GCMaxAllocs: 50,
		StoragePool: StoragePool{ReplicationRate: 100},
	}
	c.Drivers = Drivers{Enabled: []string{"exec"}, ContainerdAddress: "/run/c.sock", ExecIsolation: "none",
		Containers: defaultContainers()}
	c.Telemetry = Telemetry{NomadMetrics: true}
	return c
}

func TestLoadHCL(t *testing.T) {
	got, warnings, err := load(t, Sources{}, fullConfig)
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	if diff := cmp.Diff(wantFullConfig(), got, cmpopts.IgnoreUnexported(Config{})); diff != "" {
		t.Error(diff)
	}
	if err := got.Validate(); err != nil {
		t.Error(err)
	}
	if got := string(got.EncryptKey()); got != "0123456789abcdef" {
		t.Errorf("key: got %q", got)
	}
}

func TestLoadJSON(t *testing.T) {
	got, warnings, err := load(t, Sources{}, `{"name": "bull", "ports": {"http": 5646}, "log_json": true,
		"server": {"enabled": true, "server_join": {"retry_join": ["a", "b"]}, "retry_interval": "1m"},
		"client": {"meta": {"rack": "r1", "dotted.name": 5}, "reserved": {"reserved_ports": [22, "80-81"]}}}`)
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	want := Default()
	want.Name = "bull"
	want.Ports.HTTP = 5646
	want.LogJSON = true
	want.Server.Enabled = true
	want.Server.RetryJoin = []string{"a", "b"}
	want.Server.RetryInterval = time.Minute
	want.Client.Meta = map[string]string{"rack": "r1", "dotted.name": "5"}
	want.Client.Reserved.Ports = []int{22, 80, 81}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(Config{})); diff != "" {
		t.Error(diff)
	}
}

// TestFileEncodings checks quoted keys, which Nomad accepts, with different encodings and line endings.
func TestFileEncodings(t *testing.T) {
	const text = "name = \"k\u00fche\"\nclient {\n \"enabled\" = true\n meta {\n  \"rack\" = \"1\"\n" +
		"  \"example.disk\" = <<EOT\nssd\nhdd\nEOT\n }\n reserved {\n  memory = \"1GiB\"\n  cpu = \"1.5ghz\"\n }\n}"
	wide := []byte{0xff, 0xfe}
	for _, r := range text {
		wide = append(wide, byte(r), byte(r>>8))
	}
	for name, data := range map[string]string{
		"plain": text, "mark": "\ufeff" + text, "UTF-16": string(wide),
		"Windows": strings.ReplaceAll(text, "\n", "\r\n"),
	} {
		c, warnings, err := load(t, Sources{}, data)
		if err != nil || len(warnings) > 0 {
			t.Errorf("%s: %v %v", name, err, warnings)
			continue
		}
		if diff := cmp.Diff(map[string]string{"rack": "1", "example.disk": "ssd\nhdd\n"}, c.Client.Meta); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		r := c.Client.Reserved
		if c.Name != "k\u00fche" || !c.Client.Enabled || r.MemoryMB != 1024 || r.CPU != 1500 {
			t.Errorf("%s: got %+v", name, c)
		}
	}
	if _, _, err := load(t, Sources{}, "\ufeff{\"name\": \"x\"}"); err != nil {
		t.Errorf("JSON with a byte order mark: %v", err)
	}
}

func TestPrecedence(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "20.hcl"), `name = "second"
client { meta = { b = "2", c = "2" } }
server { retry_join = ["2"] }`)
	writeFile(t, filepath.Join(dir, "10.json"),
		`{"name": "first", "region": "r", "client": {"meta": {"a": "1", "b": "1"}}, "server": {"retry_join": ["1", "1"]}}`)
	writeFile(t, filepath.Join(dir, "ignored.txt"), `junk`)
	writeFile(t, filepath.Join(dir, ".hidden.hcl"), `junk`)
	writeFile(t, filepath.Join(dir, "sub", "deeper.hcl"), `junk`)
	src := Sources{Dev: true, Files: []string{dir}}
	c, _, err := Load(src)
	if err != nil || c.Name != "second" || c.Region != "r" || !c.Dev || !c.Client.Enabled {
		t.Fatalf("files: got %+v, %v", c, err)
	}
	if diff := cmp.Diff(map[string]string{"a": "1", "b": "2", "c": "2"}, c.Client.Meta); diff != "" {
		t.Error(diff)
	}
	if !slices.Equal(c.Server.RetryJoin, []string{"2"}) {
		t.Errorf("got %v", c.Server.RetryJoin)
	}
	src.Env = func(name string) string {
		return map[string]string{"DROVER_NODE_NAME": "third", "DROVER_RETRY_JOIN": "3a, 3b", "DROVER_CLIENT": "false",
			"DROVER_HTTP_PORT": "99"}[name]
	}
	if c, _, err = Load(src); err != nil || c.Name != "third" || c.Client.Enabled || c.Ports.HTTP != 99 ||
		len(c.Server.RetryJoin) != 2 {
		t.Fatalf("environment: got %+v, %v", c, err)
	}
	src.Flags = []Flag{{"node", "fourth"}, {"retry-join", "4a"}, {"retry-join", "4b"}, {"meta", "c=4"},
		{"meta", "d=x=y"}, {"client", "true"}}
	if c, _, err = Load(src); err != nil || c.Name != "fourth" || !c.Client.Enabled || !slices.Equal(c.Server.RetryJoin,
		[]string{"4a", "4b"}) {
		t.Fatalf("flags: got %+v, %v", c, err)
	}
	if diff := cmp.Diff(map[string]string{"a": "1", "b": "2", "c": "4", "d": "x=y"}, c.Client.Meta); diff != "" {
		t.Error(diff)
	}
	if got := c.describeKey("name"); got != "name (--node)" {
		t.Errorf("got %q", got)
	}
}

func TestFileErrors(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"typing": {"server {\n  bootstrap_expct = 3\n}",
			`a.hcl:2:3: unsupported argument: An argument named "bootstrap_expct" is not expected here. ` +
				"Did you mean \"bootstrap_expect\"?\n  2 |   bootstrap_expct = 3\n    |   ^^^^^^^^^^^^^^^"},
		"block": {"servr {\n}",
			`a.hcl:1:1: unsupported block type: Blocks of type "servr" are not expected here. Did you mean "server"?`},
		"type": {"ports {\n\thttp = \"many\"\n}",
			"a.hcl:2:9: http must be a whole number, not \"many\"\n  2 | \thttp = \"many\"\n    | \t       ^^^^^^"},
		"fraction": {"ports { http = 1.5 }", "http must be a whole number"},
		"duration": {`server { lost_after = "soon" }`, `lost_after must be a duration such as "30s", not "soon"`},
		"list":     {`server { retry_join = "a" }`, "retry_join must be a list of strings"},
		"null": {`server { retry_join = [null] }`,
			"retry_join must be a list of strings; element 1 must be a string, not null"},
		"ports": {"client {\n reserved { reserved_ports = \"80-70\" }\n}",
			`reserved_ports must be ports such as "22,8000-8010", not "80-70"`},
		"variable": {`name = var.x`, "a.hcl:1:8: variables not allowed"},
		"syntax":   {"name = \n", "a.hcl:1:8: invalid expression"},
		"acl":      {"acl {\n enabled = \"soon\"\n}", "a.hcl:2:12: enabled must be true or false"},
		"plugin":   {`plugin "java" {}`, `plugin "java" is not supported: drivers are built in`},
		"vault":    {`vault { address = "x" }`, "vault is not supported"},
		"JSON": {`{"servr": {}}`,
			`a.hcl:1:2: extraneous JSON object property: No argument or block type is named "servr". Did you mean "server"?`},
		"JSON tls":    {`{"tls": {"http": true}}`, "tls.http is not supported"},
		"JSON syntax": {`{"name": }`, "a.hcl:1:10: "},
		"deep":        {"name = " + strings.Repeat("[", 65), "nested deeper than 64"},
		"huge":        {"# " + strings.Repeat("x", maxConfigBytes), "larger than"},
		"binary":      {"\x00\x01\xff", "a.hcl:1:1: the text has a NUL byte"},
		"Compose":     {"services:\n  web:\n", "a.hcl:1:1: this is a Compose file, not an agent configuration file"},
		"job":         {"job \"x\" {\n}", "a.hcl:1:1: this is a job file, not an agent configuration"},
		"Consul":      {`client_addr = "0.0.0.0"`, "a.hcl:1:1: this is a Consul configuration"},
		"seconds":     {"server { lost_after = 30 }", `lost_after has no unit; did you mean "30s"?`},
		"backslash":   {`data_dir = "C:\data"`, `a.hcl:1:15: invalid escape sequence: To write a literal backslash, double it: "\\d".`},
		"space":       {"name = <<EOT \nx\nEOT\n", "invalid heredoc marker: Remove the space after <<EOT."},
	} {
		_, _, err := load(t, Sources{}, c.text)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v\nwant %s", name, err, c.want)
		}
	}
	_, _, err := load(t, Sources{}, "nme = 1\nregoin = 2", "log_jsn = true")
	for _, want := range []string{`"name"`, `"region"`, `"log_json"`} { // all errors are reported together
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s too", err, want)
		}
	}
	if _, _, err := Load(Sources{Files: []string{"/no/such/file.hcl"}}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

func TestFileSizeLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.hcl")
	for size, ok := range map[int]bool{maxConfigBytes - 1: true, maxConfigBytes: true, maxConfigBytes + 1: false} {
		writeFile(t, path, strings.Repeat("\n", size))
		if _, err := readConfigFile(path); (err == nil) != ok {
			t.Errorf("%d bytes: got %v", size, err)
		}
	}
}

func TestIgnoredKeysWarn(t *testing.T) {
	_, warnings, err := load(t, Sources{},
		"ui { enabled = true }\nserver {\n  num_schedulers = 2\n}\ntelemetry { collection_interval = \"1s\" }")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"a.hcl:1:6: ui.enabled is ignored: the web UI is always served at /ui/",
		"a.hcl:3:3: server.num_schedulers is ignored: this setting is specific to Nomad's internals",
		"a.hcl:5:13: telemetry.collection_interval is ignored: all metrics are served at /v1/metrics",
	}
	slices.Sort(warnings)
	if diff := cmp.Diff(want, warnings); diff != "" {
		t.Error(diff)
	}
}

func TestEnvAndFlagErrors(t *testing.T) {
	env := func(name string) string { return map[string]string{"DROVER_LOG_JSON": "perhaps"}[name] }
	_, _, err := load(t, Sources{Env: env, Flags: []Flag{{"http-port", "x"}, {"meta", "novalue"}, {"nonsense", ""}}})
	for _, want := range []string{"environment variable DROVER_LOG_JSON: must be true or false",
		"flag --http-port: must be a whole number",
		`flag --meta: "novalue" is not key=value`, "unknown flag --nonsense"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// TestConfigKeys checks that names are unique, that no key is both supported and Nomad-only, and that every field can
// be set from text.
func TestConfigKeys(t *testing.T) {
	seen := map[string]bool{}
	once := func(kind, name string) {
		if name != "" && seen[kind+name] {
			t.Errorf("duplicate %s %s", kind, name)
		}
		seen[kind+name] = true
	}
	for _, k := range Keys() {
		once("path", k.Path)
		once("env", k.Env)
		once("flag", k.Flag)
		if k.Meaning == "" {
			t.Errorf("%s has no description", k.Path)
		}
		c := Default()
		text := "1"
		switch k.field(&c).(type) {
		case *time.Duration:
			text = "1s"
		case *bool:
			text = "true"
		case *map[string]string:
			text = "a=b"
		}
		if err := k.setText(&c, text, "test"); err != nil {
			t.Errorf("%s: %v", k.Path, err)
		}
	}
	for _, f := range nomadOnlyKeys() {
		once("path", f.path)
	}
}

// FuzzLoadConfig checks that no input makes the decoder panic.
func FuzzLoadConfig(f *testing.F) {
	f.Add(fullConfig)
	f.Add(`{"client": {"meta": [{"a": 1}]}, "ports": [{"http": 1}]}`)
	f.Add(`server { meta = {` + "\n")
	f.Add(`client { meta { a = "${b}" } }`)
	f.Fuzz(func(t *testing.T, text string) {
		d := decoder{cfg: &Config{origin: map[string]string{}}}
		d.file("fuzz.hcl", []byte(text))
		_ = d.err()
		_ = d.cfg.Warnings()
	})
}

func TestLabelAndWebhook(t *testing.T) {
	for _, c := range []struct{ text, label, wantErr string }{
		{"ui {\n label {\n text = \"production\"\n }\n}", "production", ""}, // Nomad's syntax
		{"ui {\n label = \"production\"\n color = \"red\"\n}", "production", ""},
		{`{"ui": {"label": "production", "color": "gray"}}`, "production", ""},
		{`server { webhook = "https://hooks.example.com/T1/B2" }`, "", ""},
		{`server { webhook = "ftp://user:secret@hooks.example.com" }`, "", "server.webhook (a.hcl:1:20): must be an HTTP or HTTPS URL"},
		{`ui { color = "#ff0000" }`, "", `must be one of red, yellow`},
		{`ui { label = "` + strings.Repeat("production", 5) + `" }`, "", "must be at most 40 bytes"},
	} {
		cfg, _, err := load(t, Sources{Dev: true}, c.text)
		if err == nil {
			cfg.DataDir = "/d"
			err = cfg.Validate()
		}
		message := fmt.Sprint(err)
		switch {
		case c.wantErr == "" && (err != nil || cfg.UI.Label != c.label):
			t.Errorf("%s: label %q, %v", c.text, cfg.UI.Label, err)
		case c.wantErr != "" && (!strings.Contains(message, c.wantErr) || strings.Contains(message, "secret")):
			t.Errorf("%s: %v, want %q", c.text, err, c.wantErr)
		}
	}
}
