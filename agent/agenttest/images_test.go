package agenttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// archive returns size bytes that the fake driver accepts as an image archive.
func archive(seed string, size int) *bytes.Reader {
	text := strings.Repeat(seed+" some content; ", size/len(seed)+1)
	return bytes.NewReader([]byte(text[:size]))
}

func (c *Cluster) importImage(via *Node, name string, count int, size int) *state.Image {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	res, err := via.API.ImportImage(ctx, api.ImageImportRequest{Name: name, Source: "test.tar", Copies: count},
		archive(name, size), int64(size))
	if err != nil {
		c.t.Fatal("import:", err)
	}
	return res.Images[0]
}

// waitHolders waits until the cluster reports that exactly the given nodes hold an image.
func (c *Cluster) waitHolders(via *Node, ref string, want ...*Node) {
	c.t.Helper()
	var names []string
	for _, n := range want {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	c.Eventually(2*time.Minute, func() error {
		have, err := c.holderNames(via, ref)
		if err == nil && !slices.Equal(have, names) {
			err = fmt.Errorf("holders of %s are %v, want %v", ref, have, names)
		}
		return err
	})
}

func (c *Cluster) holderNames(via *Node, ref string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	v, _, err := via.API.Image(ctx, ref, api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	var have []string
	for _, h := range v.HolderNodes {
		have = append(have, h.Name)
	}
	slices.Sort(have)
	return have, nil
}

// imageJob is like Job, but sets the task's image.
func imageJob(id string, count int, image string) *state.Job {
	j := Job(id, count)
	j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image}
	return j
}

func TestImageReachesEveryAllocation(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		img := c.importImage(c.Nodes[4], "app:1", 1, 500_000)
		c.waitHolders(c.Nodes[0], "app:1", c.Nodes[4])
		if err := c.Run(c.Nodes[1], withDistinctHosts(imageJob("web", 5, "app:1"))); err != nil {
			t.Fatal(err)
		}
		allocs := c.WaitRunning(c.Nodes[2], "web", 5, time.Minute)
		used := map[string]bool{}
		for _, a := range allocs {
			used[a.NodeName] = true
		}
		if len(used) != 5 {
			t.Fatalf("allocations are on %v, want one on each node", used)
		}
		c.waitHolders(c.Nodes[0], "app:1", c.Nodes...)
		for _, n := range c.Nodes {
			if got := n.Machine.Images(); !slices.Equal(got, []string{img.Digest}) {
				t.Errorf("%s has %v", n.Name, got)
			}
		}
	})
}

// withDistinctHosts adds a distinct_hosts constraint to a job.
func withDistinctHosts(j *state.Job) *state.Job {
	j.Constraints = append(j.Constraints, state.Constraint{Operand: state.OperandDistinctHosts, RTarget: "true"})
	return j
}

func TestImportReplicatesImage(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		img := c.importImage(c.Nodes[0], "app:1", 3, 200_000)
		var first []string
		c.Eventually(time.Minute, func() (err error) {
			if first, err = c.holderNames(c.Nodes[1], "app:1"); err == nil && len(first) != 3 {
				err = fmt.Errorf("held by %v, want 3", first)
			}
			return err
		})
		c.Always(time.Minute, func() error {
			now, err := c.holderNames(c.Nodes[1], "app:1")
			if err == nil && !slices.Equal(now, first) {
				err = fmt.Errorf("held by %v, previously by %v", now, first)
			}
			return err
		})
		victim := c.Nodes[slices.IndexFunc(c.Nodes,
			func(n *Node) bool { return slices.Contains(first, n.Name) && n != c.Leader() })]
		victim.Die()
		c.Eventually(3*time.Minute, func() error { // another node must replace the failed holder
			l := c.Leader()
			if l == nil {
				return errors.New("no leader")
			}
			now, err := c.holderNames(l, img.Digest)
			if err == nil && len(now) != 4 {
				err = fmt.Errorf("held by %v, want the failed node and three others", now)
			}
			return err
		})
	})
}

