package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// releaseUpgrade takes the region eu from the latest release to this version. The CLI always has the version of eu.
type releaseUpgrade struct {
	clusterUpgrade
	house *testbed.Node // the only node of its site
	us    region

	tasks   map[string]string // the processes that must keep running; see testbed.Tasks
	records []record
}

// A record is what one version has written: a job, a variable and files of that name, and a backup.
type record struct {
	name, backup string
	commits      []postgres.Commit // acknowledged before the backup
}

func releaseUpgradeDrills() []drill {
	return []drill{
		new(releaseUpgrade).describe("release-upgrade", 3, 1),
		new(releaseUpgrade).describe("release-upgrade-single", 1, 2),
	}
}

func (u *releaseUpgrade) describe(name string, servers, clients int) drill {
	last := fmt.Sprint("m", servers+clients)
	house := testbed.SiteOptions{Name: "house", Kind: testbed.Home, Machines: []string{last}}
	return drill{
		name: name, driver: testbed.DriverContainerd, servers: servers, clients: clients,
		released: released.Level7, ownBinaries: true, sites: []testbed.SiteOptions{house},
		lane: exclusiveLane, once: true, runTime: 5 * time.Minute, minAcked: 10_000,
		config:  "region = \"eu\"\n" + postgres.AgentConfig(3072),
		prepare: inOrder(prepareWrites, u.prepare), run: u.run, finish: u.countWrites,
	}
}

func (u *releaseUpgrade) run(ctx context.Context, _ *rig, _ int) (time.Duration, error) {
	u.cases = []upgradeCase{{name: "the upgrades", run: u.runStages}, {name: "the Compose file", run: u.applyCompose}}
	loaded := func(run int, jobs ...string) step {
		return func(ctx context.Context) error {
			return u.withCalls(ctx, u.calls(jobs...), func(ctx context.Context) error { return u.underLoad(ctx, run) })
		}
	}

	start := time.Now()
	err := runSteps(ctx, loaded(0, "store", "pods", "web", "shop"), loaded(1, "store", "pods", "web"), u.updateCompose)
	return time.Since(start), err
}

func (u *releaseUpgrade) runStages(ctx context.Context) error {
	for _, stage := range []struct {
		name  string
		steps []step
	}{
		{"release", []step{u.addRecord("released"), u.verify(7)}},
		{"upgrade", []step{u.upgrade, u.useCLI(u.next), u.addRecord("upgraded"), u.verify(7)}},
		{"rollback", []step{u.rollBack, u.useCLI(u.original), u.verify(7), u.restore(1)}},
		{"second upgrade", []step{u.upgrade, u.useCLI(u.next)}},
		{"finalize", []step{u.finalize, u.addRecord("finalized"), u.verify(state.MaxLevel), u.restore(0)}},
		{"unchanged jobs", []step{u.submitJobs, wait(afterUpgrade)}},
	} {
		u.progress("%s, stage: %s", time.Now().Format(time.TimeOnly), stage.name)
		if err := runSteps(ctx, append(stage.steps, u.countRestarts)...); err != nil {
			return fmt.Errorf("%s: %w", stage.name, err)
		}
	}
	return errors.Join(u.us.server.CheckBinary(u.original), u.us.server.Do(ctx, "health"))
}

// calls returns requests to jobs through the ingress of each node, and requests that fail over in both directions.
func (u *releaseUpgrade) calls(jobs ...string) map[string]step {
	calls := map[string]step{}
	failOver := func(n *testbed.Node, job string) {
		calls["failover route on "+n.Name] = callRoutes(n, job)
		calls["failover service on "+n.Name] = func(ctx context.Context) error {
			return callName(ctx, n, job+".default.drover.internal.", requestTimeout)
		}
	}

	for _, n := range u.bed.Nodes {
		calls["route on "+n.Name] = callRoutes(n, jobs...)
		failOver(n, "in-us")
	}
	failOver(u.us.server, "in-eu")
	return calls
}

// callRoutes returns a step that sends a request to a node's ingress. A success advances it to the next job.
func callRoutes(n *testbed.Node, jobs ...string) step {
	transport, next := &http.Transport{DisableKeepAlives: true}, 0
	if n.Site != nil {
		transport.DialContext = n.Dial
	}

	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if _, err := testbed.GetVia(ctx, transport, n.IP.String()+":80", jobs[next]+".internal"); err != nil {
			return fmt.Errorf("%s: %w", jobs[next], err)
		}
		next = (next + 1) % len(jobs)
		return nil
	}
}

// command returns a step that runs a command in eu.
func (u *releaseUpgrade) command(args ...string) step {
	return func(ctx context.Context) error { return u.drover(ctx, args...) }
}

func (u *releaseUpgrade) useCLI(binary string) step {
	return func(context.Context) error {
		u.bed.Drover = binary
		return nil
	}
}

// countRestarts counts the processes that have exited since its last call.
func (u *releaseUpgrade) countRestarts(context.Context) error {
	now := testbed.Tasks(u.bed.Nodes...)
	for process, alloc := range u.tasks {
		if now[process] != alloc {
			u.tally.restarted++
			u.progress("process %s of allocation %s has exited", process, alloc)
		}
	}
	u.tasks = now

	allocs := slices.Compact(slices.Sorted(maps.Values(now)))
	if len(now) == 0 || len(allocs) != len(now) {
		return fmt.Errorf("found %d processes of %d allocations", len(now), len(allocs))
	}
	return nil
}

