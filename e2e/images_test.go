package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/state"
)

// bigImage is the image of hello with so many bytes that nothing can compress, as docker save writes it.
func bigImage(t *testing.T, size int, ref string, seed byte) string {
	t.Helper()
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(noise) // never fails
	img, err := image.Build(env.hello, image.Config{Files: map[string]string{"/var/noise": string(noise)}})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "big.tar")
	if err := image.WriteTar(img, path, ref); err != nil {
		t.Fatal(err)
	}
	return path
}

// imageJob is a job of allocations of hello from an image, each on a node of its own.
func imageJob(t *testing.T, id string, copies int, image string) string {
	t.Helper()
	return jobFile(t, fmt.Sprintf(`job %q {
  group "g" {
    count = %d
    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }
    network {
      port "http" {}
    }
    task "t" {
      driver = "docker"
      config {
        image = %q
      }
      env {
        HELLO_NODE = "${node.unique.name}"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}
`, id, copies, image))
}

// fetching are the bytes that a node has of parts that are not whole.
func fetching(n *testbed.Node) (sum int64) {
	parts, err := filepath.Glob(filepath.Join(n.Dir,
		"data/containerd/root/io.containerd.content.v1.content/ingest/*/data"))
	if err != nil {
		return 0
	}
	for _, p := range parts {
		if info, err := os.Stat(p); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

// holdersOf are the names of the nodes that have an image, by the cluster's word.
func holdersOf(ctx context.Context, n *testbed.Node, ref string) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	v, _, err := n.API.Image(ctx, ref, api.QueryOptions{})
	out := map[string]bool{}
	if err != nil {
		return out, err
	}
	for _, h := range v.HolderNodes {
		out[h.Name] = true
	}
	return out, nil
}

// midTransfer waits until a node without the image has some of it and not all.
func midTransfer(t *testing.T, h *testbed.Testbed, holders map[string]bool) {
	t.Helper()
	for start := time.Now(); time.Since(start) < 30*time.Second; {
		for _, n := range h.Nodes {
			if !holders[n.Name] && fetching(n) > 1<<20 {
				t.Logf("%s has %d bytes", n.Name, fetching(n))
				return
			}
		}
		wait(t, time.Millisecond)
	}
	t.Fatal("nobody fetches the image")
}

// TestImagesWithoutARegistry imports images on one of five nodes and runs them on all, also when that node's agent is
// killed while it serves. What else can happen on the way is tried in agent/agenttest.
func TestImagesWithoutARegistry(t *testing.T) {
	t.Parallel()
	h := form(t, testbed.Options{Servers: 3, Clients: 2, Driver: testbed.DriverContainerd})
	ask, source := h.Nodes[0], h.Nodes[3]

	t.Run("what is no image leaves nothing on any node", func(t *testing.T) { refuseImports(t, h.Nodes[2:4]) })
	t.Run("five allocations run from an import on one node", func(t *testing.T) {
		tar := bigImage(t, 4<<20, "small:1", 1)
		out := command(t, ask, 0, "image", "import", "--node", source.Name, tar)
		says(t, out, "Imported small:1", "on "+source.Name, "is available on 3 nodes")
		out = command(t, ask, 0, "job", "run", imageJob(t, "small", 5, "small:1"))
		says(t, out, "Pinned image small:1 to sha256:", "imported", "All 5 allocations are running")
		eventually(t, 10*time.Second, "every allocation answers", answers("small", 5, ask, nil))
		eventually(t, 10*time.Second, "all nodes have it", func(ctx context.Context) error {
			have, err := holdersOf(ctx, ask, "small:1")
			if err == nil && len(have) != 5 {
				err = fmt.Errorf("only %v have it", have)
			}
			return err
		})
		command(t, ask, 0, "job", "stop", "--purge", "small")
		command(t, ask, 0, "image", "remove", "small:1")
	})

	t.Run("the only node that has it dies and comes back", func(t *testing.T) {
		tar := bigImage(t, 40<<20, "only:1", 3)
		command(t, ask, 0, "image", "import", "--node", source.Name, "--copies", "1", tar)
		command(t, ask, 0, "job", "run", "--detach", imageJob(t, "only", 5, "only:1"))
		midTransfer(t, h, map[string]bool{source.Name: true})
		if err := source.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
		wait(t, 3*time.Second)
		had := map[string]int64{}
		for _, n := range h.Nodes {
			had[n.Name] = fetching(n)
		}
		t.Log("fetched so far:", had)
		if err := source.StartAgent(); err != nil {
			t.Fatal(err)
		}
		eventually(t, 90*time.Second, "all five answer", answers("only", 5, ask, nil))
		unharmed(t, ask, "only", source)
		command(t, ask, 0, "job", "stop", "--purge", "only")
		command(t, ask, 0, "image", "remove", "only:1")
		says(t, command(t, ask, 0, "image", "list"), "No imported images")
		eventually(t, 60*time.Second, "the nodes drop it", func(context.Context) error {
			for _, n := range h.Nodes {
				if largestBlob(n) > 30<<20 {
					return fmt.Errorf("%s still has a part of %d bytes", n.Name, largestBlob(n))
				}
			}
			return nil
		})
	})
}

// unharmed fails when an allocation on another node than the killed one failed or was started twice.
func unharmed(t *testing.T, ask *testbed.Node, job string, killed *testbed.Node) {
	t.Helper()
	allocs, err := allocations(t.Context(), ask, job)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range allocs {
		if x.NodeName != killed.Name && (x.ClientStatus == state.ClientFailed || x.TaskStates["t"].Restarts > 0) {
			t.Errorf("allocation %s on %s is %s:\n%s", x.ID, x.NodeName, x.ClientStatus, events(x))
		}
	}
}

// largestBlob is the size of the largest part of any image on a node.
func largestBlob(n *testbed.Node) (largest int64) {
	blobs, err := filepath.Glob(filepath.Join(n.Dir,
		"data/containerd/root/io.containerd.content.v1.content/blobs/sha256/*"))
	if err != nil {
		return 0
	}
	for _, b := range blobs {
		if info, err := os.Stat(b); err == nil {
			largest = max(largest, info.Size())
		}
	}
	return largest
}

// refuseImports sends what is no image to nodes, through the last of them.
func refuseImports(t *testing.T, nodes []*testbed.Node) {
	ask := nodes[len(nodes)-1]
	whole, err := os.ReadFile(bigImage(t, 8<<20, "app:1", 5))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for what, data := range map[string][]byte{
		"cut": whole[:len(whole)/2], "flipped": append(append([]byte(nil), whole[:len(whole)/3]...),
			flip(whole[len(whole)/3:])...),
		"nonsense": []byte(strings.Repeat("no image ", 10_000)),
	} {
		path := filepath.Join(dir, what+".tar")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, target := range nodes {
			says(t, command(t, ask, 1, "image", "import", "--node", target.Name, path), "not a usable image")
		}
	}
	for _, n := range nodes {
		if got := errors.Join(noBytes("parts", fetching(n)), noBytes("content", largestBlob(n))); got != nil {
			t.Errorf("%s: %v", n.Name, got)
		}
	}
	says(t, command(t, ask, 0, "image", "list"), "No imported images")
}

func noBytes(what string, n int64) error {
	if n == 0 {
		return nil
	}
	return fmt.Errorf("%d bytes of %s are left", n, what)
}

func flip(data []byte) []byte {
	out := append([]byte(nil), data...)
	out[0] ^= 8
	return out
}
