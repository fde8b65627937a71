package apiserver

import "github.com/drover-io/drover/api"

func portForwardHandlers() handlers {
	return handlers{
		"alloc.port-forward": forwardPort,
	}
}

// forwardPort connects a WebSocket to a port of an allocation.
func forwardPort(c *call) error {
	port := c.query.Get("port")
	if port == "" {
		return api.NewError(api.CodeInvalid, "add ?port= with a label or number", "the port parameter is required")
	}
	to, err := c.s.b.Inside.DialPort(c.ctx, c.id(), port)
	if err != nil {
		return err
	}
	defer func() { _ = to.Close() }() // both directions are finished, or one has failed
	ctx, cancel := c.untilShutdown()
	defer cancel()
	conn, err := c.accept(api.MaxForwardPiece + 1)
	if err != nil {
		return err
	}
	api.JoinPort(ctx, conn, to)
	return nil
}
