package agenttest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/e2e/model/soak"
	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/state"
)

var (
	jobsSeed     = flag.Uint64("jobs.seed", 1, "first seed of TestGeneratedJobs")
	jobsCount    = flag.Uint64("jobs.count", 60, "number of jobs of TestGeneratedJobs; at most 8 with -short")
	jobsScenario = flag.String("jobs.scenario", "", "the only scenario of TestGeneratedJobs")
	jobsReduce   = flag.Bool("jobs.reduce", true, "reduce the failures of TestGeneratedJobs")
)

// TestGeneratedJobs runs generated jobs and edits in secure clusters of one and three nodes.
func TestGeneratedJobs(t *testing.T) {
	t.Parallel()
	selected, err := jobgen.Select(*jobsScenario, *jobsSeed, tier.Repeats(*jobsCount, 8))
	if err != nil {
		t.Fatal(err)
	}

	const perCluster = 100
	for nodes, all := range selected {
		for scenarios := range slices.Chunk(all, perCluster) {
			t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) { runScenarios(t, scenarios) })
		}
	}
}

// TestReducedScenarios runs the scenarios that have found faults.
func TestReducedScenarios(t *testing.T) {
	t.Parallel()
	byNodes := map[int][]jobgen.Scenario{}
	for _, text := range []string{
		"nodes:1,count,run",                   // replicas without ports shared an address
		"nodes:1,add-route,add-same-name,run", // a route reached the port of another service block
		"nodes:1,add-volume,type,run,break",   // a system job that had waited for a node had no stable version
		"nodes:1,type:01,run,add-check",       // a new check ran a completed job again

		"nodes:1,add-template:002,run,rename-service", // a template kept its own allocation under the old name
		"nodes:3,type,run,add-volume",                 // nodes without the volume kept the old version

		"nodes:1,add-route,run,misbind",  // health did not report a route whose connections all failed
		"nodes:3,type,volume-backup,run", // a system job waited for the nodes without its pool volume
		"nodes:3,add-pool-volumes,run,max-loss,volume-backup",
		"nodes:3,count,recreate,run,add-volume",
		"nodes:3,type:222250,run,add-volume", // a sysbatch job waited for the nodes without the volume
		"nodes:1,add-route,run,scale,deploy",
		"nodes:1,add-route,run,apply,revert",
		"nodes:1,type:011,count:05,run,scale,scale:03",
		"nodes:3,count,subdomain,add-probe,pre-stop,init-tasks:01,secret,expand-env,run,release",
		"nodes:1,publish-not-ready,sub-path,volume-group,memory-limit,run,headless",
		"nodes:1,add-probe:001,add-probe:002,secret:001,run,break:001",
		"nodes:1,count,add-service,grpc-probe,pre-stop-command,task-dirs,tmpfs,run,multiregion,deploy",
		"nodes:1,before,add-route,add-volume,secret,run,release,revert,scale,stop,break",
		"nodes:1,time-limit,script-probe,run",
		"nodes:1,add-route,add-volume,run,unreachable-image,revert",
		"nodes:1,add-route,publish-port:00002,secret,run,missing-secret,release",
		"nodes:1,add-route,add-volume,run,missing-secret:00002,release,prune",
		"nodes:1,run,unreachable-image,break,break:503541", // a renamed group's serving allocation was not counted

		"nodes:1,add-volume,run,volume-create",
		"nodes:3,add-unsized-volume,run,release,break",
		"nodes:1,add-volume,add-task:223504,run,missing-secret:33",
		"nodes:1,add-volume,add-task:223504,run,missing-secret:33002", // a poststart task got an empty item
		"nodes:1,subdomain,time-limit:411411,run,rename-service",
		"nodes:3,secret,pod,run,missing-secret", // a rollback that restored the pod block replaced healthy pods

		"nodes:1,add-route,count,pre-stop,run,docker-defaults", // the edit stopped the old allocation first
		"nodes:1,add-service,docker-dns,run,deploy",            // the stored file of a project was dropped
		"nodes:1,type:042532,add-service,pod,run,headless",     // the name kept its service IP
		"nodes:1,add-check,add-check,run,remove-check",
		"nodes:1,on-failure,run,unreachable-image,stop",
	} {
		s, err := jobgen.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		byNodes[s.Nodes] = append(byNodes[s.Nodes], s)
	}

	for nodes, scenarios := range byNodes {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) { runScenarios(t, scenarios) })
	}
}

