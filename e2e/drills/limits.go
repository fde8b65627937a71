package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/speed"
)

const (
	// maxRequestCost is the CPU time that the server may spend on one request, in runs of the reference workload. The
	// slowest input takes about half of it. The inputs are so large that a quadratic cost exceeds it many times.
	maxRequestCost = 200
	// minRequestLimit applies to fast hosts, because the job parser gets 1.2 s of CPU time on any host.
	minRequestLimit = 2 * time.Second
)

// The additional CPU time for what an image import stores. containerd hashes, writes and commits each file.
const cpuPerMegabyte, cpuPerFile = 15 * time.Millisecond, 20 * time.Millisecond

// cpuPerVolumeFile is the additional CPU time for each file of a volume import, whose number only the volume's size
// limits. A loop of open, write and close takes as long on ext4.
const cpuPerVolumeFile = 60 * time.Microsecond

// teamNamespace holds the stacks, so that they pass through the checks of a restricted namespace.
const teamNamespace = "team"

func limitDrills() []drill {
	return []drill{{
		name: "limits", driver: testbed.DriverContainerd, servers: 1, lane: exclusiveLane, runTime: 6 * time.Minute,
		once: true, memoryMB: 512, minAcked: 1, run: sendInputs,
		prepare: func(ctx context.Context, r *rig) error {
			n := r.bed.Nodes[0]
			if _, err := n.Drover(ctx, "namespace", "apply", "--restricted", teamNamespace); err != nil {
				return err
			}
			if _, err := n.Drover(ctx, "volume", "create", objectID, "--node", n.Name); err != nil {
				return err
			}
			return r.start(ctx, testbed.Job{Count: 1})
		},
	}}
}

// input is a request at or above a limit.
type input struct {
	name   string
	body   func() []byte
	status int  // of the response; 0 allows success and every refusal
	copies int  // sent at the same time; 0 means 1
	nomad  bool // sent as Nomad's client does

	files, megabytes int // that an import stores
}

// calibrate derives the limit of a request from the reference workload. It never lowers the limit.
func (r *rig) calibrate() {
	reference := speed.ReferenceCPU().Round(10 * time.Microsecond)
	r.tally.limit = max(r.tally.limit, maxRequestCost*reference, minRequestLimit)
	r.progress("the reference workload takes %s of CPU time; a request may take %s", reference, r.tally.limit)
}

// checkStoring prints the bound of an input that stores files, and returns an error if cpu exceeds it.
func (r *rig) checkStoring(route string, in input, cpu time.Duration) error {
	perFile := cpuPerFile
	if route == "volume.import" {
		perFile = cpuPerVolumeFile
	}

	storing := time.Duration(in.megabytes)*cpuPerMegabyte + time.Duration(in.files)*perFile
	bound := r.tally.limit + speed.ScaleCPU(storing)
	r.progress("         its bound is %s: %s + (%d MB × %s + %d files × %s, scaled to this host)", bound, r.tally.limit,
		in.megabytes, cpuPerMegabyte, in.files, perFile)
	if cpu > bound {
		return fmt.Errorf("took %s of CPU time, want ≤ %s", cpu, bound)
	}
	return nil
}

// sendInputs sends the inputs of every write route while another client writes. It returns the highest CPU time of
// those that have no bound of their own.
func sendInputs(ctx context.Context, r *rig, _ int) (slowest time.Duration, err error) {
	only, err := regexp.Compile(os.Getenv("INPUTS"))
	if err != nil {
		return 0, err
	}
	c, err := newRawClient(r.bed.Nodes[0])
	if err != nil {
		return 0, err
	}
	stop, err := r.keepWriting(ctx, *c)
	if err != nil {
		return 0, err
	}
	defer stop()
	r.calibrate()

	var failures []error
	routes := api.Routes()
	slices.SortStableFunc(routes, func(a, b api.Route) int { return cmp.Compare(b.Method, a.Method) }) // DELETE last
	for _, rt := range routes {
		if rt.Method == http.MethodGet || rt.Capability.OfAgents() {
			continue
		}
		id, err := c.objectOf(ctx, &rt)
		if err != nil {
			return slowest, err
		}
		rt.Path = strings.Replace(rt.Path, "{id}", id, 1)

		for _, in := range slices.Concat(derivedInputs(&rt), craftedInputs(rt.Name)) {
			name := rt.Name + ": " + in.name
			if !only.MatchString(name) {
				continue
			}

			status, cpu, err := c.measure(ctx, &rt, in)
			r.progress("%5.2f s  %d  %s", cpu.Seconds(), status, name)
			if cpu > minRequestLimit/4 {
				err = errors.Join(err, c.awaitIdle(ctx))
			}
			if in.files > 0 {
				err = errors.Join(err, r.checkStoring(rt.Name, in, cpu))
			} else {
				slowest = max(slowest, cpu)
				if cpu > r.tally.limit {
					r.calibrate() // the host may have become slower
				}
			}
			if rt.Name == "volume.import" && status == http.StatusOK {
				err = errors.Join(err, c.replaceVolume(ctx))
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", name, err))
			}
			if err := errs.First(ctx.Err(), r.memory.Check()); err != nil {
				return slowest, errors.Join(append(failures, fmt.Errorf("%s: %w", name, err))...)
			}
		}
	}
	return slowest, errors.Join(failures...)
}

