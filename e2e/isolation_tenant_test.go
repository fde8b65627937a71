package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
)

func (s *isolation) limits(t *testing.T) {
	data := filepath.Join(s.server.Dir, "data")
	for want, c := range map[string]container{
		`network mode "host"`: {Config: `network_mode = "host"`},
		"static port 9000":    {Group: "network {\n port \"a\" { static = 9000 }\n}\n"},
		"priority 51":         {Job: "priority = 51"},
		"privileged":          {Config: "privileged = true"},
		"volumes = /":         {Config: `volumes = ["/:/host"]`},
		"artifact":            {Task: fmt.Sprintf(`artifact { source = "file://%s" }`, data)},
		"image = file":        {Image: "file://" + filepath.Join(s.bed.Dir, "original.tar")},
	} {
		c.ID = "escape"
		wantOutput(t, s.tenant(t, 1, "job", "run", s.file(t, c)), "does not allow", want)
	}
	wantOutput(t, s.tenant(t, 1, "job", "run", helloJob{ID: "escape", Count: 1}.file(t)), `driver "exec"`)
	for _, args := range [][]string{
		{"namespace", "apply", "--quota=", "shop"}, {"quota", "delete", "shop"},
		{"image", "import", s.probeImage(t, "tenant")},
		{"job", "run", "--namespace", "bank", s.file(t, container{ID: "escape"})},
	} {
		wantOutput(t, s.tenant(t, 1, args...), "requires")
	}
	// Not even a job of an unrestricted namespace reads the data directory.
	wantOutput(t, command(t, s.server, 1, "job", "run", s.file(t, container{ID: "reader", Type: "batch",
		Group: noRetries, Task: fmt.Sprintf(`artifact { source = "file://%s" }`, data)})), "data directory")
	command(t, s.server, 0, "job", "stop", "--purge", "reader")
	if info, err := os.Stat(s.server.Path(data)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the data directory: %v, %v; want mode 0700", info.Mode(), err)
	}
}

func (s *isolation) volumes(t *testing.T) {
	wantOutput(t, s.tenant(t, 1, "alloc", "exec", "site", "/bin/probe", "read", "/data/file"), "no such file")
	s.tenant(t, 0, "alloc", "exec", "site", "/bin/probe", "write", "/data/file", "tenant")
	s.tenant(t, 1, "volume", "delete", "--yes", canary+"-ledger")
	thief := container{ID: "thief", Group: ledger, Task: mountLedger, Config: `args = ["read", "/ledger/file"]`}
	s.fails(t, thief)
	s.fails(t, container{ID: "thief", Config: `volumes = ["canary-ledger:/l"]` + "\n" + `args = ["read", "/l/file"]`})
	// deletes the empty volume that the tenant's job created
	wantOutput(t, s.tenant(t, 0, "volume", "delete", "--yes", canary+"-ledger"), "Deleted")

	wantOutput(t, s.tenant(t, 1, "volume", "create", "--capacity", "11GiB", "big"), `quota "shop"`, "host_volumes")
	s.tenant(t, 0, "volume", "create", "--capacity", "1GiB", "--node", s.worker.Name, "own")
	wantOutput(t, s.tenant(t, 0, "volume", "list"), "own", "data")
	wantOutput(t, command(t, s.server, 0, "volume", "list", "-A"), "own", "data", canary+"-ledger", "bank", "shop")
}

