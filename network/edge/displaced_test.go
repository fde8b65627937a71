package edge

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestEdgeBelowMountIsReplaced(t *testing.T) {
	t.Parallel()
	n := newNode(t, 91)
	_, stopAgent := n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	old := n.awaitEdge(0)
	stopAgent()

	if err := unix.Mount("tmpfs", n.cfg.Dir, "tmpfs", 0, ""); err != nil {
		t.Skip("cannot mount:", err)
	}
	defer func() { _ = unix.Unmount(n.cfg.Dir, unix.MNT_DETACH) }() // the new edge then exits
	_, stopAgent = n.startAgent(testTable())
	defer stopAgent()

	n.waitFor("the old edge exits", func() error { return alive(old, false) })
	n.awaitEdge(old)
	n.waitFor("a name resolves again", n.resolves("web.", "NOERROR 10.127.0.1"))
}

func TestEdgeOfStoppedAgentIsNotDisplaced(t *testing.T) {
	t.Parallel()
	n := newNode(t, 92)
	_, stopAgent := n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	pid := n.awaitEdge(0)
	stopAgent()

	other := newNode(t, 92)
	p, _ := other.startAgent(testTable())
	n.waitFor("the second agent reports the first", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.status.otherAgent {
			return errors.New(p.status.dnsErr)
		}
		return nil
	})
	if err := alive(pid, true); err != nil {
		t.Error(err)
	}
}
