package peers

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// placementOf returns the running allocation of a job with its node.
func (c *cluster) placementOf(t *testing.T, job string) (allocID string, node *testbed.Node) {
	t.Helper()
	out := c.nomad().await(t, "job allocs -t '{{range .}}{{.ID}} {{.NodeName}} {{.ClientStatus}}{{end}}' "+job,
		"(?m) running$")
	fields := strings.Fields(out)
	return fields[0], c.Node(fields[1])
}

func restartAgent(t *testing.T, n *testbed.Node) {
	t.Helper()
	if err := n.KillAgent(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.StartAgent(); err != nil {
		t.Fatal(err)
	}
}

// TestNomadInTask runs Nomad's command line inside a bridged task, with the task's identity and API socket.
func TestNomadInTask(t *testing.T) {
	c := newCluster(t, "")
	n := c.nomad()
	n.run(t, 0, "namespace apply shop")
	n.run(t, 0, "var put nomad/jobs/caller password=mine")
	n.run(t, 0, "var put nomad/jobs/other password=theirs")
	n.run(t, 0, "job run caller.nomad.hcl", "Status += successful")
	n.run(t, 0, "job inspect caller", `"Env": true`)
	alloc, node := c.placementOf(t, "caller")
	inTask := func(command string) string {
		return fmt.Sprintf("alloc exec -i=false -t=false %s /bin/sh -c 'NOMAD_ADDR=$NOMAD_UNIX_ADDR %s'", alloc,
			strings.Replace(command, "nomad ", filepath.Join(peersDir(), "nomad")+" ", 1))
	}
	n.run(t, 0, inTask("nomad var get -item password nomad/jobs/caller"), "(?m)^mine$")
	n.run(t, 1, inTask("nomad var get nomad/jobs/other"), "(?i)permission denied")
	n.run(t, 1, inTask("nomad var put -force nomad/jobs/caller password=new"), "(?i)permission denied")
	n.run(t, 1, inTask("nomad node status"), "(?i)permission denied")
	n.run(t, 1, inTask("NOMAD_TOKEN= nomad service list"), "401")
	n.run(t, 0, inTask("NOMAD_TOKEN=$(cat $NOMAD_SECRETS_DIR/nomad_token) nomad service list"))
	n.run(t, 1, inTask("nomad job status -namespace shop"), "(?i)permission denied")

	n.run(t, 0, "acl policy apply -namespace default -job caller -group app -task main shop-reader services.hcl")
	n.run(t, 0, "acl policy info shop-reader", "JobID += caller", "Task += main")
	n.run(t, 0, inTask("nomad job status -namespace shop"), "No running jobs")

	restartAgent(t, node)
	n.await(t, inTask("nomad var get -item password nomad/jobs/caller"), "(?m)^mine$")
	n.run(t, 0, "alloc status "+alloc, "Total Restarts = 0")
}

// TestTraefikAsJob runs Traefik with its own identity. Both of its providers see the services of its namespace, and
// those of another one through a workload policy.
func TestTraefikAsJob(t *testing.T) {
	c := newCluster(t, "")
	n, program := c.nomad(), " -var traefik="+filepath.Join(peersDir(), "traefik")
	n.run(t, 0, "namespace apply shop")
	n.run(t, 0, "job run -detach"+program+" -var name=blog backend.nomad.hcl")
	n.run(t, 0, "job run -detach -namespace shop"+program+" -var name=cart backend.nomad.hcl")
	n.run(t, 0, "job run"+program+" traefik.nomad.hcl", "Status += successful")
	alloc, node := c.placementOf(t, "traefik")
	expect := func(service string, status int) {
		t.Helper()
		for _, provider := range []string{"nomad", "catalog"} {
			_, err := waitfor.Poll(t.Context(), commandTimeout, time.Second/4, func(ctx context.Context) error {
				return pingThrough(ctx, node, service+"."+provider+".test", status)
			})
			if err != nil {
				n.run(t, 0, "alloc logs "+alloc)
				t.Fatal(err)
			}
		}
	}
	expect("blog", http.StatusOK)
	n.await(t, "service info -namespace shop cart", "backend")
	expect("cart", http.StatusNotFound)
	n.run(t, 0, "acl policy apply -namespace default -job traefik traefik services.hcl")
	expect("cart", http.StatusOK)

	restartAgent(t, node)
	n.await(t, "job stop -detach backend")
	expect("blog", http.StatusNotFound)
	expect("cart", http.StatusOK)
	n.run(t, 0, "alloc status "+alloc, "Total Restarts = 0")
}

// pingThrough requests /ping of a host from the Traefik on a node, and returns an error unless it gets the status.
func pingThrough(ctx context.Context, node *testbed.Node, host string, status int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+node.IP.String()+":8081/ping", nil)
	if err != nil {
		return err
	}
	req.Host = host
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != status {
		body, _ := io.ReadAll(res.Body)
		return fmt.Errorf("%s: got %s %q, want status %d", host, res.Status, body, status)
	}
	return nil
}
