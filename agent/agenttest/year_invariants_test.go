package agenttest

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
)

// settle waits until all invariants hold, without skipping time. A wrong run or a vanished failure ends the test at
// once.
func (y *simulatedYear) settle() {
	y.t.Helper()
	const limit = 10 * time.Minute

	for start := time.Now(); ; time.Sleep(max(500*time.Millisecond, time.Since(start)/5)) {
		err := y.check()
		y.must(nil, y.runs.err())
		if err == nil || time.Since(start) > limit {
			y.must(nil, err)
			return
		}
	}
}

func (y *simulatedYear) check() error {
	ctx, cancel := context.WithTimeout(y.t.Context(), 10*time.Second)
	defer cancel()
	leader := y.c.Leader()
	if leader == nil {
		return errors.New("there is no leader")
	}

	for _, check := range []func(context.Context, *Node) error{
		y.checkHealth, y.checkTasks, y.checkNodes, y.checkJobs, y.checkCertificates, y.checkAPICertificates,
	} {
		if err := check(ctx, leader); err != nil {
			return err
		}
	}
	return y.runs.missed()
}

func (y *simulatedYear) clocksAreRight() bool {
	return !slices.ContainsFunc(y.c.Nodes, func(n *Node) bool { return n.Skew.Load() != y.skipped.Load() })
}

// failures returns what health must show. See runLedger.failures.
func (y *simulatedYear) failures() map[string]int {
	failures := y.runs.failures()
	for _, n := range y.c.Nodes {
		if !n.Running() {
			failures[n.Name] = 1
		}
	}
	if y.outvoted != nil {
		failures[y.outvoted.Name+"'s clock"] = 1
	}
	return failures
}

// failureName returns the key of a problem in failures.
func failureName(p state.Problem) string {
	name, _, _ := strings.Cut(p.Subject.Name, "/")
	if p.Kind == state.ProblemServer && strings.Contains(p.What, "clock differs") {
		return name + "'s clock"
	}
	return name
}

func (y *simulatedYear) checkHealth(ctx context.Context, via *Node) error {
	o, err := via.API.Overview(ctx)
	if err != nil {
		return err
	}

	failures := y.failures()
	maps.DeleteFunc(y.reported, func(name string, series int) bool { return failures[name] != series })

	shown := map[string]bool{}
	for _, p := range o.Problems {
		name := failureName(p)
		shown[name] = true
		if failures[name] == 0 && !y.explains(p) {
			err = fmt.Errorf("Y4: health has a problem without a cause: %+v", p)
		}
	}
	for name, series := range failures {
		switch {
		case shown[name]:
			y.reported[name] = series
		case y.reported[name] == series:
			y.must(nil, fmt.Errorf("Y4: the failure of %s has vanished from health: %+v", name, o.Problems))
		default:
			err = fmt.Errorf("Y4: health does not show the failure of %s: %+v", name, o.Problems)
		}
	}

	if date := time.Unix(0, o.Now).UTC(); date.Sub(y.shown()).Abs() > 2*time.Second {
		return fmt.Errorf("Y2: the accepted date is %s, want %s", date, y.shown())
	}
	if len(o.Rollouts) > 0 {
		return fmt.Errorf("Y7: deployments are in progress: %v", o.Rollouts)
	}
	return err
}

// explains reports whether a problem is the expected consequence of a fault.
func (y *simulatedYear) explains(p state.Problem) bool {
	switch {
	case p.Kind == state.ProblemCertificate && y.now().Before(y.caExcuses):
		return true
	case p.Kind == state.ProblemCertificate, p.Condition == state.ConditionCertificatesFailing:
		return !y.clocksAreRight()
	case p.Subject.Type == "volume":
		return !y.c.Nodes[0].Running()
	}
	return false
}

func (y *simulatedYear) checkTasks(context.Context, *Node) error {
	var got []string
	for _, n := range y.c.Nodes {
		for _, id := range n.Machine.Running() {
			if n == y.drained {
				return fmt.Errorf("Y3: %s is drained, but runs a task", n.Name)
			}
			spec, _ := n.Machine.Spec(id)
			if job := spec.Env["NOMAD_JOB_ID"]; job != "shop" { // see checkDeployedOnce
				got = append(got, job+"@"+spec.Env["VERSION"])
			}
		}
	}

	if want := slices.Repeat([]string{fmt.Sprint("web@", y.version)}, 2); !slices.Equal(got, want) {
		return fmt.Errorf("Y7: the machines run %v, want %v", got, want)
	}
	return nil
}

func (y *simulatedYear) checkNodes(ctx context.Context, via *Node) error {
	nodes, _, err := via.API.Nodes(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}

	for _, n := range y.c.Nodes {
		i := slices.IndexFunc(nodes, func(listed api.NodeListItem) bool { return listed.Name == n.Name })
		if i < 0 {
			return fmt.Errorf("Y3: node %s has disappeared", n.Name)
		}
		ready := nodes[i].Status == state.NodeStatusReady
		eligible := nodes[i].SchedulingEligibility == state.NodeEligible
		if ready != n.Running() || eligible == (n == y.drained) {
			return fmt.Errorf("Y3: node %s is %s and %s", n.Name, nodes[i].Status, nodes[i].SchedulingEligibility)
		}
	}
	return nil
}