// TestInterruptedCommands kills the leader and the node while a before_deploy command runs.
func TestInterruptedCommands(t *testing.T) {
	tier.Slow(t, "injects eight faults")
	scenario, err := jobgen.Parse("nodes:3,before,count,add-route,secret,run,release")
	if err != nil {
		t.Fatal(err)
	}

	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.Nodes = c.Nodes[:scenario.Nodes]
		c.joinAll()
		c.WaitReady(time.Minute)
		time.Sleep(time.Minute) // until all nodes are voters
		s := newSoakCluster(c)
		defer s.close()

		o := soak.Options{ConvergeTimeout: 3 * time.Minute}
		if err := soak.InterruptCommands(t.Context(), s, scenario, o); err != nil {
			t.Error(err)
		}
	}, prepareSoak)
}

// runScenarios runs scenarios that have the same number of nodes in a new cluster.
func runScenarios(t *testing.T, scenarios []jobgen.Scenario) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.Nodes = c.Nodes[:scenarios[0].Nodes]
		if len(c.Nodes) > 1 {
			c.joinAll()
		}
		c.WaitReady(time.Minute)
		s := newSoakCluster(c)
		defer s.close()

		if err := soak.RunScenarios(t.Context(), s, scenarios, soak.ScenarioOptions{
			Parallel: 12, Timeout: 2 * time.Minute, Reduce: *jobsReduce, Progress: func(line string) { t.Log(line) },
			Command: "go test ./agent/agenttest -run TestGeneratedJobs -jobs.scenario ",
		}); err != nil {
			t.Error(err)
		}
	}, prepareSoak)
}

func prepareSoak(first *Node) {
	first.c.opts.Ingress = true
	first.c.opts.Drivers = []string{"fake", "containerd", "exec"}
}

func (s *soakCluster) Workload() (image, command string) {
	return "file:///workload.tar", "/bin/workload"
}

func (s *soakCluster) IP(node int) string { return s.c.Nodes[node].Host.IP() }

// Resolve queries the zone that the DNS server of a real node would have.
func (s *soakCluster) Resolve(_ context.Context, node int, name string) (addrs []string, err error) {
	table := s.c.Nodes[node].agent.NetTable()
	if table == nil {
		return nil, nil
	}

	question := dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}
	answer, _ := edge.NewZone(table, false).Answer(question, "default")
	for _, record := range answer.Records {
		addrs = append(addrs, record.(*dns.A).A.String())
	}
	return addrs, nil
}

func (s *soakCluster) FromNode(node int, addr string) http.RoundTripper {
	n := s.c.Nodes[node]
	return &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			all := destinations(n.agent.NetTable(), netip.MustParseAddrPort(addr))
			if len(all) == 0 {
				return nil, syscall.ECONNREFUSED
			}
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			return n.Host.Dial(ctx, all[rand.IntN(len(all))].String())
		}}
}

// destinations takes the place of a node's nftables rules: it translates the address of a service to its endpoints.
func destinations(table *state.NetTable, addr netip.AddrPort) (all []netip.AddrPort) {
	if table == nil {
		return nil
	}
	i := slices.IndexFunc(table.Services, func(s state.NetService) bool {
		return state.ServiceAddr(table.Range, s.Number) == addr.Addr()
	})
	if i < 0 {
		return []netip.AddrPort{addr}
	}

	for _, e := range table.Services[i].Endpoints {
		ip := state.PodAddr(table.Range, e.Node, e.Slot)
		for _, n := range table.Nodes {
			if e.Slot == 0 && n.Number == e.Node {
				ip = n.HostIP
			}
		}
		if e.Listen == int(addr.Port()) {
			all = append(all, netip.AddrPortFrom(ip, uint16(e.Port)))
		}
	}
	return all
}
