package peers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// nomadServerConfig configures a server with ACLs and mutual TLS that contacts no other host. %[1]s is its directory.
const nomadServerConfig = `
data_dir             = "%[1]s/data"
bind_addr            = "127.0.0.1"
disable_update_check = true
advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }
ports { http = 14646, rpc = 14647, serf = 14648 }
server { enabled = true, bootstrap_expect = 1 }
acl { enabled = true }
client {
  options = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean" }
}
consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
tls {
  http                = true
  rpc                 = true
  verify_https_client = true
  ca_file             = "%[1]s/nomad-agent-ca.pem"
  cert_file           = "%[1]s/global-server-nomad.pem"
  key_file            = "%[1]s/global-server-nomad-key.pem"
}
`

// startNomadServer starts a real Nomad server. It returns Nomad's command line with a management token, and the path of
// the server's configuration.
func startNomadServer(t *testing.T) (nomad program, config string) {
	t.Helper()
	dir := t.TempDir()
	nomad = program{name: "nomad", env: []string{"CHECKPOINT_DISABLE=1", "NOMAD_CLI_NO_COLOR=1",
		"NOMAD_CLI_SHOW_HINTS=false"}}
	for _, line := range []string{"tls ca create", "tls cert create -server", "tls cert create -cli"} {
		cmd := nomad.command(t.Context(), line)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("nomad %s: %v\n%s", line, err, out)
		}
	}
	config = filepath.Join(dir, "server.hcl")
	if err := os.WriteFile(config, fmt.Appendf(nil, nomadServerConfig, dir), 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	server := nomad.command(t.Context(), "agent -config "+config)
	server.Stdout, server.Stderr = &log, &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("Nomad's log:\n%s", &log)
		}
	})
	nomad = nomad.with("NOMAD_ADDR=https://127.0.0.1:14646", "NOMAD_CACERT="+dir+"/nomad-agent-ca.pem",
		"NOMAD_CLIENT_CERT="+dir+"/global-cli-nomad.pem", "NOMAD_CLIENT_KEY="+dir+"/global-cli-nomad-key.pem")
	return nomad.with("NOMAD_TOKEN=" + find(t, nomad.await(t, "acl bootstrap"), `Secret ID += `+uuid)), config
}

// droverCommand returns Drover's command line, with a management token for the cluster's server.
func (c *cluster) droverCommand(t *testing.T) program {
	t.Helper()
	binary, err := exec.LookPath(os.Getenv("DROVER_BIN"))
	if err == nil {
		binary, err = filepath.Rel(peersDir(), binary) // programs are named relative to that directory
	}
	if err != nil {
		t.Fatal(err)
	}
	return program{name: binary, env: []string{"HOME=" + t.TempDir(), "DROVER_ADDR=" + c.env["DROVER_ADDR"],
		"DROVER_TOKEN=" + c.env["DROVER_TOKEN"], "DROVER_CACERT=" + c.env["SSL_CERT_FILE"]}}
}

// fillNomad creates one object of each kind, and returns a token that may only read the jobs of one namespace.
func fillNomad(t *testing.T, n program) (reader string) {
	n.run(t, 0, "namespace apply -description Shop shop")
	n.run(t, 0, "node pool apply plain-pool.hcl")
	n.run(t, 0, "acl policy apply developer readers.hcl")
	n.run(t, 0, "acl policy apply -namespace shop -job web workload readers.hcl")
	n.run(t, 0, "acl role create -name support -policy developer")
	n.await(t, "var put -namespace shop nomad/jobs/web password=hunter2") // waits for the keyring
	n.run(t, 0, "job run -detach -namespace shop -var memory=48 web.nomad.hcl")
	n.run(t, 0, "job run -detach nightly.nomad.hcl")
	n.run(t, 0, "job run -detach report.nomad.hcl")
	n.run(t, 0, "job dispatch -detach -meta day=monday report")
	n.run(t, 0, "job run -detach huge.nomad.hcl")
	n.run(t, 0, "job stop -detach huge")
	n.run(t, 0, "job run -detach -namespace shop mesh.nomad.hcl")
	n.run(t, 0, "job run -detach vm.nomad.hcl")
	// Nomad has no clients, so the first deployment would block scaling.
	n.run(t, 0, "deployment fail -detach -namespace shop "+
		find(t, n.await(t, "job deployments -verbose -latest -namespace shop web", uuid), uuid))
	n.run(t, 0, "job scale -detach -namespace shop web 3")
	return find(t, n.run(t, 0, "acl token create -name ci -policy developer"), `Secret ID += `+uuid)
}