// keepWriting writes a variable with another token until stop is called. A failed write counts as lost.
func (r *rig) keepWriting(ctx context.Context, c rawClient) (stop func(), err error) {
	token, err := c.node.API.CreateACLToken(ctx, &api.ACLTokenRequest{Policies: []string{"developer"}})
	if err != nil {
		return nil, err
	}
	c.token = token.SecretID

	rt := &api.Route{Method: http.MethodPut, Path: "/v1/var/other-client"}
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for running.Err() == nil {
			body := fmt.Appendf(nil, `{"Items": {"n": "%d"}}`, r.tally.acked)
			if _, err := c.send(ctx, rt, input{status: http.StatusOK}, body); err != nil {
				r.progress("another client's write failed: %s", err)
				r.tally.lost++
			} else {
				r.tally.acked++
			}
			_ = pause.For(running, 200*time.Millisecond)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}, nil
}

// rawClient sends bodies that api.Client cannot produce, and never retries.
type rawClient struct {
	node  *testbed.Node
	tls   *tls.Config
	token string
}

func newRawClient(n *testbed.Node) (*rawClient, error) {
	env := map[string]string{}
	for _, pair := range n.Env() {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}

	ca, err := os.ReadFile(env["SSL_CERT_FILE"])
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &rawClient{node: n, tls: &tls.Config{RootCAs: roots}, token: env["DROVER_TOKEN"]}, err
}

// objectOf returns the ID in the path of a route.
func (c *rawClient) objectOf(ctx context.Context, rt *api.Route) (string, error) {
	switch kind, _, _ := strings.Cut(rt.Name, "."); kind {
	case "alloc":
		all, err := allocations(ctx, c.node, jobID)
		if len(all) == 0 {
			return "", cmp.Or(err, errors.New("the job has no allocation"))
		}
		return append(testbed.Live(all), all...)[0].ID, nil
	case "deployment":
		d, _, err := c.node.API.JobDeployment(ctx, jobID, api.QueryOptions{})
		if d == nil {
			return "", cmp.Or(err, errors.New("the job has no deployment"))
		}
		return d.ID, nil
	}
	return objectID, nil
}

// replaceVolume provides an empty volume for the next import.
func (c *rawClient) replaceVolume(ctx context.Context) error {
	if _, err := c.node.Drover(ctx, "volume", "delete", "--yes", objectID); err != nil {
		return err
	}
	_, err := c.node.Drover(ctx, "volume", "create", objectID, "--node", c.node.Name)
	return err
}

// measure sends an input, and returns the CPU time of the machine for each copy.
func (c *rawClient) measure(ctx context.Context, rt *api.Route, in input) (status int, cpu time.Duration, err error) {
	body, copies := in.body(), max(1, in.copies)
	statuses, failures := make([]int, copies), make([]error, copies)

	before := c.cpuTime()
	var wg sync.WaitGroup
	for i := range copies {
		wg.Go(func() { statuses[i], failures[i] = c.send(ctx, rt, in, body) })
	}
	wg.Wait()
	return slices.Min(statuses), (c.cpuTime() - before) / time.Duration(copies), cmp.Or(failures...)
}

// awaitIdle waits for the work that follows a response, such as scheduling, which would count for the next input.
func (c *rawClient) awaitIdle(ctx context.Context) error {
	const interval, timeout = 200 * time.Millisecond, 30 * time.Second

	for range timeout / interval {
		before := c.cpuTime()
		if err := pause.For(ctx, interval); err != nil || c.cpuTime()-before < interval/2 {
			return err
		}
	}
	return fmt.Errorf("the server is still busy %s after its response", timeout)
}

func (c *rawClient) cpuTime() (sum time.Duration) {
	for _, p := range c.node.Processes() {
		sum += p.CPUTime
	}
	return sum
}

// send returns the status of the response, and an error if the input does not allow it.
func (c *rawClient) send(ctx context.Context, rt *api.Route, in input, body []byte) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, rt.Method, c.node.Addr()+rt.Path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Expect", "100-continue") // an early refusal would otherwise reset the connection
	if in.nomad {
		req.Header.Set("Accept-Encoding", "gzip")
		req.Header.Set("X-Nomad-Token", c.token)
	} else {
		req.Header.Set(api.TokenHeader, c.token)
	}

	transport := &http.Transport{TLSClientConfig: c.tls, ExpectContinueTimeout: time.Minute}
	defer transport.CloseIdleConnections()
	res, err := (&http.Client{Transport: transport, Timeout: 15 * time.Minute}).Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()

	text, err := io.ReadAll(res.Body)
	unexpected := in.status != 0 && res.StatusCode != in.status
	failed := res.StatusCode >= http.StatusInternalServerError && res.StatusCode != http.StatusNotImplemented
	if unexpected || failed {
		err = fmt.Errorf("status %d: %.300s", res.StatusCode, text)
	}
	return res.StatusCode, err
}
