package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const siteEvictionHold = 10 * time.Second

// siteRig is a cluster of testbed.CloudsAndHomes. The house runs the service, and the office calls it through a relay.
type siteRig struct {
	*rig
	cloud, house, office *testbed.Node
}

func newSiteRig(r *rig) siteRig { return siteRig{r, r.bed.Nodes[0], r.bed.Nodes[3], r.bed.Nodes[4]} }

// A siteCase returns how long the cluster took to recover, or 0.
type siteCase func(siteRig, context.Context) (time.Duration, error)

func siteDrills() []drill {
	cases := []siteCase{
		siteRig.inspectTask, siteRig.restartAgents, siteRig.changePublicAddress, siteRig.killRelay,
		siteRig.moveOverSlowUplink, siteRig.blockUDP, siteRig.killAgentThenMachine, siteRig.cutUplink,
	}
	return []drill{{
		name: "sites", driver: testbed.DriverContainerd, servers: 3, clients: 2, sites: testbed.CloudsAndHomes(),
		lane: 6, runTime: 30 * time.Second, cases: len(cases), limit: 15 * time.Second, minAcked: 100,
		counts: []string{countMoved, countDoubled},
		config: fmt.Sprintf("server { eviction_hold = %q }", siteEvictionHold),

		prepare: func(ctx context.Context, r *rig) error { return newSiteRig(r).prepare(ctx) },
		run: func(ctx context.Context, r *rig, run int) (time.Duration, error) {
			return newSiteRig(r).runCase(ctx, cases[run])
		},
	}}
}

func (s siteRig) prepare(ctx context.Context) error {
	if err := s.office.Do(ctx, "image", "import", s.image); err != nil {
		return err
	}

	s.allocCount = 1
	job := testbed.Job{ID: jobID, Count: 1, Node: s.house.Name, Image: "example.test/hello:1",
		Network: testbed.PodNetwork, Group: testbed.WebService, Env: map[string]string{"HELLO_ADDR": ":80"}}
	if err := s.register(ctx, job); err != nil {
		return err
	}
	return s.waitServing(ctx, 1)
}

func (s siteRig) runCase(ctx context.Context, run siteCase) (time.Duration, error) {
	before, err := s.takeSnapshot(ctx, s.cloud)
	if err != nil {
		return 0, err
	}
	took, err := run(s, ctx)
	if err != nil {
		return 0, err
	}

	_, err = waitfor.Poll(ctx, 2*time.Minute, time.Second, func(ctx context.Context) error {
		return s.cloud.Do(ctx, "health")
	})
	return took, errors.Join(err, s.waitServing(ctx, 1), s.checkTasks(ctx, before))
}

// awaitRelayed returns how long it takes until the office reaches the house.
func (s siteRig) awaitRelayed(ctx context.Context) (time.Duration, error) {
	return waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		return callService(ctx, s.office, 500*time.Millisecond)
	})
}

// awaitProblem waits until one problem of the sites is the cause of all others.
func (s siteRig) awaitProblem(ctx context.Context, subjectID string) error {
	_, err := waitfor.Poll(ctx, 30*time.Second, 500*time.Millisecond, func(ctx context.Context) error {
		o, err := s.cloud.API.Overview(ctx)
		if err != nil {
			return err
		}

		causes := slices.DeleteFunc(o.Problems, func(p state.Problem) bool { return p.Cause != "" })
		if len(causes) != 1 || causes[0].Kind != state.ProblemSite || causes[0].Subject.ID != subjectID {
			return fmt.Errorf("health reports %+v, want only %s", causes, subjectID)
		}
		return nil
	})
	return err
}

func (s siteRig) inspectTask(ctx context.Context) (_ time.Duration, err error) {
	for _, via := range s.bed.Nodes {
		err = errors.Join(err,
			via.Do(ctx, "alloc", "logs", jobID),
			via.Do(ctx, "alloc", "fs", "ls", jobID),
		)
	}
	return 0, err
}

