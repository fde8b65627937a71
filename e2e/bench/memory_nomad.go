package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// memoryNomadConfig configures a server and client with TLS and ACLs that contacts nothing but itself. Its argument is
// the machine's directory.
const memoryNomadConfig = `
data_dir             = "%[1]s/data"
bind_addr            = "127.0.0.1"
disable_update_check = true
advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }
server { enabled = true, bootstrap_expect = 1 }
acl { enabled = true }
client {
  enabled           = true
  network_interface = "lo"
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
plugin "raw_exec" {
  config { enabled = true }
}
consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
tls {
  http      = true
  rpc       = true
  ca_file   = "%[1]s/nomad-agent-ca.pem"
  cert_file = "%[1]s/global-server-nomad.pem"
  key_file  = "%[1]s/global-server-nomad-key.pem"
}
`

// withNomad starts Nomad on a machine that is connected to no network, calls do and destroys the machine.
func withNomad(ctx context.Context, exe string, do func(*singleNode) error) (err error) {
	w, err := testbed.NewBridge()
	if err != nil {
		return err
	}
	dir := filepath.Dir(exe)
	defer func() { err = errors.Join(err, w.Close(), testbed.RemoveTraces(dir)) }()
	m, err := w.NewMachine("nomad", filepath.Join(dir, "m1"), false)
	if err != nil {
		return err
	}
	if err := m.Boot(); err != nil {
		return err
	}
	if err := m.CutLink(); err != nil {
		return err
	}
	token := uuid.New().String()
	nomad := []string{"/usr/bin/env", "--chdir", m.Dir, "CHECKPOINT_DISABLE=1", "NOMAD_ADDR=https://127.0.0.1:4646",
		"NOMAD_CACERT=nomad-agent-ca.pem", "NOMAD_TOKEN=" + token, exe}
	if err := startMemoryNomad(ctx, m, nomad, token); err != nil {
		return m.WithLog(fmt.Errorf("start Nomad: %w", err))
	}
	n := &singleNode{machine: m, cli: func(ctx context.Context, args ...string) error {
		_, err := m.Run(ctx, slices.Concat(nomad, args)...)
		return err
	}}
	// Nomad removes its tasks' cgroups, which would outlive the machine, when the node is drained.
	return errors.Join(do(n), n.cli(ctx, "node", "drain", "-self", "-enable", "-force", "-yes"))
}

// startMemoryNomad starts the agent with the command line nomad, makes token its management token, and waits until its
// node is ready.
func startMemoryNomad(ctx context.Context, m *testbed.Machine, nomad []string, token string) error {
	command := func(line string) []string { return slices.Concat(nomad, strings.Fields(line)) }
	for name, text := range map[string]string{"agent.hcl": fmt.Sprintf(memoryNomadConfig, m.Dir), "token": token} {
		if err := os.WriteFile(filepath.Join(m.Dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	for _, line := range []string{"tls ca create", "tls cert create -server"} {
		if _, err := m.Run(ctx, command(line)...); err != nil {
			return err
		}
	}
	if _, err := m.Start("agent.log", nil, command("agent -config agent.hcl")...); err != nil {
		return err
	}
	for _, step := range []struct{ line, want string }{{"acl bootstrap token", token}, {"node status", " ready"}} {
		_, err := waitfor.Poll(ctx, 2*time.Minute, time.Second, func(ctx context.Context) error {
			out, err := m.Run(ctx, command(step.line)...)
			if err == nil && !strings.Contains(out, step.want) {
				err = fmt.Errorf("nomad %s: unexpected output: %s", step.line, out)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
