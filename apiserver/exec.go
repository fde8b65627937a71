package apiserver

import (
	"context"
	"encoding/json"

	"github.com/drover-io/drover/api"
)

func execHandlers() handlers {
	return handlers{
		"alloc.exec":     execAlloc,
		"job.exec.start": withBody(startExecJob),
		"job.exec.stop":  respond(stopExecJob),
	}
}

// ExecFunc runs a command until it exits, and kills it when ctx is done. If the command cannot be started, ExecFunc
// returns an error and the shell's exit code: 127 if the program was not found, otherwise 126.
type ExecFunc func(ctx context.Context, x api.ExecIO) (exitCode int, err error)

const (
	// maxTTY limits the height and width of a terminal.
	maxTTY = 10_000
	// maxCommand limits the number of arguments of a command.
	maxCommand = 1024
)

// decodeExecInput decodes a message from a client.
func decodeExecInput(data []byte) (api.ExecInput, error) {
	var in api.ExecInput
	if err := decodeLenient(data, &in); err != nil {
		return in, err
	}
	if s := in.TTYSize; s != nil && (s.Height < 0 || s.Width < 0 || s.Height > maxTTY || s.Width > maxTTY) {
		return in, api.NewError(api.CodeInvalid, "", "invalid terminal size %dx%d", s.Width, s.Height)
	}
	return in, nil
}

// execRequest parses the parameters of an exec request.
func (c *call) execRequest() (api.ExecRequest, error) {
	p := parser{values: c.query}
	req := api.ExecRequest{AllocID: c.id(), Task: c.query.Get("task"), TTY: p.flag("tty"), User: c.query.Get("user")}
	if err := json.Unmarshal([]byte(c.query.Get("command")), &req.Command); err != nil {
		p.fail("command", `a JSON array of strings, such as ["ls","-l"]`)
	}
	if len(req.Command) == 0 || len(req.Command) > maxCommand || req.Command[0] == "" {
		p.fail("command", "a program and its arguments")
	}
	return req, p.err
}

// execAlloc runs a command in a task over a WebSocket.
func execAlloc(c *call) error {
	req, err := c.execRequest()
	if err != nil {
		return err
	}
	run, err := c.s.b.Inside.Exec(c.ctx, req)
	if err != nil {
		return err
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	conn, err := c.accept(api.MaxExecFrame)
	if err != nil {
		return err
	}
	x := execServer{c: c, conn: conn, firstMessage: make(chan struct{})}
	x.lastSeen.update()
	x.serve(ctx, run, req.TTY)
	return nil
}
