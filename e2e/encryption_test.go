package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
)

// tapEncrypted starts counting the packets of a testbed that must encrypt. It returns nil if an unprivileged user
// cannot enable encryption.
func tapEncrypted(t *testing.T, bed *testbed.Testbed) *testbed.Tap {
	t.Helper()
	if err := bed.CheckEncryption(); err != nil && testbed.OuterUID() != 0 {
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	tap, err := bed.Wire.Tap()
	must(t, err)
	t.Cleanup(tap.Close)
	return tap
}

func wantOnlyEncrypted(t *testing.T, tap *testbed.Tap) {
	t.Helper()
	if tap == nil {
		t.Skip("encryption needs the kernel's WireGuard, or /dev/net/tun")
	}
	if encrypted, plaintext, err := tap.Packets(); err != nil || encrypted == 0 || plaintext > 0 {
		t.Errorf("%d encrypted and %d unencrypted packets crossed the bridge, %v: %q", encrypted, plaintext, err,
			tap.Plaintext())
	}
}

// encryptionScenario is a cluster of two nodes that encrypt, each with one allocation.
type encryptionScenario struct {
	networkScenario
	tap *testbed.Tap
}

// TestEncryption checks that the pod network stays encrypted until an operator turns encryption off.
func TestEncryption(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec})
	s := &encryptionScenario{networkScenario{bed: bed, via: bed.Nodes[0]}, tapEncrypted(t, bed)}
	if s.tap == nil {
		t.Skip(bed.CheckEncryption())
	}
	command(t, s.via, 0, "job", "run", webJob(t, ""))
	s.findPods(t)
	runSteps(t, []step{
		{"traffic is encrypted", s.connected}, {"an agent restarts with and without its key", s.restart},
		{"a node loses WireGuard", s.linkLost}, {"a switch drops large packets", s.smallMTU},
		{"encryption is turned off and required", s.turnedOff},
	})
}

// checkReachable returns nil if the two allocations can reach each other.
func (s *encryptionScenario) checkReachable(ctx context.Context) error {
	a, b := s.pods["m1"], s.pods["m2"]
	_, forwardErr := testbed.GetFrom(ctx, a.NetNS, b.Ports[0].AllocIP+":80")
	_, backErr := testbed.GetFrom(ctx, b.NetNS, a.Ports[0].AllocIP+":80")
	return errors.Join(forwardErr, backErr)
}

// waitHealth waits until `drover health` succeeds or fails according to ok and prints text. It returns the output.
func (s *encryptionScenario) waitHealth(t *testing.T, ok bool, text string) (out string) {
	t.Helper()
	eventually(t, time.Minute, "health prints "+text, func(ctx context.Context) (err error) {
		out, err = s.via.Drover(ctx, "health")
		if (err == nil) != ok || !strings.Contains(out, text) {
			return fmt.Errorf("exit status %w: %s", err, out)
		}
		return nil
	})
	return out
}

func (s *encryptionScenario) connected(t *testing.T) {
	t.Helper()
	eventually(t, 30*time.Second, "the allocations reach each other", s.checkReachable)
	if out := s.waitHealth(t, true, "Cluster is healthy"); strings.Contains(out, "Warning") {
		t.Error(out)
	}
	wantOnlyEncrypted(t, s.tap)
}

// restartAgent kills the second node's agent, calls change, restarts the agent and waits until it is healthy.
func (s *encryptionScenario) restartAgent(t *testing.T, change func(*testbed.Node) error) {
	t.Helper()
	n := s.bed.Nodes[1]
	must(t, errors.Join(n.KillAgent(t.Context()), change(n), n.StartAgent()))
	eventually(t, 30*time.Second, "the agent is healthy again", n.CheckHealthy)
}

func (s *encryptionScenario) restart(t *testing.T) {
	s.restartAgent(t, func(*testbed.Node) error { return nil })
	s.connected(t)
	s.restartAgent(t, func(n *testbed.Node) error {
		return os.Truncate(n.Path(filepath.Join(n.Dir, "data", "client", "network.key")), 0)
	})
	s.connected(t)
}