// inVolumes calls do with the path of a file in the volumes of store and shop, as their tasks see them.
func (u *releaseUpgrade) inVolumes(name string, do func(path string) error) (err error) {
	found := 0
	for _, n := range u.bed.Nodes {
		for _, p := range testbed.Named(n.Processes(), "hello") {
			dir := fmt.Sprintf("/proc/%d/root/data/", p.PID)
			if _, missing := os.Stat(dir); missing == nil {
				found++
				err = errors.Join(err, do(dir+name))
			}
		}
	}

	if found != 2 {
		return fmt.Errorf("%d tasks have a volume, want 2", found)
	}
	return err
}

func (u *releaseUpgrade) addRecord(name string) step {
	return func(ctx context.Context) error {
		commits := u.load.Commits()
		if err := runSteps(ctx,
			u.command("var", "put", "nomad/jobs/"+name, "HELLO_VERSION="+name),
			u.command("deploy", helloImage, "--name", name, "--port", "8080", "--host", name+".internal",
				"--secret", "HELLO_VERSION", "--detach"),
			u.command("backup", "create"),
			u.command("job", "wait", "--for", "healthy", name),
		); err != nil {
			return err
		}

		backups, _, err := u.bed.Nodes[0].API.Backups(ctx, api.QueryOptions{})
		newest := ""
		for _, b := range backups {
			newest = max(newest, b.ID)
		}
		u.records = append(u.records, record{name, newest, commits})

		write := func(path string) error { return os.WriteFile(path, []byte(name), 0o644) }
		return errors.Join(err, u.inVolumes(name, write))
	}
}

func (u *releaseUpgrade) checkRecord(ctx context.Context, r record) error {
	n := u.bed.Nodes[0]
	if got, err := n.Drover(ctx, "var", "get", "--item", "HELLO_VERSION", "nomad/jobs/"+r.name); got != r.name {
		return errors.Join(fmt.Errorf("the variable of %s is %q", r.name, got), err)
	}
	if got, err := testbed.Get(ctx, n.IP.String()+":80", r.name+".internal"); got.Version != r.name {
		return errors.Join(fmt.Errorf("the job %s responds with %+v", r.name, got), err)
	}

	backups, _, err := n.API.Backups(ctx, api.QueryOptions{})
	if !slices.ContainsFunc(backups, func(b api.Backup) bool { return b.ID == r.backup && !b.Partial }) {
		return errors.Join(fmt.Errorf("the backup %s is missing or partial", r.backup), err)
	}

	return u.inVolumes(r.name, func(path string) error {
		if got, err := os.ReadFile(path); string(got) != r.name {
			return errors.Join(fmt.Errorf("the file %s contains %q", path, got), err)
		}
		return nil
	})
}

// verify checks the level, the health and all that has been written, and that the replica receives new data.
func (u *releaseUpgrade) verify(level int) step {
	return func(ctx context.Context) error {
		if err := eventually(ctx, func(ctx context.Context) error {
			return errors.Join(u.checkLevel(ctx, level), u.checkMachines(ctx))
		}); err != nil {
			return err
		}

		_, err := u.db.WaitReplicated(ctx)
		for _, r := range u.records {
			err = errors.Join(err, u.checkRecord(ctx, r))
		}
		return errors.Join(err, checkCommits(ctx, u.db, u.load.Commits()))
	}
}

func checkCommits(ctx context.Context, db *postgres.Database, commits []postgres.Commit) error {
	missing, err := db.Verify(ctx, commits)
	if len(missing) > 0 {
		return fmt.Errorf("the database %s lacks %d of %d commits", db.Name, len(missing), len(commits))
	}
	return err
}

// restore runs a second database on the backup of a record. It avoids the house, which psql cannot reach.
func (u *releaseUpgrade) restore(index int) step {
	return func(ctx context.Context) error {
		r := u.records[index]
		db, err := postgres.New(u.bed, "pg-"+r.name)
		if err != nil {
			return err
		}

		return runSteps(ctx,
			u.command("node", "eligibility", "--disable", u.house.Name),
			u.command("backup", "restore", "--volume", u.db.Name, "--at", r.backup, "--as", db.Name),
			db.Start,
			func(ctx context.Context) error { return checkCommits(ctx, db, r.commits) },
			db.Stop,
			u.command("volume", "delete", "--yes", db.Name),
			u.command("node", "eligibility", "--enable", u.house.Name),
		)
	}
}

// applyCompose converts the unchanged Compose file again, which must not restart its service.
func (u *releaseUpgrade) applyCompose(ctx context.Context) error {
	return runSteps(ctx, u.command("apply", "-f", u.path("compose.yml"), "--wait"),
		u.awaitResponses, u.verify(state.MaxLevel), u.countRestarts, u.expectShopVolume(api.VolumeTypeCreated))
}

// updateCompose changes the service, whose directory then becomes a pool volume with the same files.
func (u *releaseUpgrade) updateCompose(ctx context.Context) error {
	changed := strings.Replace(composeFile, "restart: always", "restart: always\n    environment: {EDITION: second}", 1)
	if err := os.WriteFile(u.path("compose.yml"), []byte(changed), 0o600); err != nil {
		return err
	}

	return runSteps(ctx, u.command("apply", "-f", u.path("compose.yml"), "--wait"),
		u.expectShopVolume(api.VolumeTypePool), u.awaitResponses, u.verify(state.MaxLevel))
}

func (u *releaseUpgrade) expectShopVolume(volumeType string) step {
	return func(ctx context.Context) error {
		v, _, err := u.bed.Nodes[0].API.Volume(ctx, "shop_data", api.QueryOptions{})
		if err == nil && v.Type != volumeType {
			err = fmt.Errorf("the volume shop_data has the type %s, want %s: %s", v.Type, volumeType, v.Problem)
		}
		return err
	}
}
