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

// bigImage writes an image of hello with size incompressible bytes, in the format of `docker save`, and returns its
// path.
func bigImage(t *testing.T, size int, ref string, seed byte) string {
	t.Helper()
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(noise) // never fails
	img, err := image.Build(env.hello, image.Config{Files: map[string]string{"/var/noise": string(noise)}})
	must(t, err)
	path := filepath.Join(t.TempDir(), "big.tar")
	must(t, image.WriteTar(img, path, ref))
	return path
}

// imageJob writes a job that runs an image, with each allocation on a different node.
func imageJob(t *testing.T, id string, count int, image string) string {
	const distinctHosts = "constraint {\noperator = \"distinct_hosts\"\nvalue = \"true\"\n}"
	return helloJob{ID: id, Count: count, Image: image, Group: distinctHosts}.file(t)
}

// partialBytes returns the total size of a node's incomplete blobs.
func partialBytes(n *testbed.Node) (sum int64) {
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

// holdersOf returns the names of the nodes that the cluster lists as having an image.
func holdersOf(ctx context.Context, n *testbed.Node, ref string) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	v, _, err := n.API.Image(ctx, ref, api.QueryOptions{})
	out := map[string]bool{}
	if err != nil {
		return out, err
	}
	for _, node := range v.HolderNodes {
		out[node.Name] = true
	}
	return out, nil
}

// waitMidTransfer waits until a node that is not in holders has fetched part of the image.
func waitMidTransfer(t *testing.T, bed *testbed.Testbed, holders map[string]bool) {
	t.Helper()
	for start := time.Now(); time.Since(start) < 30*time.Second; {
		for _, n := range bed.Nodes {
			if !holders[n.Name] && partialBytes(n) > 1<<20 {
				t.Logf("%s has %d bytes", n.Name, partialBytes(n))
				return
			}
		}
		sleep(t, time.Millisecond)
	}
	t.Fatal("no node is fetching the image")
}

// TestImagesWithoutRegistry imports images on one of five nodes and runs them on all, also when that node's agent is
// killed during the transfer. Other transfer failures are tested in agent/agenttest.
func TestImagesWithoutRegistry(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 3, Clients: 2, Driver: testbed.DriverContainerd})
	via, source := bed.Nodes[0], bed.Nodes[3]

	t.Run("invalid archives leave nothing on any node", func(t *testing.T) { refuseImports(t, bed.Nodes[2:4]) })
	t.Run("five allocations run from an import on one node", func(t *testing.T) {
		tar := bigImage(t, 4<<20, "small:1", 1)
		out := command(t, via, 0, "image", "import", "--node", source.Name, tar)
		wantOutput(t, out, "Imported small:1", "on "+source.Name, "is available on 3 nodes")
		out = command(t, via, 0, "job", "run", imageJob(t, "small", 5, "small:1"))
		wantOutput(t, out, "Pinned image small:1 to sha256:", "imported", "All 5 allocations are running")
		eventually(t, 10*time.Second, "every allocation responds", allocsRespond("small", 5, via, nil))
		eventually(t, 10*time.Second, "all nodes have the image", func(ctx context.Context) error {
			have, err := holdersOf(ctx, via, "small:1")
			if err == nil && len(have) != 5 {
				err = fmt.Errorf("only %v have it", have)
			}
			return err
		})
		command(t, via, 0, "job", "stop", "--purge", "small")
		command(t, via, 0, "image", "remove", "small:1")
	})

	t.Run("the only node with the image fails and recovers", func(t *testing.T) {
		tar := bigImage(t, 40<<20, "only:1", 3)
		command(t, via, 0, "image", "import", "--node", source.Name, "--copies", "1", tar)
		command(t, via, 0, "job", "run", "--detach", imageJob(t, "only", 5, "only:1"))
		waitMidTransfer(t, bed, map[string]bool{source.Name: true})
		must(t, source.KillAgent(t.Context()))
		sleep(t, 3*time.Second)
		had := map[string]int64{}
		for _, n := range bed.Nodes {
			had[n.Name] = partialBytes(n)
		}
		t.Log("fetched so far:", had)
		must(t, source.StartAgent())
		eventually(t, 90*time.Second, "all five allocations respond", allocsRespond("only", 5, via, nil))
		checkUndisturbed(t, via, "only", source)
		command(t, via, 0, "job", "stop", "--purge", "only")
		command(t, via, 0, "image", "remove", "only:1")
		wantOutput(t, command(t, via, 0, "image", "list"), "No imported images")
		eventually(t, 60*time.Second, "the nodes remove the image", func(context.Context) error {
			for _, n := range bed.Nodes {
				if largestBlob(n) > 30<<20 {
					return fmt.Errorf("%s still has a blob of %d bytes", n.Name, largestBlob(n))
				}
			}
			return nil
		})
	})
}

// checkUndisturbed fails the test if an allocation on a node other than killed has failed or was restarted.
func checkUndisturbed(t *testing.T, via *testbed.Node, job string, killed *testbed.Node) {
	t.Helper()
	allocs, err := allocations(t.Context(), via, job)
	must(t, err)
	for _, a := range allocs {
		if a.NodeName != killed.Name && (a.ClientStatus == state.ClientFailed || a.TaskStates["t"].Restarts > 0) {
			t.Errorf("allocation %s on %s is %s:\n%s", a.ID, a.NodeName, a.ClientStatus, events(a))
		}
	}
}

// largestBlob returns the size of the largest image blob on a node.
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

// refuseImports tries to import invalid archives on each of nodes, through the last one.
func refuseImports(t *testing.T, nodes []*testbed.Node) {
	via := nodes[len(nodes)-1]
	intact, err := os.ReadFile(bigImage(t, 8<<20, "app:1", 5))
	must(t, err)
	dir := t.TempDir()
	for desc, data := range map[string][]byte{
		"cut": intact[:len(intact)/2], "flipped": append(append([]byte(nil), intact[:len(intact)/3]...),
			flip(intact[len(intact)/3:])...),
		"nonsense": []byte(strings.Repeat("no image ", 10_000)),
	} {
		path := filepath.Join(dir, desc+".tar")
		must(t, os.WriteFile(path, data, 0o600))
		for _, target := range nodes {
			wantOutput(t, command(t, via, 1, "image", "import", "--node", target.Name, path), "not a usable image")
		}
	}
	for _, n := range nodes {
		if got := errors.Join(noBytes("parts", partialBytes(n)), noBytes("content", largestBlob(n))); got != nil {
			t.Errorf("%s: %v", n.Name, got)
		}
	}
	wantOutput(t, command(t, via, 0, "image", "list"), "No imported images")
}

func noBytes(desc string, n int64) error {
	if n == 0 {
		return nil
	}
	return fmt.Errorf("%d bytes of %s are left", n, desc)
}

func flip(data []byte) []byte {
	out := append([]byte(nil), data...)
	out[0] ^= 8
	return out
}
