package e2e

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
)

// Everything that belongs to the victim has "canary" in its name or content.
const (
	canary     = "canary"
	victimHost = "bank.example.com"
	tenantHost = "shop.example.com"
)

// isolation is a cluster in which the restricted namespace shop runs alongside the victim's namespace bank.
type isolation struct {
	bed            *testbed.Testbed
	server, worker *testbed.Node
	home           string // home directory of the logged-in tenant
	probe          string // path of the probe program
	privateImage   string // an image that only the victim has credentials for
}

// TestIsolation checks that neither a restricted tenant nor a worker can affect another namespace or an agent. The
// nodes allow host paths and privileged containers, so that only the namespace's limits prevent their use.
func TestIsolation(t *testing.T) {
	t.Parallel()
	s := &isolation{home: t.TempDir()}
	s.bed = newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd,
		ConfigFor: func(host net.IP) string {
			return fmt.Sprintf(`drivers {
  containerd {
    allow_privileged = true
    volumes { enabled = true }
    registry "%s:5000" { plain_http = true }
  }
}`, host)
		}})
	s.server, s.worker = s.bed.Nodes[0], s.bed.Nodes[1]
	s.prepare(t)
	for _, c := range []step{
		{"limits refuse access to the node", s.limits},
		{"volumes belong to a namespace", s.volumes},
		{"host names and ports belong to a namespace", s.hosts},
		{"a cached private image needs a login", s.images},
		{"responses name no job of the victim", s.responses},
		{"an undeclared port is private", s.privatePorts},
		{"a quota is enforced during an update", s.quota},
		{"a worker is not a server", s.workerKey},
		{"no job or packet stops an agent", s.abuse},
		{"the ingress forwards what it matched", s.requests},
		{"policies deny variables and node access", s.policies},
		{"secrets and escape sequences are not shown", s.output},
		{"the victim is unharmed", s.unharmed},
	} {
		t.Run(c.name, c.run)
	}
}

// container is a job of probes. Count defaults to 1, and Image to the imported probe.
type container testbed.Job

// file writes the job file. All containers run on the server, where they could interfere with each other.
func (s *isolation) file(t *testing.T, c container) string {
	t.Helper()
	c.Name, c.Node = c.ID, s.server.Name
	c.Count = max(1, c.Count)
	c.Image = cmp.Or(c.Image, "example.test/probe:1")
	c.CPU, c.MemoryMB = 20, 48

	vars := map[string]string{"NAME": c.ID}
	maps.Copy(vars, c.Env)
	c.Env = vars
	return jobFile(t, testbed.Job(c).String())
}

// HCL fragments for a group.
const (
	fastUpdate = "update { min_healthy_time = \"100ms\" }\n"
	httpPort   = "network {\n port \"http\" { to = 8080 }\n}\n"
)

// routed returns the HCL of a group's service with an ingress block or with Traefik tags.
func routed(name, ingress string, tags ...string) string {
	if len(tags) > 0 {
		ingress = `tags = ["traefik.enable=true", "traefik.http.` + strings.Join(tags, `", "traefik.http.`) + `"]`
	}
	return fastUpdate + httpPort + fmt.Sprintf("service {\n name = %q\n port = \"http\"\n %s\n}\n", name, ingress)
}

// buildProbe builds the program in e2e/probe and returns its path.
func buildProbe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "probe")
	must(t, testbed.Build("./probe", path))
	return path
}

// prepare starts the victim's job, logs the tenant in and starts the tenant's job.
func (s *isolation) prepare(t *testing.T) {
	s.probe = buildProbe(t)
	command(t, s.server, 0, "image", "import", s.probeImage(t, "original"))
	s.privateImage = privateImage(t, s.bed, "bank", canary)

	command(t, s.server, 0, "namespace", "apply", "bank")
	s.victim(t, 0, "var", "put", canary+"/db", "password="+canary+"-secret")
	s.victim(t, 0, "volume", "create", "--type", "created", "--node", s.server.Name, canary+"-ledger")
	s.victim(t, 0, "job", "run", s.file(t, container{ID: canary, Config: `volumes = ["data:/data"]`,
		Group: routed(canary, `ingress { hosts = ["`+victimHost+`"] }`) + ledger,
		Env:   map[string]string{"PASSWORD": "${secret.db.password}"},
		Task: mountLedger + `
      secret "db" { path = "canary/db" }
      service {
        name = "canary-checked"
        check {
          type     = "script"
          command  = "/bin/probe"
          args     = ["print", "connected with $PASSWORD"]
          interval = "1s"
          timeout  = "10s"
        }
      }`}))
	for _, file := range []string{"/data/file", "/ledger/file"} {
		s.victim(t, 0, "alloc", "exec", canary, "/bin/probe", "write", file, canary)
	}

	command(t, s.server, 0, "namespace", "apply", "--restricted", "shop")
	login := strings.Fields(command(t, s.server, 0, "invite", "--user", "mallory", "--namespace", "shop"))
	wantOutput(t, s.tenant(t, 0, login[1:5]...), "developer@shop")
	s.tenant(t, 0, "job", "run", s.file(t, container{ID: "site", Config: `volumes = ["data:/data"]`,
		Group: routed("site", "",
			"routers.all.rule=Host(`"+tenantHost+"`)",
			"routers.admin.rule=Host(`"+tenantHost+"`) && PathPrefix(`/admin`)", "routers.admin.middlewares=auth",
			"middlewares.auth.basicauth.users=u:{SHA}UWuXg/ylF+7L0dBk2i0WUxCxl1k=",
			"middlewares.auth.basicauth.headerField=X-User",
			"routers.staff.rule=Host(`"+tenantHost+"`) && PathPrefix(`/staff`)", "routers.staff.middlewares=office",
			"middlewares.office.ipallowlist.sourcerange=0.0.0.0/0", "middlewares.office.ipallowlist.ipstrategy.deep=2",
			"routers.greedy.rule=PathPrefix(`/`)", "routers.greedy.priority=1")}))
	s.waitFor(t, victimHost, canary)
	s.waitFor(t, tenantHost, "site")
}

