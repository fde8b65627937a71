package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
)

// outside is the test's own network namespace, which is not a node.
const outside = "/proc/self/ns/net"

// TestPrivateByDefault checks that only the declared ports of containers are reachable from outside.
func TestPrivateByDefault(t *testing.T) {
	s := &networkScenario{bed: newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd}),
		image: "file://" + helloImage(t)}
	s.via = s.bed.Nodes[0]
	t.Run("a job for Nomad's Docker driver", s.dockerJob)
	t.Run("two Compose projects", s.composeProjects)
}

// deploy runs a job file, waits for its deployment, and returns its allocations by group.
func (s *networkScenario) deploy(t *testing.T, id, file string) map[string]testbed.Pod {
	t.Helper()
	command(t, s.via, 0, "job", "run", file)
	live, err := runningAllocs(t.Context(), s.via, id)
	must(t, err)
	pods := map[string]testbed.Pod{}
	for _, a := range live {
		pods[a.TaskGroup] = s.bed.Pod(a)
	}
	return pods
}

func (s *networkScenario) atNode(p testbed.Pod, port int) string {
	return fmt.Sprintf("%s:%d", s.bed.Node(p.NodeName).IP, port)
}

func wantReply(t *testing.T, from, addr string, p testbed.Pod) {
	t.Helper()
	eventually(t, 15*time.Second, p.Name+" responds at "+addr, func(ctx context.Context) error {
		got, err := testbed.GetFrom(ctx, from, addr)
		if err == nil && got.Alloc != p.ID {
			err = fmt.Errorf("allocation %s responds", got.Alloc)
		}
		return err
	})
}

func wantRefused(t *testing.T, addr string) {
	t.Helper()
	if got, err := testbed.GetFrom(t.Context(), outside, addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("%s from outside: %+v, %v; want a refused connection", addr, got, err)
	}
}

const dockerJob = `job "docker" {
  update { min_healthy_time = "1s" }
  group "db" {
    task "db" {
      driver = "docker"
      config { image = %[1]q }
      env { HELLO_ADDR = ":6379" }
      service {
        name         = "db"
        port         = "6379"
        address_mode = "driver"
        %[3]s
      }
    }
  }
  group "mixed" {
    network {
      port "box" {}
      port "native" {}
    }
    task "box" {
      driver = "docker"
      config {
        image = %[1]q
        ports = ["box"]
      }
      env { HELLO_ADDR = ":${NOMAD_PORT_box}" }
    }
    task "native" {
      driver = "exec"
      config { command = %[2]q }
      env { HELLO_ADDR = ":${NOMAD_PORT_native}" }
      service {
        name = "native"
        port = "native"
        %[3]s
      }
    }
  }
  group "host" {
    task "host" {
      driver = "docker"
      config {
        image        = %[1]q
        network_mode = "host"
      }
      env { HELLO_ADDR = ":6380" }
    }
  }
}`

func (s *networkScenario) dockerJob(t *testing.T) {
	const check = "check {\n type = \"tcp\"\n interval = \"1s\"\n timeout = \"1s\"\n}"
	pods := s.deploy(t, "docker", jobFile(t, fmt.Sprintf(dockerJob, s.image, env.hello, check)))
	db := pods["db"]
	mixed := pods["mixed"]
	host := pods["host"]
	wantReply(t, mixed.NetNS, db.Address+":6379", db)
	wantRefused(t, s.atNode(db, 6379))
	wantReply(t, outside, s.atNode(host, 6380), host)
	if len(mixed.Ports) != 2 {
		t.Fatalf("ports: %+v", mixed.Ports)
	}
	for _, p := range mixed.Ports { // each task reaches the other at its NOMAD_ADDR_label
		for _, from := range []string{outside, mixed.NetNS, s.bed.Node(mixed.NodeName).NetNS()} {
			wantReply(t, from, s.atNode(mixed, p.HostPort), mixed)
		}
	}
}

const composeFile = `name: %[1]s
services:
  db:
    image: %[2]s
    container_name: %[1]s_db
    environment: { HELLO_ADDR: ":5432" }
    expose: ["5433"]
    networks: { default: { aliases: [postgres.local] } }
    deploy: { update_config: { delay: 1s } }
  web:
    image: %[2]s
    environment: { HELLO_ADDR: ":80" }
    ports: ["%[3]s:80"]
    networks: { default: {}, proxy: { aliases: [%[1]s-site] } }
    deploy: { update_config: { delay: 1s } }
networks:
  proxy: { external: true }
`

func (s *networkScenario) composeProjects(t *testing.T) {
	projects := map[string]map[string]testbed.Pod{}
	for name, published := range map[string]string{"public": "8088", "local": "127.0.0.1:8089"} {
		converted := filepath.Join(t.TempDir(), "job.hcl")
		command(t, s.via, 0, "convert", jobFile(t, fmt.Sprintf(composeFile, name, s.image, published)), "-o", converted)
		projects[name] = s.deploy(t, name, converted)
	}
	for project, pods := range projects {
		web, db := pods["web"], pods["db"]
		for _, name := range []string{"db", project + "_db", "postgres.local"} {
			eventually(t, 10*time.Second, name+" resolves", resolvesTo(db.NetNS, name, db.Address, 2*time.Second))
			addrs, err := testbed.Resolve(t.Context(), web.NetNS, name+".", 10*time.Second)
			if err != nil || len(addrs) != 1 || addrs[0] == db.Address {
				t.Fatalf("%s resolves to %v (%v), want one stable address", name, addrs, err)
			}
			wantReply(t, web.NetNS, addrs[0]+":5432", db)
		}
		wantReply(t, web.NetNS, db.Address+":5432", db)
		wantRefused(t, s.atNode(db, 5432))
		if len(db.Ports) > 0 {
			t.Errorf("the database publishes %+v", db.Ports)
		}
	}
	public := projects["public"]["web"]
	local := projects["local"]["web"]
	addrs, err := testbed.Resolve(t.Context(), local.NetNS, "public-site.", 10*time.Second)
	if err != nil || len(addrs) != 1 {
		t.Fatalf("the alias on the shared network resolves to %v (%v), want one address", addrs, err)
	}
	wantReply(t, local.NetNS, addrs[0]+":80", public)

	wantReply(t, outside, s.atNode(public, 8088), public)
	wantReply(t, s.bed.Node(local.NodeName).NetNS(), "127.0.0.1:8089", local)
	wantRefused(t, s.atNode(local, 8089))
}

func resolvesTo(netns, name, want string, timeout time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		addrs, err := testbed.Resolve(ctx, netns, name+".", timeout)
		if err == nil && !slices.Equal(addrs, []string{want}) {
			err = fmt.Errorf("%s resolves to %v, want %s", name, addrs, want)
		}
		return err
	}
}