func TestHolderKilledDuringTransfer(t *testing.T) {
	for _, membership := range []string{"killed", "unplugged"} {
		t.Run(membership, func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 3}, func(t *testing.T, c *Cluster) {
				source, second := c.Nodes[3], c.Nodes[4]
				c.importImage(source, "app:1", 1, 2_000_000)
				if err := c.Run(c.Nodes[0], onNode(imageJob("seed", 1, "app:1"), second)); err != nil {
					t.Fatal(err)
				}
				c.waitHolders(c.Nodes[0], "app:1", source, second)
				// The source fails in the middle of a transfer. Nodes that are fetching the image must continue from
				// the second holder.
				var reads atomic.Int64
				died := make(chan struct{})
				source.Machine.Hook(func(op string, _ runtime.TaskID) error {
					if op != fake.OpRead {
						return nil
					}
					n := reads.Add(1)
					if n == 8 {
						close(died)
					}
					if n >= 8 {
						return errors.New("disk failure")
					}
					return nil
				})
				slow := func(op string, _ runtime.TaskID) error {
					if op == fake.OpRead {
						time.Sleep(20 * time.Millisecond)
					}
					return nil
				}
				second.Machine.Hook(slow)
				if err := c.Run(c.Nodes[0], withDistinctHosts(imageJob("web", 6, "app:1"))); err != nil {
					t.Fatal(err)
				}
				select {
				case <-died:
				case <-time.After(time.Minute):
				}
				if membership == "killed" {
					source.Crash()
				} else {
					source.Die()
				}
				c.Eventually(3*time.Minute, func() error {
					for _, n := range c.Others(source) {
						if len(n.Machine.Images()) == 0 && len(n.Machine.Tasks()) > 0 {
							return fmt.Errorf("%s has a task but not its image", n.Name)
						}
					}
					allocs, err := c.Allocs(c.Nodes[0], "web")
					if err != nil {
						return err
					}
					running := 0
					for _, a := range allocs {
						if a.ClientStatus == state.ClientFailed {
							t.Fatalf("allocation on %s failed: %v", a.NodeName, a.TaskStates)
						}
						if a.NodeName != source.Name && a.DesiredStatus == state.DesiredRun &&
							a.ClientStatus == state.ClientRunning {
							running++
						}
					}
					if running < 5 {
						return fmt.Errorf("%d allocations are running on other nodes", running)
					}
					return nil
				})
			})
		})
	}
}

// onNode constrains a job to one node.
func onNode(j *state.Job, n *Node) *state.Job {
	j.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: state.OperandEqual, RTarget: n.Name}}
	return j
}

func TestInterruptedFetchResumes(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		source, reader := c.Nodes[1], c.Nodes[2]
		c.importImage(source, "app:1", 1, 1_000_000)
		var served atomic.Int64
		source.Machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpRead {
				if served.Add(1) == 10 {
					return errors.New("cut")
				}
			}
			return nil
		})
		if err := c.Run(c.Nodes[0], onNode(imageJob("web", 1, "app:1"), reader)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(c.Nodes[0], "web", 1, 2*time.Minute)
		if reader.Machine.Begun() != 0 {
			t.Errorf("%d bytes of partial downloads remain", reader.Machine.Begun())
		}
		if served := served.Load(); served > 60 || served < 10 { // the whole image takes 31 reads of 32 KiB
			t.Errorf("%d reads: the download was not resumed", served)
		}
	})
}

func TestFetchWaitsForOnlyHolder(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		source, reader := c.Nodes[3], c.Nodes[4]
		c.importImage(source, "app:1", 1, 300_000)
		source.Crash()
		if err := c.Run(c.Nodes[0], onNode(imageJob("web", 1, "app:1"), reader)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		source.Restart()
		c.WaitRunning(c.Nodes[0], "web", 1, 2*time.Minute)
		allocs, err := c.Allocs(c.Nodes[0], "web")
		if err != nil || len(allocs) != 1 || allocs[0].TaskStates["t"].Restarts != 0 {
			t.Errorf("%+v, %v", allocs, err)
		}
	})
}

func TestRemovedImageIsDroppedEverywhere(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		img := c.importImage(c.Nodes[0], "app:1", 4, 100_000)
		c.waitHolders(c.Nodes[1], "app:1", c.Nodes...)
		offline := c.Nodes[3]
		offline.Crash()
		if err := c.Run(c.Nodes[0], imageJob("web", 1, "app:1")); err != nil {
			t.Fatal(err)
		}
		ctx := t.Context()
		if _, err := c.Nodes[1].API.RemoveImage(ctx, "app:1", false, api.WriteOptions{}); !errors.Is(err,
			api.ErrConflict) {
			t.Errorf("removing an image that a job uses: got %v, want a conflict", err)
		}
		if _, err := c.Nodes[1].API.StopJob(ctx, "web", true, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, func() error {
			_, err := c.Nodes[1].API.RemoveImage(ctx, "app:1", false, api.WriteOptions{})
			return err
		})
		c.Eventually(time.Minute, func() error {
			for _, n := range c.Nodes[:3] {
				if got := n.Machine.Images(); len(got) > 0 {
					return fmt.Errorf("%s has %v", n.Name, got)
				}
			}
			return nil
		})
		if got := offline.Machine.Images(); !slices.Equal(got, []string{img.Digest}) {
			t.Fatalf("%v", got)
		}
		offline.Restart()
		c.Eventually(time.Minute, func() error {
			if got := offline.Machine.Images(); len(got) > 0 {
				return fmt.Errorf("%s has %v", offline.Name, got)
			}
			return nil
		})
	})
}

