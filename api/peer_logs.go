package api

import (
	"context"
	"reflect"
	"time"
)

// LogCopy is a part of a task's output that a server keeps in case the task's node fails.
type LogCopy struct {
	AllocID string `json:",omitempty"`
	Task    string `json:",omitempty"`
	Time    int64  // the copy has the output up to this time, in nanoseconds on the node's wall clock
	Lines   []byte // in an internal encoding
	// PreviousStart and PreviousEnd delimit the run before the last restart, as offsets in stdout and stderr.
	PreviousStart, PreviousEnd [2]int64 `json:",omitzero"`
	Replace                    bool     `json:",omitempty"` // Lines has all the output that the server needs to keep
}

// StoreLogsRequest adds to a server's copies of a node's logs. Without Copies, it only checks the server.
type StoreLogsRequest struct {
	NodeID    string
	ClusterID string
	StoreID   string    // from the last response; a server with another ID stores nothing
	HasLeader bool      `json:",omitempty"` // the node knows a leader, so an outdated server refuses the request
	Time      int64     `json:",omitempty"` // if set, the node has now sent every task's output up to this time
	Copies    []LogCopy `json:",omitempty"`
	After     *LogEnd   `json:",omitempty"` // store nothing, and return the lines that the copy has beyond this end
}

// LogEnd is where a task's stdout and stderr ended when their node had rebooted.
type LogEnd struct {
	AllocID, Task string
	Offsets       [2]int64
}

// StoreLogsResponse is the response to a StoreLogsRequest.
type StoreLogsResponse struct {
	StoreID  string // changes whenever the server may have lost copies, so that the node sends them again
	Rejected []int  `json:",omitempty"` // indexes of the copies whose tasks the server does not know on that node
	Busy     bool   `json:",omitempty"` // the node must send less
	Lines    []byte `json:",omitempty"` // see StoreLogsRequest.After
}

// LogCopiesRequest reads a server's copies of the logs of allocations.
type LogCopiesRequest struct {
	Allocs []string
	Task   string `json:",omitempty"` // only this task
	Limit  int64  // bytes of output for each allocation
}

// LogCopiesResponse is the response to a LogCopiesRequest.
type LogCopiesResponse struct {
	Copies []LogCopy `json:",omitempty"`
}

// DeletedLogs lists allocations. A node responds with those of the request whose logs it does not have.
type DeletedLogs struct {
	Allocs []string `json:",omitempty"`
}

// PurgedRequest asks whether an allocation that is still on a node was purged.
type PurgedRequest struct {
	NodeID  string
	AllocID string
}

// PurgedResponse is the response to a PurgedRequest.
type PurgedResponse struct {
	Purged bool `json:",omitempty"` // also set if the allocation was garbage collected
}

func peerLogRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.logs.store", Method: put, Path: "/v1/node-protocol/logs/store", Peer: PeerSelf,
			Capability: CapNode, Where: Here, MaxBody: 8 << 20, Concurrency: 64, Timeout: 5 * time.Second,
			Request: reflect.TypeFor[StoreLogsRequest](), Response: reflect.TypeFor[StoreLogsResponse](),
			Doc: "add the recent output of a node's tasks to this server's copies",
		},
		{
			Name: "node-protocol.logs.copies", Method: put, Path: "/v1/node-protocol/logs/copies", Peer: PeerServer,
			Capability: CapServer, Where: Here,
			Request: reflect.TypeFor[LogCopiesRequest](), Response: reflect.TypeFor[LogCopiesResponse](),
			Doc: "read this server's copies of the logs of allocations",
		},
		{
			Name: "node-protocol.logs.deleted", Method: put, Path: "/v1/node-protocol/logs/deleted", Peer: PeerServer,
			Capability: CapServer, Where: Here,
			Request: reflect.TypeFor[DeletedLogs](), Response: reflect.TypeFor[DeletedLogs](),
			Doc: "select the allocations whose logs are no longer on this node",
		},
		{
			Name: "node-protocol.purged", Method: put, Path: "/v1/node-protocol/purged", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true,
			Request: reflect.TypeFor[PurgedRequest](), Response: reflect.TypeFor[PurgedResponse](),
			Doc: "check whether an allocation on a node was purged",
		},
	}
}

// StoreLogs sends the output of a node's tasks to the connected server.
func (c *Client) StoreLogs(ctx context.Context, req *StoreLogsRequest) (*StoreLogsResponse, error) {
	return callInto[StoreLogsResponse](ctx, c, apiCall{route: "node-protocol.logs.store", body: req})
}

// LogCopies reads the connected server's copies of logs.
func (c *Client) LogCopies(ctx context.Context, req *LogCopiesRequest) (*LogCopiesResponse, error) {
	return callInto[LogCopiesResponse](ctx, c, apiCall{route: "node-protocol.logs.copies", body: req})
}

// DeletedLogs selects the allocations whose logs the connected agent does not have.
func (c *Client) DeletedLogs(ctx context.Context, req *DeletedLogs) (*DeletedLogs, error) {
	return callInto[DeletedLogs](ctx, c, apiCall{route: "node-protocol.logs.deleted", body: req})
}

// CheckPurged asks the leader whether an allocation was purged.
func (c *Client) CheckPurged(ctx context.Context, req *PurgedRequest) (*PurgedResponse, error) {
	return callInto[PurgedResponse](ctx, c, apiCall{route: "node-protocol.purged", body: req})
}