func (y *simulatedYear) checkJobs(ctx context.Context, via *Node) error {
	jobs, _, err := via.API.Jobs(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}

	for _, id := range slices.AppendSeq(append([]string{"migrate"}, yearStoppedJobs...), maps.Keys(y.runs.schedules)) {
		if !slices.ContainsFunc(jobs, func(j api.JobListItem) bool { return j.ID == id }) {
			return fmt.Errorf("Y3: job %s has disappeared", id)
		}
	}
	for _, j := range jobs {
		if j.ParentID != "" && j.Status != state.JobStatusDead {
			return fmt.Errorf("Y2: run %s is %s", j.ID, j.Status)
		}
	}
	return nil
}

// checkValidity demands a margin, because settle would otherwise wait for the renewal of an expired certificate.
func (y *simulatedYear) checkValidity(name string, cert *x509.Certificate) error {
	if cert == nil {
		return fmt.Errorf("Y5: %s has no certificate", name)
	}
	if y.now().Before(cert.NotBefore) || cert.NotAfter.Sub(y.now()) < week {
		return fmt.Errorf("Y5: the certificate of %s is valid from %s to %s", name, cert.NotBefore, cert.NotAfter)
	}
	return nil
}

func (y *simulatedYear) checkCertificates(ctx context.Context, via *Node) error {
	all, _, err := via.API.Certificates(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}

	for _, host := range y.hosts() {
		i := slices.IndexFunc(all, func(c api.Certificate) bool { return c.Host == host })
		if i < 0 {
			return fmt.Errorf("Y5: no certificate is listed for %s", host)
		}
		excused := y.now().Before(y.caExcuses) && all[i].Problem != ""
		if err := y.checkValidity(host, y.ca.certificate(all[i].Serial)); err != nil && !excused {
			return fmt.Errorf("%w: %+v", err, all[i])
		}
	}
	return nil
}

func (y *simulatedYear) checkAPICertificates(context.Context, *Node) error {
	for _, n := range y.c.Nodes {
		if !n.Running() || y.misled.Load() != 0 { // the servers are the CA
			continue
		}
		m, err := trust.Load(n.Dir)
		if err != nil {
			return err
		}
		cert, err := x509.ParseCertificate(m.WebCertificate)
		if err := errors.Join(err, y.checkValidity(n.Name, cert)); err != nil {
			return err
		}
	}
	return nil
}

// checkKept reads what nothing has used since the start of the year, and the logs of each job's newest run.
func (y *simulatedYear) checkKept() error {
	ctx, c, q := y.t.Context(), y.leader().API, api.QueryOptions{}
	_, _, namespaceErr := c.Namespace(ctx, "unused", q)
	_, _, variableErr := c.Variable(ctx, "unused", nil, q)
	_, _, volumeErr := c.Volume(ctx, "unused", q)
	if err := errors.Join(namespaceErr, variableErr, volumeErr, y.useToken(y.leader())); err != nil {
		return fmt.Errorf("Y3: %w", err)
	}

	for job, id := range y.runs.newestAllocs() {
		log, err := c.Logs(ctx, api.LogsRequest{AllocID: id, Type: api.LogStdout, Origin: api.LogFromStart})
		if err != nil {
			return fmt.Errorf("Y3: read the log of %s: %w", job, err)
		}
		text, err := io.ReadAll(log)
		if err := errors.Join(err, log.Close()); err != nil || string(text) != "started\n" {
			return errors.Join(fmt.Errorf("Y3: the log of %s is %q", job, text), err)
		}
	}
	return nil
}

// measure records the bytes in each table of the state, and the number of allocation directories.
func (y *simulatedYear) measure() {
	saved, _, err := y.leader().Root().SaveSnapshot(y.t.Context(), false)
	y.must(nil, err)
	defer saved.Close()
	var file bytes.Buffer
	tables, err := state.CountRecords(io.TeeReader(saved, &file))
	y.must(nil, err)
	y.must(state.ReadSnapshot(&file)) // a wrong date must not make it invalid

	sizes := map[string]int64{}
	for _, table := range tables {
		sizes[table.Kind] += table.Bytes
	}
	for _, n := range y.c.Nodes {
		dirs, err := os.ReadDir(filepath.Join(n.Dir, "client", "allocs"))
		y.must(nil, err)
		sizes["directories"] += int64(len(dirs))
	}
	y.sizes = append(y.sizes, sizes)
}

// checkGrowth compares the last weeks with the middle of the year. Steady growth would have added over two thirds.
func (y *simulatedYear) checkGrowth() {
	// The last 4,096 requests of users and the last 256 changes of the date are kept. A year has under 100 of each.
	unfilled := map[string]int64{"requests": 24 << 10, "meta": 8 << 10}

	for name := range y.sizes[len(y.sizes)-1] {
		var series []int64
		for _, sizes := range y.sizes {
			series = append(series, sizes[name])
		}

		early, late := slices.Max(series[:len(series)/2]), slices.Min(series[len(series)-4:])
		if late > max(early+early/3, unfilled[name]) {
			y.t.Errorf("Y6: %s keeps growing: %v", name, series)
		}
	}
}