func TestLostImageIsReplicatedAgain(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		img := c.importImage(c.Nodes[0], "app:1", 2, 100_000)
		c.Eventually(time.Minute, func() error {
			have, err := c.holderNames(c.Nodes[1], "app:1")
			if err == nil && len(have) != 2 {
				err = fmt.Errorf("%v", have)
			}
			return err
		})
		c.Nodes[0].Machine.LoseImage(img.Digest)
		c.Eventually(2*time.Minute, func() error {
			whole := 0
			for _, n := range c.Nodes {
				whole += len(n.Machine.Images())
			}
			if whole != 2 {
				return fmt.Errorf("%d nodes have the image, want 2", whole)
			}
			return nil
		})
	})
}

func TestImageIsAnnouncedAfterRestore(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		time.Sleep(5 * time.Second)
		r, _, err := c.Nodes[0].API.SaveSnapshot(t.Context(), false)
		if err != nil {
			t.Fatal(err)
		}
		var backup bytes.Buffer
		if _, err := backup.ReadFrom(r); err != nil {
			t.Fatal(err)
		}
		c.importImage(c.Nodes[0], "app:1", 2, 100_000)
		c.Eventually(time.Minute, func() error {
			have, err := c.holderNames(c.Nodes[1], "app:1")
			if err == nil && len(have) != 2 {
				err = fmt.Errorf("%v", have)
			}
			return err
		})
		if _, err := c.Leader().API.RestoreSnapshot(t.Context(), bytes.NewReader(backup.Bytes()),
			int64(backup.Len())); err != nil {
			t.Fatal(err)
		}
		c.Eventually(2*time.Minute, func() error {
			have, err := c.holderNames(c.Nodes[1], "app:1")
			if err == nil && len(have) < 2 {
				err = fmt.Errorf("%v", have)
			}
			return err
		})
	})
}

func TestUnreachableHolderIsSkipped(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		unreachable := c.Nodes[3]
		other := c.Nodes[0]
		reader := c.Nodes[4]
		c.importImage(unreachable, "app:1", 1, 400_000)
		if err := c.Run(c.Nodes[0], onNode(imageJob("seed", 1, "app:1"), other)); err != nil {
			t.Fatal(err)
		}
		c.waitHolders(c.Nodes[0], "app:1", unreachable, other)
		c.Net.Cut(unreachable.Host, reader.Host, simnet.TCP)
		if err := c.Run(c.Nodes[0], onNode(imageJob("web", 1, "app:1"), reader)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(c.Nodes[0], "web", 1, 2*time.Minute)
	})
}

// TestResolveImageTags checks that the agent that receives the request resolves a tag at the registry, unless an
// imported image has that name. A hung registry must not block the request for long.
func TestResolveImageTags(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[1]
		first := "sha256:" + strings.Repeat("1", 64)
		second := "sha256:" + strings.Repeat("2", 64)
		resolve := func() (out []api.ImageAnswer, took time.Duration) {
			t.Helper()
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			start := time.Now()
			out, err := via.API.ResolveImages(ctx, []api.ImageQuestion{{Image: "redis:7"}, {Image: "nobody/has:it"}})
			if err != nil {
				t.Fatal(err)
			}
			return out, time.Since(start)
		}
		for _, digest := range []string{first, second} {
			via.Machine.Publish("docker.io/library/redis:7", digest)
			got, _ := resolve()
			if got[0] != (api.ImageAnswer{Image: "redis:7", Digest: digest}) || got[1].Digest != "" ||
				!strings.Contains(got[1].Error, "the image does not exist in the registry") {
				t.Errorf("got %+v, want %s", got, digest)
			}
		}
		via.Machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpResolve {
				time.Sleep(8 * time.Second) // virtual time
			}
			return nil
		})
		if got, took := resolve(); got[0].Digest != "" || got[0].Error == "" || took > 9*time.Second {
			t.Errorf("with a hung registry, after %s: %+v", took, got)
		}
		img := c.importImage(c.Nodes[0], "redis:7", 1, 1000)
		if got, took := resolve(); got[0] != (api.ImageAnswer{Image: "redis:7", Digest: img.Digest, Imported: true}) {
			t.Errorf("for an imported image, after %s: %+v, want %s", took, got, img.Digest)
		}
	})
}
