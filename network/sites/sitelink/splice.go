package sitelink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"time"
)

const (
	// SpliceByte is the first byte of a splice, within the TLS connection of a member. The length and the bytes of a
	// node ID follow, and the server responds with a status byte.
	SpliceByte = 0x03
	// maxSplices limits the splices of one member on one server.
	maxSplices = 128
	// drainTimeout is how long an end of a splice may take to close after the other has.
	drainTimeout = time.Minute
)

const (
	statusConnected = iota
	statusNoCallback
	statusUnknownNode
	statusTooMany
)

// Splice asks the server at the other end of c to connect it to a node. After an error, the caller closes c.
func Splice(ctx context.Context, c net.Conn, nodeID string) error {
	if len(nodeID) > math.MaxUint8 {
		return fmt.Errorf("the node ID has %d bytes", len(nodeID))
	}

	var status [1]byte
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	_, err := c.Write(append([]byte{SpliceByte, byte(len(nodeID))}, nodeID...))
	if err == nil {
		_, err = io.ReadFull(c, status[:])
	}

	switch canceled := !stop(); {
	case canceled, status[0] == statusNoCallback:
		return ErrNoCallback
	case err != nil, status[0] == statusConnected:
		return err
	case status[0] == statusTooMany:
		return fmt.Errorf("the server already forwards %d connections of this node", maxSplices)
	}
	return errors.New("the server does not know the node")
}

// ServeSplice serves the splice that a member requests on c until it ends, and closes c. find returns false unless a
// node is a member. The server never dials an address, so a splice reaches nothing but an agent.
func (h *Hub) ServeSplice(ctx context.Context, c net.Conn, member string, find func(nodeID string) (Target, bool)) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	respond := func(status byte) { _, _ = c.Write([]byte{status}) } // the next read also fails

	nodeID := readNodeID(c)
	if !h.splices.Acquire(member, maxSplices) {
		respond(statusTooMany)
		return
	}
	defer h.splices.Release(member)

	target, found := find(nodeID)
	if !found {
		respond(statusUnknownNode)
		return
	}
	node, err := h.Dial(ctx, target)
	if err != nil {
		respond(statusNoCallback)
		return
	}
	defer node.Close()
	defer context.AfterFunc(ctx, func() { _ = node.Close() })()

	respond(statusConnected)
	var copies sync.WaitGroup
	copies.Go(func() { forward(node, c) })
	copies.Go(func() { forward(c, node) })
	copies.Wait()
}

// readNodeID returns "" if the request is incomplete.
func readNodeID(c net.Conn) string {
	var header [2]byte
	if readFull(c, header[:]) != nil {
		return ""
	}

	id := make([]byte, header[1])
	if readFull(c, id) != nil {
		return ""
	}
	return string(id)
}

// forward copies one direction. The TLS connection within carries half-closes, and reveals a truncation.
func forward(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	_ = to.Close()
	_ = from.SetWriteDeadline(time.Now().Add(drainTimeout))
}