// linkLost disables WireGuard on a node by creating a link of another type under its name, which works on every kernel.
func (s *encryptionScenario) linkLost(t *testing.T) {
	n := s.bed.Nodes[1]
	other := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: testbed.WireGuardLink}}
	remove := func() error {
		return testbed.InNetNS(n.NetNS(), func() error {
			return netlink.LinkDel(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: testbed.WireGuardLink}})
		})
	}
	s.restartAgent(t, func(n *testbed.Node) error {
		return errors.Join(remove(), testbed.InNetNS(n.NetNS(), func() error { return netlink.LinkAdd(other) }))
	})
	s.waitHealth(t, false, "Node m2 can no longer encrypt")
	if s.checkReachable(t.Context()) == nil {
		t.Error("the allocations reach each other without WireGuard")
	}
	must(t, remove())
	s.connected(t)
}

func (s *encryptionScenario) smallMTU(t *testing.T) {
	must(t, s.bed.Nodes[1].SetPortMTU(1400))
	out := s.waitHealth(t, false, "full-size packets are dropped")
	fix := regexp.MustCompile(`drover (operator network set-config --mtu (\d+))`).FindStringSubmatch(out)
	if fix == nil {
		t.Fatal(out)
	}
	mtu, _ := strconv.Atoi(fix[2])
	if mtu < 1340-16 || mtu > 1340+4 { // WireGuard pads to 16 bytes, and links allow for a VLAN tag
		t.Errorf("the suggested MTU is %d, want about 1340", mtu)
	}
	command(t, s.via, 0, strings.Fields(fix[1])...)
	for _, p := range s.pods {
		eventually(t, 20*time.Second, "the running allocation has the MTU", func(context.Context) error {
			return testbed.InNetNS(p.NetNS, func() error {
				eth, err := net.InterfaceByName("eth0")
				if err == nil && eth.MTU != mtu {
					err = fmt.Errorf("the MTU is %d", eth.MTU)
				}
				return err
			})
		})
	}
	if _, err := testbed.Send(t.Context(), s.pods["m1"], s.pods["m2"], 1<<20); err != nil {
		t.Error(err)
	}
	s.connected(t)
}

func (s *encryptionScenario) turnedOff(t *testing.T) {
	command(t, s.via, 0, "operator", "network", "set-config", "--encryption", "off")
	s.waitHealth(t, true, "Warning: Pod network: traffic is unencrypted on 1 of 1 links")
	eventually(t, 20*time.Second, "plaintext crosses the bridge", func(ctx context.Context) error {
		reachErr := s.checkReachable(ctx)
		_, plaintext, err := s.tap.Packets()
		if plaintext == 0 {
			return errors.Join(errors.New("no plaintext packet yet"), reachErr, err)
		}
		return reachErr
	})
	command(t, s.via, 0, "operator", "network", "set-config", "--encryption", "required")
	s.waitHealth(t, true, "Cluster is healthy")
	eventually(t, 30*time.Second, "the allocations reach each other", s.checkReachable)
	s.tap = tapEncrypted(t, s.bed)
	eventually(t, 30*time.Second, "the allocations still reach each other", s.checkReachable)
	s.connected(t)
}

// Without the pod network's routes, the ingress would send its requests into the network that overlaps the range.
func TestIngressWithoutPodNetworkSendsNoPlaintext(t *testing.T) {
	t.Parallel()
	image := helloImage(t)
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd})
	server, worker, tap := bed.Nodes[0], bed.Nodes[1], tapEncrypted(t, bed)
	wantStatus := func(want int) {
		t.Helper()
		eventually(t, time.Minute, fmt.Sprint("the worker's ingress responds with ", want), ingressStatus(worker, want))
	}
	overlap := func(verb string) {
		_, err := worker.Run(t.Context(), "ip", "route", verb, "10.64.0.0/11", "via", server.IP.String())
		must(t, err)
	}

	command(t, server, 0, "job", "run", helloJob{
		ID: "web", Count: 1, Image: image, Node: server.Name, Network: "mode = \"bridge\"\nport \"http\" { to = 80 }",
		Group: "service {\nname = \"web\"\nport = \"http\"\ningress { hosts = [\"web.test\"] }\n}\n",
	}.file(t))
	wantStatus(http.StatusOK)

	must(t, errors.Join(worker.PowerOff(), worker.Boot()))
	overlap("add")
	must(t, worker.StartAgent())
	wantStatus(http.StatusServiceUnavailable)

	overlap("delete")
	wantStatus(http.StatusOK)
	wantOnlyEncrypted(t, tap)
}

