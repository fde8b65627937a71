package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/volumes/pool"
)

// TestKubernetesPods applies manifests to a cluster of one node.
func TestKubernetesPods(t *testing.T) {
	runKubernetes(t, 1, []kubeTest{
		{"guestbook", guestbookServesEveryRequest},
		{"probes", probesGateTrafficAndRestart},
		{"lifecycle", containersStartAndStopInOrder},
		{"claim", usersShareClaim},
		{"bytes", bytesArriveUnchanged},
		{"stack", stackChangesOnlyWhatDiffers},
	})
}

// TestKubernetesServices applies manifests to a cluster of two nodes.
func TestKubernetesServices(t *testing.T) {
	runKubernetes(t, 2, []kubeTest{
		{"names", membersResolveEachOther},
		{"ports", portsReachOnlyTheirTargets},
		{"tracks", serviceSpansDeployments},
		{"routes", privateRoutesStayClosed},
		{"access", accessChangesDespiteBrokenPods},
		{"stateful", membersKeepNamesAndData}, // last, because it reboots the nodes
	})
}

// kubeTest is a subtest that has its own namespace, and can run without the others.
type kubeTest struct {
	namespace string
	run       func(*testing.T, *kubeApp)
}

// kubeApp is a stack of manifests, named after its namespace.
type kubeApp struct {
	t         *testing.T
	bed       *testbed.Testbed
	via       *testbed.Node
	namespace string
}

func runKubernetes(t *testing.T, nodes int, tests []kubeTest) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: nodes - 1, Driver: testbed.DriverContainerd,
		Config: "client {\nstorage_pool {\nsize = 512\n}\n}"})
	importKubeImages(t, bed.Nodes[0])

	for _, test := range tests {
		t.Run(test.namespace, func(t *testing.T) {
			a := &kubeApp{t: t, bed: bed, via: bed.Nodes[0], namespace: test.namespace}
			defer a.remove()
			test.run(t, a)
		})
	}
}

// importKubeImages imports one image under all names that the manifests use. It has hello, BusyBox, Redis, and a
// lookup program for each resolver library.
func importKubeImages(t *testing.T, n *testbed.Node) {
	dir := t.TempDir()
	must(t, testbed.Build("./testdata/kubernetes/lookup", dir+"/lookup-go"))
	for library, compiler := range map[string]string{"glibc": "gcc", "musl": "musl-gcc"} {
		cmd := exec.Command(need.Program(t, compiler), "-o", dir+"/lookup-"+library)
		cmd.Args = append(cmd.Args, "../network/edge/testdata/lookup.c")
		if library == "musl" {
			cmd.Args = append(cmd.Args, "-static")
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", compiler, err, out)
		}
	}

	need.Program(t, "/bin/busybox")
	need.Program(t, "/bin/redis-server")
	img, err := image.Build(env.hello, image.Config{Entrypoint: []string{}, Cmd: []string{"hello"},
		Env: []string{"PATH=/bin:" + dir}})
	must(t, err)
	img, err = image.AddHostFiles(img, "/bin/busybox", "/bin/redis-server", dir+"/lookup-go", dir+"/lookup-glibc",
		dir+"/lookup-musl")
	must(t, err)

	must(t, image.WriteTar(img, dir+"/app.tar", "app:1"))
	for _, name := range []string{"app:1", "busybox:1.36", "redis:7"} {
		command(t, n, 0, "image", "import", dir+"/app.tar", "--name", name)
	}
}

// needPool skips a test of claims where nodes cannot have a storage pool.
func needPool(t *testing.T) {
	if _, err := pool.New(pool.Config{Dir: filepath.Join(t.TempDir(), "pool"), Size: 512 << 20}).Check(); err != nil {
		t.Skip("needs a storage pool: ", err)
	}
}

// manifest returns the flag for a copy of a file in testdata/kubernetes, in which pairs of strings are replaced.
func (a *kubeApp) manifest(name string, oldNew ...string) string {
	text, err := os.ReadFile("testdata/kubernetes/" + name + ".yaml")
	must(a.t, err)

	path := filepath.Join(a.t.TempDir(), name+".yaml")
	must(a.t, os.WriteFile(path, []byte(strings.NewReplacer(oldNew...).Replace(string(text))), 0o600))
	return "-f=" + path
}

func (a *kubeApp) try(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return a.via.Drover(ctx, append([]string{"--namespace", a.namespace}, args...)...)
}

// drover runs a command that must succeed, and returns its output.
func (a *kubeApp) drover(args ...string) string {
	a.t.Helper()
	out, err := a.try(a.t.Context(), args...)
	if err != nil {
		a.t.Fatalf("drover %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (a *kubeApp) apply(flags ...string) string {
	a.t.Helper()
	return a.drover(append([]string{"apply", "--stack", a.namespace, "--prune", "--yes"}, flags...)...)
}

// remove deletes the namespace's jobs. After a failure, it first logs the events of their tasks.
func (a *kubeApp) remove() {
	if a.t.Failed() {
		allocs, _, _ := a.via.API.Allocations(a.t.Context(), a.query())
		for _, alloc := range allocs {
			a.t.Logf("%s is %s:\n%s", alloc.Name, alloc.ClientStatus, events(alloc))
		}
	}

	jobs, _, err := a.via.API.Jobs(a.t.Context(), a.query())
	must(a.t, err)
	for _, job := range jobs {
		_, err := a.via.API.StopJob(a.t.Context(), job.ID, true, api.WriteOptions{Namespace: a.namespace})
		must(a.t, err)
	}
}

func (a *kubeApp) query() api.QueryOptions { return api.QueryOptions{Namespace: a.namespace} }

// want waits until get returns a text, apart from white space.
func (a *kubeApp) want(desc, want string, get func(context.Context) (string, error)) {
	a.t.Helper()
	eventually(a.t, 20*time.Second, desc, func(ctx context.Context) error {
		got, err := get(ctx)
		if got = strings.Join(strings.Fields(got), " "); got != want {
			return errors.Join(fmt.Errorf("got %q, want %q", got, want), err)
		}
		return err
	})
}

// pod waits until exactly one allocation with an index runs, including its container "main", and returns it.
func (a *kubeApp) pod(job string, index int) (pod api.AllocListItem) {
	a.t.Helper()
	a.want("running allocations of "+job, "running", func(ctx context.Context) (states string, _ error) {
		allocs, _, err := a.via.API.JobAllocations(ctx, job, a.query())
		for _, alloc := range testbed.Live(allocs) {
			if alloc.Index == index {
				pod = alloc
				states += " " + alloc.TaskStates["main"].State
			}
		}
		return states, err
	})
	return pod
}

// wantShell runs a script in the container "main" until it succeeds with an output.
func (a *kubeApp) wantShell(pod api.AllocListItem, script, want string) {
	a.t.Helper()
	a.want(script, want, func(ctx context.Context) (string, error) { return a.try(ctx, shellIn(pod, script)...) })
}

// shell runs a script once in the container "main".
func (a *kubeApp) shell(pod api.AllocListItem, script string) string {
	a.t.Helper()
	return a.drover(shellIn(pod, script)...)
}

// shellIn returns the arguments for running a script. Its function "version" prints the version of hello at each
// address, or "closed".
func shellIn(pod api.AllocListItem, script string) []string {
	const version = `version() {
	for addr; do
		printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 10 ${addr%:*} ${addr#*:} 2>/dev/null |
			sed -n 's/.*"Version":"\([^"]*\).*/\1/p' | grep . || echo closed
	done
}
`
	return []string{"exec", "--task", "main", pod.ID, "--", "busybox", "sh", "-c", version + script}
}
