package apps

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// clientNamespace has the observer "client", which every story can query.
	clientNamespace = "client"

	// generated stands for all generated sequences.
	generated story = "sequences"
)

// story is the name of a file in testdata/kubernetes, which has a list of steps.
type story string

func (s story) String() string { return "kubernetes/" + string(s) }

func stories() (all []story) {
	files, _ := filepath.Glob("testdata/kubernetes/*.yaml") // the pattern is valid
	for _, file := range files {
		all = append(all, story(strings.TrimSuffix(filepath.Base(file), ".yaml")))
	}
	return append(all, generated)
}

func (s story) steps(t *testing.T) (steps []step) {
	t.Helper()
	text, err := os.ReadFile("testdata/" + s.String() + ".yaml")
	must(t, err)
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	must(t, decoder.Decode(&steps))
	return steps
}

// step edits the manifests, applies them to both platforms, and compares the results.
type step struct {
	Do      string            // describes the step
	Put     manifests         // adds or replaces objects
	Replace map[string]string // replaces text in all objects
	Omit    []string          // leaves out objects from now on
	Prune   bool
	Scale   map[string]int // scales workloads, instead of applying
	Restart string         // restarts a workload's rollout, instead of applying

	// Reloads lists the workloads that use a changed value of a ConfigMap or a Secret. Drover must note that it
	// replaces their pods, and must then match a Kubernetes on which their rollout was restarted.
	Reloads map[string][]string

	Unsettled bool          // a pod never becomes ready or never ends
	Hold      time.Duration // how long the platforms must agree

	Observe map[string]string // "OBSERVER QUERY" for each behavior
	Differs map[string]struct{ Value, Note string }
}

// comparison has the two platforms, which all stories share.
type comparison struct {
	drover                 *cluster
	kubernetes             *kubernetes
	onDrover, onKubernetes observers
	image                  string

	behaviors, sequences, refusals atomic.Int64
}

func TestKubernetes(t *testing.T) {
	all := selected(t, "kubernetes", stories())
	first, count := seeds(t, 50)
	if !slices.Contains(all, generated) {
		count = 0
	}

	c := newComparison(t)
	c.kubernetes.addVolumes(t, 20+4*count)

	// Drover listens on port 80 only while some route exists.
	c.newRelease(t, clientNamespace).play([]step{{Do: "start the client", Put: manifests{
		"Pod/client":     "pod: {}",
		"Service/client": object{kind: "Service", target: "Pod/client", port: 80}.manifest(),
		"Ingress/client": object{kind: "Ingress", target: "Service/client", path: "/"}.manifest(),
	}}})
	t.Cleanup(func() {
		t.Logf("%d behaviors and %d sequences have passed; %d applies were refused", c.behaviors.Load(),
			c.sequences.Load(), c.refusals.Load())
	})

	for _, s := range slices.DeleteFunc(all, func(s story) bool { return s == generated }) {
		t.Run(string(s), func(t *testing.T) {
			t.Parallel()
			behaviors := c.newRelease(t, string(s)).play(s.steps(t))
			if !t.Failed() {
				c.behaviors.Add(behaviors)
			}
		})
	}
	for seed := first; seed < first+count; seed++ {
		name := fmt.Sprint("seed-", seed)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("repeat with: make test-apps RUN=%s SEED=%d SEQUENCES=1", generated, seed)
				} else {
					c.sequences.Add(1)
				}
			})
			c.newRelease(t, name).play(generate(seed))
		})
	}
}

func newComparison(t *testing.T) *comparison {
	t.Helper()
	c := &comparison{drover: startCluster(t, 1, 1, func(n *testbed.Node) error { return startResolver(t, n) })}
	listener, err := net.Listen("tcp", c.drover.Wire.HostIP().String()+":0")
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })

	img := observerImage(t, listener.Addr().String())
	must(t, c.drover.registry.PushImage(t.Context(), "pod:1", img))
	c.image = c.drover.registry.Addr() + "/pod:1"
	c.kubernetes = startKubernetes(t, c.drover, img, c.image)

	c.onDrover.node, c.onKubernetes.node = c.drover.via.IP, c.kubernetes.IP
	go acceptObservers(listener, &c.onKubernetes, &c.onDrover) // ends when the listener is closed
	return c
}

// soon is like eventually, for a check that is cheap.
func soon(ctx context.Context, check func(context.Context) error) error {
	_, err := waitfor.Poll(ctx, patience, time.Second, check)
	return err
}
