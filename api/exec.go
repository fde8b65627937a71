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

// ExecRequest asks to run a command in a running task.
type ExecRequest struct {
	AllocID string
	Task    string // "" means the only one
	Command []string
	TTY     bool // with a terminal of its own; stderr then goes to stdout
}

// ExecIO is what a command is connected to.
type ExecIO struct {
	Stdin  io.Reader // nil means empty. The client closes it at the end if it is an io.Closer
	Stdout io.Writer
	Stderr io.Writer
	Resize <-chan TTYSize // sizes of the terminal, nil without one; the command starts with one that waits here
}

// TTYSize is the size of a terminal in characters.
type TTYSize struct {
	Height int `json:"height"`
	Width  int `json:"width"`
}

// The messages on an exec's websocket, one JSON text each, as in Nomad. An empty one ({}) is a heartbeat.
type (
	// ExecInput is what the client sends.
	ExecInput struct {
		Stdin   *ExecData `json:"stdin,omitempty"`
		TTYSize *TTYSize  `json:"tty_size,omitempty"`
	}
	// ExecOutput is what the agent sends. The last one has Exited with a Result, or an Error.
	ExecOutput struct {
		Stdout *ExecData   `json:"stdout,omitempty"`
		Stderr *ExecData   `json:"stderr,omitempty"`
		Exited bool        `json:"exited,omitempty"`
		Result *ExecResult `json:"result,omitempty"`
		Error  *Error      `json:"error,omitempty"`
	}
	// ExecData is a piece of a stream, or its end.
	ExecData struct {
		Data  []byte `json:"data,omitempty"` // base64
		Close bool   `json:"close,omitempty"`
	}
	// ExecResult is how the command ended.
	ExecResult struct {
		ExitCode int `json:"exit_code"`
	}
)

// MaxExecFrame bounds a message.
const MaxExecFrame = 256 << 10

func execRoutes() []Route {
	return []Route{
		{
			Name: "alloc.exec", Method: get, Path: "/v1/client/allocation/{id}/exec",
			Capability: CapAllocExec, Scope: ScopeObject, Where: AtOwner, Stream: true, Upgrade: true,
			Query: []string{"task", "command", "tty", "ws_handshake"},
			Doc:   "run a command in a task, over a websocket",
		},
	}
}

// websocket opens a websocket at an agent.
func (c *Client) websocket(ctx context.Context, x exchange) (*websocket.Conn, error) {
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

// Exec runs a command in a task, connected to x, until it has ended or ctx does, which kills it. It returns the exit
// code; an error says why the command did not start, or that its end is not known.
func (c *Client) Exec(ctx context.Context, req ExecRequest, x ExecIO) (exitCode int, err error) {
	command, err := json.Marshal(req.Command)
	if err != nil {
		return -1, fmt.Errorf("encode the command: %w", err)
	}
	q := url.Values{"command": {string(command)}, "tty": {strconv.FormatBool(req.TTY)}}
	if req.Task != "" {
		q.Set("task", req.Task)
	}
	conn, err := c.websocket(ctx, exchange{route: "alloc.exec", id: req.AllocID, query: q})
	if err != nil {
		return -1, err
	}
	conn.SetReadLimit(MaxExecFrame)
	e := execClient{conn: conn, x: x}
	return e.run(ctx)
}
