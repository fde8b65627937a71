package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// nomadJob is a request that registers a job without allocations. Its argument is the job's number.
const nomadJob = `{"Job": {"ID": "api-%05[1]d", "Name": "api-%05[1]d", "Type": "service", "Datacenters": ["*"],
"TaskGroups": [{"Name": "g", "Count": 0, "Tasks": [{"Name": "task", "Driver": "docker", "Config": {"image": "app:1"},
"Resources": {"CPU": 10, "MemoryMB": 10}}]}]}}`

// nomadServerConfig configures a Nomad server that contacts nothing but the other servers.
const nomadServerConfig = `name = "s%[1]d"
data_dir = %[2]q
bind_addr = "127.0.0.1"
log_level = "warn"
disable_update_check = true
ports {
  http = %[3]d
  rpc  = %[4]d
  serf = %[5]d
}
advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
client {
  options = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" }
}
server {
  enabled          = true
  bootstrap_expect = 3
  server_join {
    retry_join     = ["127.0.0.1:%[6]d"]
    retry_interval = "1s"
  }
}
`

// registerAsNomadClient registers new jobs as a client of Nomad's API. Only requests with the headers of Nomad's Go
// client pass through the translation layer.
func (l *apiBench) registerAsNomadClient(goClient bool) func(*cluster) requester {
	return func(c *cluster) requester {
		var servers []api.Config
		for _, s := range c.servers {
			servers = append(servers, s.Client)
		}
		return l.postJobs(servers, goClient)
	}
}

// postJobs registers new jobs with plain HTTP requests, which Nomad and Drover both accept.
func (l *apiBench) postJobs(servers []api.Config, goClient bool) requester {
	return func(i int) (func(context.Context) error, error) {
		server := servers[i%len(servers)]
		roots := x509.NewCertPool()
		if server.Authority != "" && !roots.AppendCertsFromPEM([]byte(server.Authority)) {
			return nil, errors.New("the CA certificate is not valid PEM")
		}
		client := &http.Client{Transport: &http.Transport{DisableCompression: true,
			TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}}}
		return func(ctx context.Context) error {
			return postJob(ctx, client, server, goClient, fmt.Sprintf(nomadJob, l.jobs.Add(1)))
		}, nil
	}
}

func postJob(ctx context.Context, client *http.Client, server api.Config, goClient bool, body string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, server.Addr+"/v1/jobs", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("X-Nomad-Token", server.Token)
	if goClient {
		req.Header.Set("Accept-Encoding", "gzip")
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("register a job: %s: %s", res.Status, text)
	}
	if err == nil && goClient && !strings.Contains(string(text), `"EvalID"`) {
		err = fmt.Errorf("register a job: the response was not translated: %s", text)
	}
	return err
}

// measureNomad measures registrations on three new Nomad servers, without TLS or ACLs.
func (l *apiBench) measureNomad(ctx context.Context, binary string, rate *result) (err error) {
	ports, portsErr := fleet.FreePorts(9)
	dir, err := os.MkdirTemp(l.dir, "nomad-")
	if err := errors.Join(portsErr, err); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			logf("%s", testbed.LogTails(dir, 15))
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	var servers []api.Config
	for i := range 3 {
		own, data := ports[3*i:], filepath.Join(dir, fmt.Sprintf("s%d", i+1))
		stop, err := startNomadServer(binary, data,
			fmt.Sprintf(nomadServerConfig, i+1, data, own[0], own[1], own[2], ports[2]))
		if err != nil {
			return err
		}
		defer stop()
		servers = append(servers, api.Config{Addr: fmt.Sprintf("http://127.0.0.1:%d", own[0])})
	}
	for _, s := range servers {
		if _, err := waitfor.Poll(ctx, time.Minute, 200*time.Millisecond, func(ctx context.Context) error {
			return postJob(ctx, http.DefaultClient, s, false, fmt.Sprintf(nomadJob, l.jobs.Add(1)))
		}); err != nil {
			return fmt.Errorf("wait for Nomad: %w", err)
		}
	}
	_, err = l.run(ctx, l.postJobs(servers, false), rate)
	return err
}

// startNomadServer starts a server in a new directory and returns a function that kills it.
func startNomadServer(binary, dir, config string) (stop func(), err error) {
	file := filepath.Join(dir, "agent.hcl")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(file, []byte(config), 0o600)); err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "agent.log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(binary, "agent", "-config", file)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()         // it was killed
	}, cmd.Start()
}