func (s siteRig) restartAgents(ctx context.Context) (time.Duration, error) {
	return 0, s.withTraffic(ctx, s.bed.Nodes, func(ctx context.Context) error {
		for _, n := range s.bed.Nodes {
			if err := errs.First(n.KillAgent(ctx), pause.For(ctx, 2*time.Second), n.StartAgent()); err != nil {
				return err
			}
			if _, err := waitfor.Poll(ctx, time.Minute, 200*time.Millisecond, n.CheckHealthy); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s siteRig) changePublicAddress(ctx context.Context) (time.Duration, error) {
	if err := s.house.Site.Renumber(); err != nil {
		return 0, err
	}
	return waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return errors.Join(callService(ctx, s.office, time.Second), s.cloud.Do(ctx, "alloc", "logs", jobID))
	})
}

func (s siteRig) killRelay(ctx context.Context) (time.Duration, error) {
	sites, _, err := s.cloud.API.Sites(ctx, api.QueryOptions{})
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(sites.Paths, func(p state.SitePath) bool { return p.Relay != "" })
	if i < 0 {
		return 0, fmt.Errorf("no path has a relay: %+v", sites.Paths)
	}

	relay := s.bed.Node(sites.Paths[i].Relay)
	if err := relay.Crash(); err != nil {
		return 0, err
	}
	took, err := s.awaitRelayed(ctx)
	return took, errors.Join(err, relay.PowerOn())
}

// moveOverSlowUplink saturates an uplink of 2 Mbit/s for longer than a lease.
func (s siteRig) moveOverSlowUplink(ctx context.Context) (time.Duration, error) {
	data, err := s.createRandomVolume(ctx, 5<<20)
	before, statusErr := s.stability(ctx)
	if err := errors.Join(err, statusErr); err != nil {
		return 0, err
	}

	restore, err := s.house.Site.Router.DropPackets("", "limit rate over 250 kbytes/second")
	if err != nil {
		return 0, err
	}
	if err := errors.Join(s.cloud.Do(ctx, "volume", "move", objectID, "--to", s.office.Name), restore()); err != nil {
		return 0, err
	}
	if after, err := s.stability(ctx); after != before {
		return 0, errors.Join(err, fmt.Errorf("a lease was lost: %s, and before: %s", after, before))
	}

	path := filepath.Join(s.dir, "exported.tar")
	err = s.cloud.Do(ctx, "volume", "export", objectID, path)
	if exported, readErr := os.ReadFile(path); !bytes.Contains(exported, data) {
		return 0, errors.Join(errors.New("the moved volume lacks its data"), err, readErr)
	}
	return 0, errors.Join(err, s.cloud.Do(ctx, "volume", "delete", "--yes", objectID))
}

// createRandomVolume creates a volume in the house, and returns the content of its only file.
func (s siteRig) createRandomVolume(ctx context.Context, size int64) ([]byte, error) {
	data := make([]byte, size)
	_, _ = rand.Read(data) // never fails

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	_ = w.WriteHeader(&tar.Header{Name: "random", Mode: 0o600, Size: size}) // Close returns the first error
	_, _ = w.Write(data)

	path := filepath.Join(s.dir, "random.tar")
	return data, errs.First(
		w.Close(),
		os.WriteFile(path, archive.Bytes(), 0o600),
		s.cloud.Do(ctx, "volume", "create", objectID, "--node", s.house.Name),
		s.cloud.Do(ctx, "volume", "import", "--yes", objectID, path),
	)
}

func (s siteRig) blockUDP(ctx context.Context) (time.Duration, error) {
	restore, err := s.office.Site.Router.DropPackets("ip protocol udp", "ip protocol udp")
	if err != nil {
		return 0, err
	}

	err = s.awaitProblem(ctx, string(state.SitePathPacketLoss))
	return 0, errors.Join(err, s.office.Do(ctx, "alloc", "logs", jobID), restore())
}

func (s siteRig) killAgentThenMachine(ctx context.Context) (time.Duration, error) {
	hasStatus := func(want string) func(context.Context) error {
		return func(ctx context.Context) error {
			n, err := s.cloud.API.FindNode(ctx, s.office.Name, api.QueryOptions{})
			if err == nil && n.Status != want {
				err = fmt.Errorf("%s is %s, want %s", n.Name, n.Status, want)
			}
			return err
		}
	}

	if err := errs.First(s.office.KillAgent(ctx), pause.For(ctx, 15*time.Second)); err != nil {
		return 0, err
	}
	if err := errs.First(hasStatus(state.NodeStatusDisconnected)(ctx), s.office.Crash()); err != nil {
		return 0, err
	}

	took, err := waitfor.Poll(ctx, 10*time.Second, 100*time.Millisecond, hasStatus(state.NodeStatusDown))
	return took, errors.Join(err, s.office.PowerOn())
}

func (s siteRig) cutUplink(ctx context.Context) (time.Duration, error) {
	site := s.house.Site
	err := s.withTraffic(ctx, []*testbed.Node{s.house}, func(ctx context.Context) error {
		return errs.First(site.Cut(), pause.For(ctx, 3*siteEvictionHold), s.awaitProblem(ctx, site.Name))
	})
	return 0, errors.Join(err, site.Heal())
}