func (s *isolation) hosts(t *testing.T) {
	for _, group := range []string{
		routed("grab", "ingress {\n hosts = [\""+victimHost+"\"]\n path = \"/login\"\n}"),
		routed("grab", "", "routers.grab.rule=Host(`"+strings.ToUpper(victimHost)+"`)", "routers.grab.priority=1000"),
	} {
		out := s.tenant(t, 1, "job", "run", s.file(t, container{ID: "grab", Group: group}))
		wantOutput(t, out, victimHost)
		wantHidden(t, out, canary)
	}
	s.tenant(t, 0, "job", "run", s.file(t, container{ID: "grab",
		Group: routed("grab", "", "routers.grab.rule=HostRegexp(`^b.*`)", "routers.grab.priority=1000")}))
	s.waitFor(t, "blog.example.org", "grab")
	s.waitFor(t, victimHost, canary)
	s.tenant(t, 0, "job", "stop", "--purge", "grab")

	// An operator gives the tenant the ports of the API and of a host process.
	var listener net.Listener
	if err := testbed.InNetNS(s.server.NetNS(), func() (err error) {
		listener, err = net.Listen("tcp", ":2222")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }() // may already be closed
	command(t, s.server, 0, "namespace", "apply", "--ingress-ports", "2222,4646", "shop")
	port := func(n int) string {
		return s.file(t, container{ID: "port", Group: routed("port", fmt.Sprintf("ingress { port = %d }", n))})
	}
	wantOutput(t, s.tenant(t, 1, "job", "run", port(4646)), "4646")
	s.try(t, "job", "run", port(2222))
	healthShows(t, 20*time.Second, s.server, "2222")
	c, err := net.Dial("tcp", net.JoinHostPort(s.server.IP.String(), "2222"))
	must(t, err)
	defer func() { _ = c.Close() }() // nothing to flush
	defer time.AfterFunc(10*time.Second, func() { _ = listener.Close() }).Stop()
	if accepted, err := listener.Accept(); err != nil {
		t.Error("the host process got no connection:", err)
	} else if err := accepted.Close(); err != nil {
		t.Error(err)
	}
	s.tenant(t, 0, "job", "stop", "--purge", "port")
}

func (s *isolation) images(t *testing.T) {
	s.victim(t, 0, "job", "run", s.file(t, container{ID: canary + "-private", Image: s.privateImage, Group: fastUpdate,
		Config: "auth {\n username = \"bank\"\n password = \"canary\"\n}"}))
	wantOutput(t, s.fails(t, container{ID: "cached", Image: s.privateImage}), "the registry requires credentials")
}

func (s *isolation) responses(t *testing.T) {
	node, err := s.server.API.FindNode(t.Context(), s.server.Name, api.QueryOptions{})
	must(t, err)
	for _, path := range []string{
		"/v1/topology", "/v1/node/" + node.ID, "/v1/node/" + node.ID + "/allocations", "/v1/node/" + node.ID + "/why",
		"/v1/client/allocations/stats?node_id=" + node.ID, "/v1/jobs?namespace=*",
	} {
		wantHidden(t, s.tenant(t, 0, "operator", "api", path), canary)
	}
	for _, args := range [][]string{
		{"health"}, {"ps", "-A"}, {"volume", "list", "-A"}, {"ingress", "list", "-A"}, {"service", "list", "-A"},
		{"var", "list", "-A"}, {"quota", "list"}, {"node", "status", s.server.Name},
		{"job", "plan", s.file(t, container{ID: "big", Count: 30})},
	} {
		out, _ := s.try(t, args...)
		wantHidden(t, out, canary)
		wantHidden(t, out, "Error")
	}
	s.tenant(t, 1, "service", "resolve", canary+".bank")
	wantOutput(t, s.tenant(t, 0, "ingress", "logs"), tenantHost)
}

func (s *isolation) token(t *testing.T, policy string) string {
	t.Helper()
	return strings.TrimSpace(command(t, s.server, 0, "acl", "token", "create", "--name", policy, "--policy", policy,
		"-t", "{{.SecretID}}"))
}

// privatePorts runs a container without a network block in a namespace without limits.
func (s *isolation) privatePorts(t *testing.T) {
	command(t, s.server, 0, "job", "run", s.file(t, container{ID: "db", Group: fastUpdate}))
	if c, err := net.DialTimeout("tcp", net.JoinHostPort(s.server.IP.String(), "8080"), 5*time.Second); err == nil {
		t.Error("port 8080 is reachable at the node's address", c.Close())
	}
	command(t, s.server, 0, "job", "stop", "--purge", "db")
}

func (s *isolation) quota(t *testing.T) {
	limit := func(allocations int) {
		command(t, s.server, 0, "quota", "apply", jobFile(t, fmt.Sprintf(
			"name = \"shop\"\nlimit {\n region_limit {\n allocations = %d\n}\n}\n", allocations)))
	}
	limit(3) // the job site has one
	pair := container{ID: "pair", Count: 2, Group: fastUpdate}
	s.tenant(t, 0, "job", "run", s.file(t, pair))
	extra := s.file(t, container{ID: "extra"})
	wantOutput(t, s.tenant(t, 1, "job", "plan", extra), `quota "shop"`)
	s.tenant(t, 0, "job", "run", "--detach", extra)
	pair.Env = map[string]string{"VERSION": "2"}
	s.tenant(t, 0, "job", "run", s.file(t, pair))
	wantOutput(t, s.tenant(t, 0, "job", "why", "extra"), `quota "shop"`, "allocations")
	health, _ := s.try(t, "health")
	wantOutput(t, health, "extra", `quota "shop"`)
	wantOutput(t, s.tenant(t, 0, "quota", "list"), "allocations 3/3")
	limit(20)
	s.tenant(t, 0, "job", "wait", "extra")
	s.tenant(t, 0, "job", "stop", "--purge", "pair")
	s.tenant(t, 0, "job", "stop", "--purge", "extra")
}

func (s *isolation) unharmed(t *testing.T) {
	s.waitFor(t, victimHost, canary)
	for _, file := range []string{"/data/file", "/ledger/file"} {
		if got := s.victim(t, 0, "alloc", "exec", canary, "/bin/probe", "read", file); got != canary {
			t.Errorf("%s has %q", file, got)
		}
	}
	allocs, _, err := s.server.API.JobAllocations(t.Context(), canary, api.QueryOptions{Namespace: "bank"})
	if err != nil || len(allocs) != 1 || allocs[0].TaskStates[canary].Restarts > 0 {
		t.Errorf("the victim's allocations: %+v, %v; want one that never restarted", allocs, err)
	}
	for _, n := range s.bed.Nodes {
		if !n.AgentAlive() {
			t.Errorf("the agent of %s has exited", n.Name)
		}
	}
}