// ingressStatus returns a check of the status with which a node responds to a request for web.test.
func ingressStatus(n *testbed.Node, want int) func(context.Context) error {
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.IP.String(), nil)
		if err != nil {
			return err
		}
		req.Host = "web.test"

		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != want {
			return errors.New(resp.Status)
		}
		return nil
	}
}

// A middleware and a template in the host network refer to a pod on another node.
func TestNodeWithoutPodNetworkAvoidsPodAddresses(t *testing.T) {
	t.Parallel()
	image := helloImage(t)
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd})
	server, worker, tap := bed.Nodes[0], bed.Nodes[1], tapEncrypted(t, bed)
	run := func(line string) {
		t.Helper()
		_, err := worker.Run(t.Context(), "sh", "-c", line)
		must(t, err)
	}
	rebootWith := func(line string) {
		must(t, errors.Join(worker.PowerOff(), worker.Boot()))
		run(line)
		must(t, worker.StartAgent())
	}
	want := func(status int, rendered string) {
		t.Helper()
		eventually(t, time.Minute, fmt.Sprint("the ingress responds with ", status), ingressStatus(worker, status))
		eventually(t, time.Minute, "the template renders "+rendered, func(ctx context.Context) error {
			out, err := server.Drover(ctx, "alloc", "fs", "cat", "web", "t/local/counts")
			if !strings.Contains(out, rendered) {
				return errors.Join(fmt.Errorf("it renders %q", out), err)
			}
			return nil
		})
	}

	command(t, server, 0, "job", "run", helloJob{
		ID: "auth", Count: 1, Image: image, Node: server.Name, Network: "mode = \"bridge\"\nport \"http\" { to = 80 }",
		Group: "service {\nname = \"auth\"\nport = \"http\"\n}\n",
	}.file(t))
	services, err := server.Drover(t.Context(), "service", "list")
	must(t, err)
	authIP := regexp.MustCompile(`10\.127\.\d+\.\d+`).FindString(services)
	command(t, server, 0, "job", "run", helloJob{
		ID: "web", Count: 1, Node: worker.Name,
		Group: `service {
			name = "web"
			port = "http"
			tags = ["traefik.enable=true", "traefik.http.routers.web.rule=Host(\"web.test\")",
				"traefik.http.routers.web.middlewares=auth",
				"traefik.http.middlewares.auth.forwardauth.address=http://` + authIP + `"]
		}`,
		Task: `template {
			destination = "local/counts"
			data        = "{{ len (nomadService \"auth\") }} pods"
			change_mode = "noop"
		}`,
	}.file(t))
	want(http.StatusOK, "1 pods")

	rebootWith("ip route add 10.64.0.0/11 via " + server.IP.String())
	want(http.StatusInternalServerError, "0 pods")
	run("ip route delete 10.64.0.0/11")
	want(http.StatusOK, "1 pods")

	const forwarding = "/proc/sys/net/ipv4/ip_forward"
	rebootWith(fmt.Sprintf("ip route replace default via %s && echo 0 >%[2]s && mount -o bind,ro %[2]s %[2]s",
		server.IP, forwarding))
	want(http.StatusInternalServerError, "1 pods")
	run("! ip route get " + authIP)
	run("umount " + forwarding)
	want(http.StatusOK, "1 pods")
	wantOnlyEncrypted(t, tap)
}
