package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
	"sync"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// registry is a simulated registry that has every tag.
type registry struct {
	mu     sync.Mutex
	pushes map[string]int // by image name
}

// push moves a tag to a new digest.
func (r *registry) push(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pushes[name]++
}

func (r *registry) digest(name string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprintf("sha256:%x", sha256.Sum256(fmt.Append(nil, name, r.pushes[name])))
}

// withRegistry is the fake driver with the registry in place of its machine's.
type withRegistry struct {
	*fake.Driver
	registry *registry
}

// ResolveImage returns the current digest of a tag.
func (d withRegistry) ResolveImage(_ context.Context, config map[string]any) (string, error) {
	name, _ := config["image"].(string)
	ref, err := state.ParseImage(name)
	return d.registry.digest(ref.Name), err
}

// containers runs the tasks of the containerd driver as scripted tasks.
type containers struct{ withRegistry }

// Name returns "containerd".
func (containers) Name() string { return "containerd" }

// Fingerprint also reports a certificate file for *.example.com, because a simulated node has no ingress to do that.
func (d containers) Fingerprint(ctx context.Context) runtime.Fingerprint {
	f := d.Driver.Fingerprint(ctx)
	f.Attributes[state.AttrCertificates] = state.CertificateSet{"*.example.com": math.MaxInt32}.Encode()
	return f
}

// EnsureImage accepts every image.
func (containers) EnsureImage(_ context.Context, spec runtime.TaskSpec) (string, error) {
	name, _ := spec.Config["image"].(string)
	ref, err := state.ParseImage(name)
	return cmp.Or(ref.Digest, name), err
}

// Start starts the script that stands for the container.
func (d containers) Start(ctx context.Context, spec runtime.TaskSpec) (runtime.Started, error) {
	spec.Config = scriptOf(spec)
	return d.Driver.Start(ctx, spec)
}

// Exec starts the simulated shell on a terminal. Any other command, such as a health check, succeeds.
func (d containers) Exec(ctx context.Context, spec runtime.TaskSpec, cmd runtime.Command) (int, error) {
	cmd.Args = []string{"exit", "0"}
	if cmd.TTY {
		cmd.Args = []string{"sh"}
	}
	return d.Driver.Exec(ctx, spec, cmd)
}

// scriptOf chooses what a container does by the words in its command and its image.
func scriptOf(spec runtime.TaskSpec) map[string]any {
	words := fmt.Sprint(spec.Config["image"], spec.Config["entrypoint"], spec.Config["command"], spec.Config["args"])
	has := func(word string) bool { return strings.Contains(words, word) }

	switch {
	case has("payments") && spec.Env["PAYMENT_KEY"] == "":
		return map[string]any{"run_for": "300ms", "exit_code": 1, "stderr": "fatal: PAYMENT_KEY is not set"}
	case has("migrate"):
		return map[string]any{"run_for": "100ms", "stdout": "applied 2 migrations"}
	case has("report"):
		return map[string]any{"run_for": "500ms", "stdout": "sent the report of 212 orders"}
	case has("worker"):
		return map[string]any{"stdout": "waiting for jobs in the queue mail\nsent the receipt of order 81723"}
	case has("postgres"):
		return map[string]any{"stdout": "database system is ready to accept connections"}
	}
	return map[string]any{"stdout": "listening on port 8080\nGET /cart/81723 200 12ms\nPOST /orders 201 31ms"}
}
