package api

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// A poll response is newline-delimited JSON: a PollResponse, the allocation rows of its orders, and then the jobs that
// the rows refer to, with only the groups of those rows.

// Encode returns the wire form of the response. It sets Lines.
func (resp *PollResponse) Encode() ([]byte, error) { return new(PollEncoder).Encode(resp) }

// maxCachedJobBytes limits the encoded jobs that a PollEncoder retains.
const maxCachedJobBytes = 8 << 20

// PollEncoder encodes poll responses. It caches the encoding of recent jobs, because a job is sent to every node that
// runs it. The jobs must not be modified. The zero value is ready to use, and it is safe for concurrent use.
type PollEncoder struct {
	mu    sync.Mutex
	jobs  map[jobPart][]byte
	bytes int
}

// jobPart is a job with only some of its groups.
type jobPart struct {
	job    *state.Job
	groups string // their names, separated by NUL bytes; "" for all
}

// groupsOf returns the sorted names of the groups that the orders refer to, or nil if a job is needed in full.
func (resp *PollResponse) groupsOf(j *state.Job) (names []string) {
	if len(j.TaskGroups) < 2 {
		return nil
	}

	for _, o := range resp.Run {
		if a := o.Alloc; a.JobID == j.ID && a.JobVersion == j.Version && a.Namespace == j.Namespace {
			names = append(names, a.TaskGroup)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Encode returns the wire form of a response. It sets resp.Lines.
func (e *PollEncoder) Encode(resp *PollResponse) ([]byte, error) {
	resp.Lines = len(resp.Run) + len(resp.Jobs)
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	if err := enc.Encode(resp); err != nil {
		return nil, err
	}
	for _, o := range resp.Run {
		if err := enc.Encode(sentRow(o.Alloc)); err != nil {
			return nil, err
		}
	}
	for _, j := range resp.Jobs {
		line, err := e.jobLine(j, resp.groupsOf(j))
		if err != nil {
			return nil, err
		}
		out.Write(line)
	}
	return out.Bytes(), nil
}

func (e *PollEncoder) jobLine(j *state.Job, groups []string) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	key := jobPart{j, strings.Join(groups, "\x00")}
	if line, ok := e.jobs[key]; ok {
		return line, nil
	}

	part := *j
	if groups != nil {
		unused := func(g state.TaskGroup) bool { return !slices.Contains(groups, g.Name) }
		part.TaskGroups = slices.DeleteFunc(slices.Clone(j.TaskGroups), unused)
	}
	// Decoding jobs is most of a node's work, and most fields are unset.
	line, err := jsonv2.Marshal(&part, json.DefaultOptionsV1(), jsonv2.OmitZeroStructFields(true))
	if err != nil {
		return nil, err
	}
	line = append(line, '\n')
	if e.jobs == nil || e.bytes+len(line) > maxCachedJobBytes {
		e.jobs, e.bytes = map[jobPart][]byte{}, 0
	}
	e.jobs[key] = line
	e.bytes += len(line)
	return line, nil
}

// sentRow returns a copy of a without the fields that its RunOrder carries and those that the node owns.
func sentRow(a *state.Alloc) *state.Alloc {
	row := *a
	row.AllocNode = nil
	row.ID = ""
	row.Name = ""
	row.Index = 0
	row.ClientStatus = ""
	row.ClientDescription = ""
	row.TaskStates = state.TaskStates{}
	row.ReportBoot = 0
	row.ReportSeq = 0
	row.ClientModifyTime = 0
	row.ModifyIndex = 0
	row.NextAllocation, row.Migrate, row.PrepareFirst = "", false, false
	return &row
}

// maxDecodedJobBytes limits the encoded size of the jobs that a PollDecoder retains.
const maxDecodedJobBytes = 1 << 20

// PollDecoder retains the jobs of a node's recent poll responses, because a job is sent again with each of its new
// allocations. The jobs must not be modified. The zero value is ready to use. It is not safe for concurrent use.
type PollDecoder struct {
	jobs  map[[sha256.Size]byte]*state.Job
	bytes int
}

func (d *PollDecoder) readJob(in *bufio.Reader) (*state.Job, error) {
	line, err := nextLine(in)
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(line)
	if job := d.jobs[key]; job != nil {
		return job, nil
	}

	job := new(state.Job)
	if err := json.Unmarshal(line, job); err != nil {
		return nil, err
	}

	if d.jobs == nil || d.bytes+len(line) > maxDecodedJobBytes {
		d.jobs, d.bytes = map[[sha256.Size]byte]*state.Job{}, 0
	}
	d.jobs[key] = job
	d.bytes += len(line)
	return job, nil
}

// decode decodes the response to a node's poll.
func (d *PollDecoder) decode(body io.Reader, nodeID string) (*PollResponse, error) {
	in, resp := bufio.NewReader(body), new(PollResponse)
	if err := readLine(in, resp); err != nil {
		return nil, err
	}
	if resp.Lines < len(resp.Run) {
		return nil, fmt.Errorf("%d orders and %d lines: %w", len(resp.Run), resp.Lines, io.ErrUnexpectedEOF)
	}
	node := &state.AllocNode{NodeID: nodeID, NodeName: resp.NodeName}
	for i := range resp.Lines {
		var err error
		if i < len(resp.Run) {
			row := new(state.Alloc)
			err = readLine(in, row)
			row.AllocNode, resp.Run[i].Alloc = node, row
		} else {
			var job *state.Job
			job, err = d.readJob(in)
			resp.Jobs = append(resp.Jobs, job)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d of %d: %w", i+2, resp.Lines+1, err)
		}
	}
	if _, err := in.ReadByte(); err == nil {
		return nil, fmt.Errorf("unexpected data after %d lines", resp.Lines+1)
	} else if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return resp, nil
}

// nextLine returns the next line. A truncated line is an error.
func nextLine(in *bufio.Reader) ([]byte, error) {
	line, err := in.ReadBytes('\n')
	if errors.Is(err, io.EOF) {
		return nil, io.ErrUnexpectedEOF
	}
	return line, err
}

// readLine decodes the next line.
func readLine(in *bufio.Reader, out any) error {
	line, err := nextLine(in)
	if err != nil {
		return err
	}
	return json.Unmarshal(line, out)
}

// NodePoll waits for this node's instructions. If stale is set, any server may respond from its own state; otherwise
// the leader responds.
func (c *Client) NodePoll(ctx context.Context, req *PollRequest, stale bool) (*PollResponse, error) {
	x := apiCall{route: "node-protocol.poll", body: req, wait: req.Wait, query: url.Values{}}
	if stale {
		x.query.Set("stale", "true")
	}
	res, err := c.do(ctx, x)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // the body has been read

	// Over HTTP/2, each read of 4 KB or more sends a window update, so read in as few calls as possible.
	const maxRead = 256 << 10
	body := bufio.NewReaderSize(res.Body, int(min(res.ContentLength, maxRead)))
	resp, err := cmp.Or(req.Decoder, new(PollDecoder)).decode(body, req.NodeID)
	if err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", c.cfg.Addr, err)
	}
	return resp, nil
}

// RenewIn returns how long a node's next poll should wait for changes: at least half a lease period, and then until a
// phase of the period that is derived from the node ID. This spreads out polls that became synchronized because a
// server failed or many nodes received allocations at the same time.
func RenewIn(nodeID string, period time.Duration, now time.Time) time.Duration {
	if period <= 0 {
		return 0
	}
	length := uint64(period)
	phase := xxhash.Sum64String(nodeID) % length
	earliest := uint64(now.Add(period/2).UnixNano()) % length
	return period/2 + time.Duration((phase+length-earliest)%length)
}

// PollLimit returns how long a node waits for a response before it tries another server. That is long enough for a busy
// server, and short enough to renew the lease, which expires after three periods.
func PollLimit(wait, period time.Duration) time.Duration { return wait + max(period/2, time.Second) }
