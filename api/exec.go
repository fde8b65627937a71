package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"github.com/coder/websocket"
)

// ExecRequest runs a command in a running task.
type ExecRequest struct {
	AllocID string
	Task    string // may be empty if the allocation has one task
	Command []string
	TTY     bool // allocate a terminal; stderr is then merged into stdout
	// User replaces the user of a container, as NAME or UID with an optional :GROUP.
	User string
}

// ExecIO holds the standard streams of a command.
type ExecIO struct {
	Stdin  io.Reader // nil for no input; closed on return if it is an io.Closer
	Stdout io.Writer
	Stderr io.Writer
	Resize <-chan TTYSize // terminal sizes, or nil; a size that is already queued is the initial one
}

// TTYSize is the size of a terminal in characters.
type TTYSize struct {
	Height int `json:"height"`
	Width  int `json:"width"`
}

// Messages on an exec websocket, each a JSON text as in Nomad. An empty message ({}) is a heartbeat.
type (
	// ExecInput is a message from the client.
	ExecInput struct {
		Stdin   *ExecData `json:"stdin,omitempty"`
		TTYSize *TTYSize  `json:"tty_size,omitempty"`
	}
	// ExecOutput is a message from the agent. The last message has either Exited and a Result, or an Error.
	ExecOutput struct {
		Stdout *ExecData   `json:"stdout,omitempty"`
		Stderr *ExecData   `json:"stderr,omitempty"`
		Exited bool        `json:"exited,omitempty"`
		Result *ExecResult `json:"result,omitempty"`
		Error  *Error      `json:"error,omitempty"`
	}
	// ExecData is a chunk of a stream, or marks its end.
	ExecData struct {
		Data  []byte `json:"data,omitempty"` // base64
		Close bool   `json:"close,omitempty"`
	}
	// ExecResult is the exit status of the command.
	ExecResult struct {
		ExitCode int `json:"exit_code"`
	}
)

// MaxExecFrame is the maximum size of a message in bytes.
const MaxExecFrame = 256 << 10

func execRoutes() []Route {
	return append([]Route{
		{
			Name: "alloc.exec", Method: get, Path: "/v1/client/allocation/{id}/exec",
			Capability: CapAllocExec, Scope: ScopeObject, Where: AtOwner, Stream: true, Upgrade: true,
			Query: []string{"task", "command", "tty", "user", "ws_handshake"},
			Doc:   "run a command in a task, over a websocket",
		},
	}, execJobRoutes()...)
}

// websocket opens a websocket at an agent.
func (c *Client) websocket(ctx context.Context, x apiCall) (*websocket.Conn, error) {
	rt := c.routes[x.route]
	req, err := c.request(rt, x)
	if err != nil {
		return nil, err
	}
	conn, res, err := websocket.Dial(ctx, req.URL.String(),
		&websocket.DialOptions{HTTPClient: c.http, HTTPHeader: req.Header})
	if err == nil {
		return conn, nil
	}
	if res == nil {
		return nil, newConnError(c.cfg.Addr, rt, false, err)
	}
	return nil, errorOf(c.cfg.Addr, res)
}

// Exec runs a command in a task and returns its exit code. Canceling ctx kills the command. An error means that the
// command did not start or that its exit status is unknown.
func (c *Client) Exec(ctx context.Context, req ExecRequest, streams ExecIO) (exitCode int, err error) {
	command, err := json.Marshal(req.Command)
	if err != nil {
		return -1, fmt.Errorf("encode the command: %w", err)
	}
	q := url.Values{"command": {string(command)}, "tty": {strconv.FormatBool(req.TTY)}}
	if req.Task != "" {
		q.Set("task", req.Task)
	}
	if req.User != "" {
		q.Set("user", req.User)
	}
	conn, err := c.websocket(ctx, apiCall{route: "alloc.exec", id: req.AllocID, query: q})
	if err != nil {
		return -1, err
	}
	conn.SetReadLimit(MaxExecFrame)
	e := execClient{conn: conn, streams: streams}
	return e.run(ctx)
}