// TestMigration imports a real Nomad cluster and starts one of its jobs.
func TestMigration(t *testing.T) {
	c := newCluster(t, "")
	nomad, config := startNomadServer(t)
	reader := fillNomad(t, nomad)
	drover := c.droverCommand(t)
	both := drover.with(nomad.env...)
	const versions = "job inspect -namespace shop -t {{.JobModifyIndex}} web"
	before := nomad.run(t, 0, versions)

	both.run(t, 2, "migrate nomad", `web +shop +service +active +3 +yes +import\n`, `vm .* failed\n`, "qemu",
		`huge +default +batch +stopped`, "Tokens: .*ci", "Unfinished runs.*report/dispatch-", "Nothing was changed")
	drover.run(t, 0, "job status -A", "No jobs")
	both.with("NOMAD_TOKEN="+reader).run(t, 2, "migrate nomad", "may not list", "would be incomplete")
	both.with("NOMAD_CLIENT_CERT=", "NOMAD_CLIENT_KEY=").run(t, 1, "migrate nomad", "cannot read from Nomad")

	both.run(t, 0, "migrate nomad --apply web", `variable +shop +nomad/jobs/web +imported`, "4 imported")
	out := both.run(t, 2, "migrate nomad --apply", `web .* unchanged\n`, `mesh .* yes +imported\n`,
		`nightly +default +batch/periodic .* yes +imported\n`, `node pool +- +gpu +imported`, "import is incomplete")
	if strings.Contains(out, "hunter2") {
		t.Error("the report contains the value of a variable")
	}
	nomad.run(t, 0, "job stop -detach -purge vm")
	both.run(t, 0, "migrate nomad --apply", `(\d+) objects: \d+ unchanged\.`)
	drover.run(t, 0, "system gc")
	drover.run(t, 0, "alloc list -A --json", `^\[\]`)
	drover.run(t, 0, "job status -A -o name", `^(\S*(huge|nightly|report|mesh|web)\n){5}$`)
	drover.run(t, 0, "acl role info support", "nomad-developer")
	drover.run(t, 0, "acl policy info --json workload", `"JobID": "web"`)
	drover.run(t, 0, "var get --namespace shop --item password nomad/jobs/web", "^hunter2")
	if after := nomad.run(t, 0, versions); after != before {
		t.Errorf("the job's index in Nomad changed from %s to %s", before, after)
	}

	nomad.run(t, 0, "job stop -detach -namespace shop web")
	drover.run(t, 0, "job start --namespace shop web")
	drover.run(t, 0, "job status --namespace shop -t {{.JobSummary.Summary.app.Running}} web", "^3")
	drover.run(t, 0, "job plan --namespace shop --var memory=48 --var count=3 web.nomad.hcl",
		`min_healthy_time: 10s => 1s`, `Group "app": 3 to update in place`)
	drover.run(t, 0, "job scale --namespace shop web 1")
	both.run(t, 0, "migrate nomad --apply", `web .* kept\n`)
	drover.await(t, "job status --namespace shop -t {{.JobSummary.Summary.app.Running}} web", "^1")

	converted := filepath.Join(t.TempDir(), "drover.hcl")
	drover.run(t, 0, "config convert "+config+" -o "+converted, "tls.verify_https_client", "consul.auto_advertise")
	drover.run(t, 0, "config validate "+converted, "is valid")
}