// HCL fragments that use the victim's volume in a group and in a task.
const (
	ledger      = "volume \"v\" {\n type = \"host\"\n source = \"canary-ledger\"\n}\n"
	mountLedger = "volume_mount {\n volume = \"v\"\n destination = \"/ledger\"\n}\n"
)

// probeImage writes an image of the probe whose file /from contains the given text.
func (s *isolation) probeImage(t *testing.T, from string) string {
	t.Helper()
	img, err := image.Build(s.probe, image.Config{Files: map[string]string{"/from": from}})
	tar := filepath.Join(s.bed.Dir, from+".tar")
	if err == nil {
		err = image.WriteTar(img, tar, "example.test/probe:1")
	}
	must(t, err)
	return tar
}

// victim runs a command in the victim's namespace, with a management token.
func (s *isolation) victim(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	return command(t, s.server, wantCode, append([]string{"--namespace", "bank"}, args...)...)
}

// try runs a command with only the tenant's credentials.
func (s *isolation) try(t *testing.T, args ...string) (out string, code int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, env.drover, args...)
	cmd.Env = []string{"HOME=" + s.home}
	text, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatalf("drover %s: %v", strings.Join(args, " "), err)
	}
	return string(text), cmd.ProcessState.ExitCode()
}

// tenant is like try, but checks the exit code.
func (s *isolation) tenant(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	out, code := s.try(t, args...)
	if code != wantCode {
		t.Fatalf("tenant: drover %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, wantCode, out)
	}
	return out
}

// fails runs a batch job of the tenant that must not succeed, and returns all output that the tenant sees.
func (s *isolation) fails(t *testing.T, c container) string {
	t.Helper()
	c.Type, c.Group = "batch", c.Group+noRetries
	out, code := s.try(t, "job", "run", "--no-pin", s.file(t, c)) // the node must refuse, not only the leader
	if code == 0 {
		t.Errorf("job %s has run:\n%s", c.ID, out)
	}
	logs, _ := s.try(t, "alloc", "logs", c.ID)
	s.try(t, "job", "stop", "--purge", c.ID)
	return out + logs
}

// request sends a request to the worker's ingress. header holds alternating names and values.
func (s *isolation) request(ctx context.Context, host, path string, header ...string) (*http.Response, string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.worker.IP.String(), nil)
	if err != nil {
		return nil, "", err
	}
	req.Host, req.URL.Opaque, req.Close = host, "//"+host+path, true // send the path unmodified
	for i := 0; i < len(header); i += 2 {
		req.Header[header[i]] = []string{header[i+1]}
	}
	res, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return nil, "", err
	}
	defer func() { _ = res.Body.Close() }() // nothing to flush
	body, err := io.ReadAll(res.Body)
	return res, string(body), err
}

// waitFor waits until a job responds to requests for a host.
func (s *isolation) waitFor(t *testing.T, host, job string) {
	t.Helper()
	eventually(t, 20*time.Second, job+" responds at "+host, func(ctx context.Context) error {
		_, body, err := s.request(ctx, host, "/")
		if err == nil && !strings.Contains(body, "name "+job+"\n") {
			err = fmt.Errorf("the response is %q", body)
		}
		return err
	})
}

// wantHidden fails the test if text contains word.
func wantHidden(t *testing.T, text, word string) {
	t.Helper()
	if strings.Contains(text, word) {
		t.Errorf("%q is shown in:\n%s", word, text)
	}
}
