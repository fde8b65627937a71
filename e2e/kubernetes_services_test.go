package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
)

// postToIngress sends a request for a URL to port 80 of a node.
func postToIngress(ctx context.Context, n *testbed.Node, url, body string) (status int, page string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.URL.Host, req.Close = n.IP.String(), true

	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// wantStatus waits until the ingress of every node responds to a URL with a status.
func (a *kubeApp) wantStatus(url string, want int) {
	a.t.Helper()
	for _, n := range a.bed.Nodes {
		a.want(url+" on "+n.Name, fmt.Sprint(want), func(ctx context.Context) (string, error) {
			status, _, err := postToIngress(ctx, n, url, "")
			return fmt.Sprint(status), err
		})
	}
}

// sampleSize is the number of requests after which a backend that has not responded receives no traffic.
const sampleSize = 30

// wantVersions waits until exactly the given versions of hello respond at a port of every node.
func (a *kubeApp) wantVersions(port int, host, want string) {
	a.t.Helper()
	for _, n := range a.bed.Nodes {
		addr := fmt.Sprint(n.IP, ":", port)
		a.want(addr+" "+host, want, func(ctx context.Context) (string, error) {
			versions := map[string]bool{}
			for range sampleSize {
				reply, err := testbed.GetVia(ctx, &http.Transport{DisableKeepAlives: true}, addr, host)
				if err != nil {
					return "", err
				}
				versions[reply.Version] = true
			}
			return strings.Join(slices.Sorted(maps.Keys(versions)), " "), nil
		})
	}
}

// versionsAt returns a script that prints the distinct versions of hello behind an address.
func versionsAt(addr string) string {
	return fmt.Sprintf("for i in $(seq %d); do version %s; done | sort -u", sampleSize, addr)
}

var ipAddress = regexp.MustCompile(`\b\d+(\.\d+){3}\b`)

// wantAddresses checks every form of a name with every resolver library.
func (a *kubeApp) wantAddresses(from api.AllocListItem, name string, want ...string) {
	a.t.Helper()
	slices.Sort(want)
	long := name + "." + a.namespace
	forms := []string{name, long, long + ".svc", long + ".svc.cluster.local", long + ".svc.cluster.local."}
	forEachForm := fmt.Sprint(slices.Repeat([][]string{want}, len(forms)))

	for _, library := range []string{"glibc", "musl", "go"} {
		script := fmt.Sprintf("for name in %s; do lookup-%s $name; done", strings.Join(forms, " "), library)
		a.want(script, forEachForm, func(ctx context.Context) (string, error) {
			out, err := a.try(ctx, shellIn(from, script)...)
			var got [][]string
			for line := range strings.Lines(out) {
				got = append(got, slices.Sorted(slices.Values(ipAddress.FindAllString(line, -1))))
			}
			return fmt.Sprint(got), err
		})
	}
}

// membersResolveEachOther runs a parallel StatefulSet whose members report their pod IP as their version.
func membersResolveEachOther(_ *testing.T, a *kubeApp) {
	a.apply(a.manifest("members"))
	first, second := a.pod("member", 0), a.pod("member", 1)

	// Neither member is ready.
	a.wantAddresses(first, "peers", first.Address, second.Address)
	a.wantAddresses(first, "member-1.peers", second.Address)
	a.wantShell(second, "version member-0.peers:8080 front:80", first.Address+" closed")
	a.wantShell(second, "hostname; hostname -f", "member-1 member-1.peers.names.svc.cluster.local")

	a.shell(second, "touch /tmp/ready")
	a.wantAddresses(first, "ready", second.Address)
	serviceIP := ipAddress.FindString(a.shell(first, "lookup-go front.names.drover.internal."))
	a.wantAddresses(first, "front", serviceIP)
	a.wantShell(first, versionsAt(serviceIP+":80"), second.Address)
}

func portsReachOnlyTheirTargets(_ *testing.T, a *kubeApp) {
	a.apply(a.manifest("ports"), "--wait")
	pod := a.pod("api", 0)

	a.wantShell(pod, versionsAt("api:80"), "main")
	a.wantShell(pod, versionsAt("api:8080"), "metrics")
	a.wantShell(pod, "version api:9102", "closed")
	a.wantVersions(80, "main.test", "main")
	a.wantVersions(80, "metrics.test", "metrics")
}

func serviceSpansDeployments(_ *testing.T, a *kubeApp) {
	const nodePort = 32080
	service, green := a.manifest("node-port"), a.manifest("track", "TRACK", "green")
	a.apply(service, a.manifest("track", "TRACK", "blue"), green, "--wait")
	pod := a.pod("web-green", 0)
	a.wantShell(pod, versionsAt("web:80"), "blue green")
	a.wantVersions(nodePort, "", "blue green")

	a.apply(service, green, "--wait")
	a.wantShell(pod, versionsAt("web:80"), "green")
	a.wantVersions(nodePort, "", "green")
}

func privateRoutesStayClosed(_ *testing.T, a *kubeApp) {
	a.apply(a.manifest("routes"))
	a.wantStatus("http://public.test", http.StatusOK)
	a.wantStatus("http://internal.test", http.StatusNotFound)
	a.wantStatus("http://gateway.test", http.StatusNotFound)
	a.wantStatus("http://staff.test", http.StatusInternalServerError)

	// Each setting opens only its own route.
	a.drover("ingress", "entrypoint", "set", "internal", "--port", "80", "--allow", a.bed.Wire.HostIP().String())
	a.wantStatus("http://internal.test", http.StatusOK)
	a.wantStatus("http://gateway.test", http.StatusNotFound)
	a.drover("ingress", "entrypoint", "set", "office", "--port", "80", "--allow", a.bed.Wire.HostIP().String())
	a.wantStatus("http://gateway.test", http.StatusOK)

	a.drover("ingress", "config", "put", "testdata/kubernetes/middlewares.yaml")
	a.wantStatus("http://staff.test", http.StatusUnauthorized)
	a.wantStatus("http://ann:correct-horse@staff.test", http.StatusOK)
	a.wantStatus("http://login.test", http.StatusInternalServerError)
}

func accessChangesDespiteBrokenPods(_ *testing.T, a *kubeApp) {
	version := func(probe, host, service, ports string) string {
		return a.manifest("access", "PROBE", probe, "HOST", host, "TYPE", service, "PORTS", ports)
	}

	clients := []string{a.manifest("track", "TRACK", "blue"), a.manifest("track", "TRACK", "green")}
	public := version("8080", "old.test", "NodePort", "{containerPort: 8080, hostPort: 8099}")
	a.apply(append(clients, public, "--wait")...)
	old, blue, green := a.pod("app", 0), a.pod("web-blue", 0), a.pod("web-green", 0)
	published := fmt.Sprintf("version %[1]s:32081 %[1]s:8099 %s:8099 | sort", a.bed.Nodes[0].IP, a.bed.Nodes[1].IP)
	a.wantStatus("http://old.test", http.StatusOK)
	a.wantShell(blue, published, "app app closed")

	// The new pod never becomes ready.
	broken := append(clients, version("1", "new.test", "ClusterIP", ""))
	a.apply(broken...)
	a.wantStatus("http://old.test", http.StatusNotFound)
	a.wantStatus("http://new.test", http.StatusOK)
	a.wantShell(blue, published, "closed closed closed")

	a.apply(append(broken, a.manifest("access-policy"))...)
	a.want("the route is closed", "true", func(ctx context.Context) (string, error) {
		status, _, err := postToIngress(ctx, a.via, "http://new.test", "")
		return fmt.Sprint(status == http.StatusNotFound || errors.Is(err, syscall.ECONNREFUSED)), nil
	})
	a.wantShell(blue, "version app:80 "+old.Address+":8080", "closed closed")
	a.wantShell(green, "version app:80 "+old.Address+":8080", "app app")
}

// membersKeepNamesAndData runs members that report their host name and their files, of which each release adds one.
func membersKeepNamesAndData(t *testing.T, a *kubeApp) {
	const members = "version db-0.db:8080 db-1.db.stateful.svc.cluster.local:8080"
	const updated = "db-0 db-0-one db-0-two db-1 db-1-one db-1-two"
	needPool(t)

	a.apply(a.manifest("statefulset", "RELEASE", "one"), "--wait")
	a.wantShell(a.pod("db", 0), members, "db-0 db-0-one db-1 db-1-one")
	a.apply(a.manifest("statefulset", "RELEASE", "two"), "--wait")
	a.wantShell(a.pod("db", 0), members, updated)

	for _, n := range a.bed.Nodes {
		must(t, n.Reboot())
	}
	a.want("after a reboot", updated, func(ctx context.Context) (string, error) {
		return a.try(ctx, shellIn(a.pod("db", 0), members)...) // a slow reboot may replace the allocation
	})
}
