package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/api/internal/sparse"
	"github.com/drover-io/drover/state"
)

// A poll response is newline-delimited JSON: a PollResponse, the allocation rows of its orders, and then the jobs that
// the rows refer to.

// Encode returns the wire form of the response. It sets Lines.
func (resp *PollResponse) Encode() ([]byte, error) { return new(PollEncoder).Encode(resp) }

// maxCachedJobBytes limits the encoded jobs that a PollEncoder retains.
const maxCachedJobBytes = 8 << 20

// PollEncoder encodes poll responses. It caches the encoding of recent jobs, because a job is sent to every node that
// runs it. The jobs must not be modified. The zero value is ready to use, and it is safe for concurrent use.
type PollEncoder struct {
	mu    sync.Mutex
	jobs  map[*state.Job][]byte
	bytes int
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
		line, err := e.jobLine(j)
		if err != nil {
			return nil, err
		}
		out.Write(line)
	}
	return out.Bytes(), nil
}

func (e *PollEncoder) jobLine(j *state.Job) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if line, ok := e.jobs[j]; ok {
		return line, nil
	}
	line, err := sparse.Marshal(j) // decoding jobs is most of a node's work, and most fields are unset
	if err != nil {
		return nil, err
	}
	line = append(line, '\n')
	if e.jobs == nil || e.bytes+len(line) > maxCachedJobBytes {
		e.jobs, e.bytes = map[*state.Job][]byte{}, 0
	}
	e.jobs[j] = line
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
	row.NextAllocation, row.Migrate = "", false
	return &row
}

// decodePoll decodes the response to a node's poll.
func decodePoll(body io.Reader, nodeID string) (*PollResponse, error) {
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
			job := new(state.Job)
			err = readLine(in, job)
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

// readLine decodes the next line. A truncated line is an error.
func readLine(in *bufio.Reader, out any) error {
	line, err := in.ReadBytes('\n')
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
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
	resp, err := decodePoll(res.Body, req.NodeID)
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
