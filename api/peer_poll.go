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
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// The answer to a poll is lines of JSON: a PollResponse, the rows of its orders, then the jobs that the rows refer to.

// Encode is the answer as a node reads it. It sets Lines.
func (resp *PollResponse) Encode() ([]byte, error) {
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
		if err := enc.Encode(j); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), nil
}

// sentRow is a row without what its RunOrder says, and without what the node itself reports.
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

// decodePoll reads the answer to a poll of a node.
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
		return nil, fmt.Errorf("more follows its %d lines", resp.Lines+1)
	} else if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return resp, nil
}

// readLine decodes the next line. One that is cut off is an error.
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

// NodePoll asks for this node's orders and waits for news. With stale any server may answer from its own state;
// otherwise the leader does.
func (c *Client) NodePoll(ctx context.Context, req *PollRequest, stale bool) (*PollResponse, error) {
	x := exchange{route: "node-protocol.poll", body: req, wait: req.Wait, query: url.Values{}}
	if stale {
		x.query.Set("stale", "true")
	}
	res, err := c.do(ctx, x)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // what it says was read already
	resp, err := decodePoll(res.Body, req.NodeID)
	if err != nil {
		return nil, fmt.Errorf("read the answer of %s: %w", c.cfg.Addr, err)
	}
	return resp, nil
}

// RenewIn is how long a node's next poll waits for news: at least half a lease period, until the node's own moment of
// the period. That spreads the polls of agents that once polled together, after a server died or many were told to
// start allocations.
func RenewIn(nodeID string, period time.Duration, now time.Time) time.Duration {
	if period <= 0 {
		return 0
	}
	length := uint64(period)
	own := xxhash.Sum64String(nodeID) % length
	earliest := uint64(now.Add(period/2).UnixNano()) % length
	return period/2 + time.Duration((own+length-earliest)%length)
}

// PollLimit is how long a node waits for an answer before it asks another server: long enough for a busy one, short
// enough to renew the lease, which expires after three periods.
func PollLimit(wait, period time.Duration) time.Duration { return wait + max(period/2, time.Second) }
