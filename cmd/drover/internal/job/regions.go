package job

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

const (
	// anyRegion is the region of a job that runs in whichever cluster is selected.
	anyRegion = "global"
	// copyTimeout is how long a status report waits for another region.
	copyTimeout = 3 * time.Second
	// maxCopies limits the regions that a server's response can make the CLI query.
	maxCopies = 100
)

// expand returns the valid job of each region of a multiregion job, or nil for another job.
func expand(job *state.Job) ([]*state.Job, error) {
	copies, err := job.ExpandRegions()
	for _, c := range copies {
		if problem := c.Validate(); problem != nil {
			err = errors.Join(err, fmt.Errorf("job %q is invalid in region %q: %w", job.ID, c.Region, problem))
		}
	}
	return copies, err
}

// RequestedCopy returns a multiregion job's copy for the region that the user selected, and any other job unchanged.
func RequestedCopy(a *cli.App, job *state.Job) (*state.Job, error) {
	copies, err := expand(job)
	if copies == nil && err == nil && a.AllRegions() {
		err = fmt.Errorf("job %q has no multiregion block, so it runs in one region\n  Add the block, or select a "+
			"region with --region", job.ID)
	}
	if err != nil || copies == nil {
		return job, err
	}

	name, all := a.ExplicitRegion(), copies[0].RegionalCopy.Regions
	i := slices.Index(all, name)
	switch {
	case name == "":
		return nil, fmt.Errorf("job %q has a multiregion block: deploy it with `drover job run`, or select one of its "+
			"regions with --region", job.ID)
	case i < 0:
		return nil, fmt.Errorf("region %q is selected, but job %q lists only %s", name, job.ID, cli.Join(all))
	}

	fmt.Fprintf(a.Err, "Using only region %s of job %q, because --region or DROVER_REGION selects it.\n", name, job.ID)
	return copies[i], nil
}

// spansRegions reports whether a command applies to all regions of a job.
func spansRegions(a *cli.App, job *state.Job) bool {
	return job.Multiregion != nil && (a.ExplicitRegion() == "" || a.AllRegions())
}

// connectForJob returns a client for the region that a job names, if that is in the current group and the user has
// selected none. It then binds a to that region.
func connectForJob(ctx context.Context, a *cli.App, job *state.Job) (*api.Client, error) {
	if job.Region != anyRegion && a.ExplicitRegion() == "" {
		names, err := a.RegionNames()
		if err != nil {
			return nil, err
		}
		if slices.Contains(names, job.Region) {
			there, err := a.InRegion(job.Region)
			if err != nil {
				return nil, err
			}
			*a = *there
		}
	}

	c, err := a.Client()
	if err == nil && job.RegionalCopy != nil {
		_, err = readStoredCopy(ctx, c, job)
	}
	return c, err
}

// readStoredCopy returns the job that a regional copy replaces, or nil. If that job names no region, neither does the
// copy, because the change would replace all allocations.
func readStoredCopy(ctx context.Context, c *api.Client, job *state.Job) (*state.Job, error) {
	const timeout = 15 * time.Second // outlasts an election
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	view, _, err := c.Job(limited, job.ID, api.QueryOptions{Namespace: job.Namespace})
	switch {
	case cli.IsNotFound(err):
		return nil, nil
	case err != nil && limited.Err() != nil && ctx.Err() == nil:
		return nil, fmt.Errorf("no response within %s", timeout)
	case err != nil:
		return nil, err
	case view.Job == nil:
		return nil, errors.New("the response contains no job")
	}

	if view.Region == anyRegion {
		job.Region = anyRegion
	}
	return view.Job, nil
}

// Values of copyStatus.Status.
const (
	copySame    = "same"
	copyDiffers = "differs"
	copyStopped = "stopped"
	copyMissing = "missing"
	copyUnknown = "unknown" // the region is unreachable, or the user cannot read the job there
)

// copyStatus compares the copy of a multiregion job in one region with another copy.
type copyStatus struct {
	Region  string
	Status  string
	Version *uint64 `json:",omitempty"`
	Message string  // the job's condition, or why it is unknown
}

// readCopies returns the status of a job in each of its regions, or nil if it has no other copies.
func readCopies(ctx context.Context, a *cli.App, job *state.Job) []copyStatus {
	if job == nil || job.RegionalCopy == nil || job.ParentID != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()

	out := make([]copyStatus, min(len(job.RegionalCopy.Regions), maxCopies))
	var wg sync.WaitGroup
	for i := range out {
		wg.Go(func() { out[i] = readCopy(ctx, a, job.RegionalCopy.Regions[i], job) })
	}
	wg.Wait()
	return out
}

func readCopy(ctx context.Context, a *cli.App, region string, job *state.Job) copyStatus {
	var c *api.Client
	var view *api.JobView
	there, err := a.InRegion(region)
	if err == nil {
		c, err = there.Client()
	}
	if err == nil {
		defer func() { go c.Close() }() // ends when the probes of silent servers have timed out
		view, _, err = c.Job(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	}

	s := copyStatus{Region: region, Status: copyUnknown}
	switch {
	case cli.IsNotFound(err), err == nil && view.Job == nil:
		s.Status = copyMissing
		return s
	case err != nil && ctx.Err() != nil:
		s.Message = fmt.Sprintf("no response within %s", copyTimeout)
		return s
	case err != nil:
		s.Message, _, _ = strings.Cut(cli.BriefError(err), "\n")
		return s
	case view.Stop:
		s.Status = copyStopped
	case view.RegionalCopy != nil && view.RegionalCopy.Digest == job.RegionalCopy.Digest:
		s.Status = copySame
	default:
		s.Status = copyDiffers
	}
	s.Version, s.Message = &view.Version, view.JobSummary.Condition.Summary
	return s
}

func writeCopies(w io.Writer, copies []copyStatus) error {
	if len(copies) == 0 {
		return nil
	}

	var rows [][]string
	for _, c := range copies {
		version := "-"
		if c.Version != nil {
			version = strconv.FormatUint(*c.Version, 10)
		}
		rows = append(rows, []string{c.Region, c.Status, version, c.Message})
	}
	fmt.Fprintln(w, "\nRegions")
	return cli.WriteTable(w, "Region|Copy|Version|Condition", rows)
}

// remainingCopies returns a sentence for each region in which a job may still run.
func remainingCopies(ctx context.Context, a *cli.App, job *state.Job) (lines []string) {
	for _, c := range readCopies(ctx, a, job) {
		region := cli.OneLine(c.Region)
		switch c.Status {
		case copySame, copyDiffers:
			there, _ := a.InRegion(c.Region) // it has just succeeded
			lines = append(lines, fmt.Sprintf("The job still runs in region %s. Stop it with: %s", region,
				CommandLine(there, "stop", job.Namespace, job.ID)))
		case copyUnknown:
			lines = append(lines, fmt.Sprintf("The job may still run in region %s: %s", region, cli.OneLine(c.Message)))
		}
	}
	return lines
}

// regionWriter starts each line with the name of a region. Writers that share a mutex never mix their lines.
type regionWriter struct {
	mu      *sync.Mutex
	w       io.Writer
	region  string
	pending []byte
}

// Write implements io.Writer.
func (r *regionWriter) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.pending = append(r.pending, p...)
	for {
		line, rest, complete := bytes.Cut(r.pending, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		r.pending = rest
		if _, err := fmt.Fprintln(r.w, strings.TrimRight(r.region+": "+string(line), " ")); err != nil {
			return 0, err
		}
	}
}
