package state

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Roles that an invitation is for, and that a newcomer may ask for.
const (
	RoleAny    = ""       // a server while there are fewer than Snapshot.WantedServers, then a worker
	RoleServer = "server" // also runs work
	RoleWorker = "worker"
	RoleUser   = "user" // of an invitation: not for a machine
)

// Enrol takes an invited node in. The same node with the same key may ask again: an answer may have been lost.
type Enrol struct {
	Invitation string // its ID
	SecretHash string
	NodeID     string
	Name       string
	Key        string // fingerprint of its public key
	Role       string // that it asks for
	Time       int64
	Pool       string `json:",omitempty"` // that it asks for; "" for the invitation's, or the default one
	// Failed are the IDs of the servers that the leader cannot reach, separated by spaces so that the
	// command stays comparable; from level 4 on.
	Failed string `json:",omitempty"`
}

func (c Enrol) stamp() stamp {
	return stamp{kind: "Enrol", level: levelIf(true, true, c.Failed != ""), at: c.Time}
}

// ErrNotInvited: the invitation is unknown, used up or expired, or does not go as far.
var ErrNotInvited = errors.New("not invited")

func (c Enrol) apply(t *tx) (any, error) {
	if checkName(c.NodeID) != nil || c.Key == "" || max(len(c.Key), len(c.Name), len(c.Pool)) > maxNameBytes {
		return nil, fmt.Errorf("join the cluster: bad node ID, name or key: %w", ErrInvalid)
	}
	inv, err := t.next.Invited(c.Invitation, c.SecretHash)
	if err != nil {
		return nil, err
	}
	old := t.next.TrustedNode(c.NodeID)
	node := &TrustedNode{NodeID: c.NodeID, Name: c.Name, Key: c.Key, Invitation: inv.ID, Time: t.now,
		Pool:   cmp.Or(c.Pool, inv.pool(), NodePoolDefault),
		Server: t.joinsAsServer(cmp.Or(c.Role, inv.Role), old, strings.Fields(c.Failed))}
	if old != nil && old.Key == c.Key && old.Pool == node.Pool && (c.Role == RoleAny || old.Invitation == inv.ID) {
		return old, nil
	}
	if err := inv.admits(c.Role, t.now); err != nil {
		return nil, err
	}
	if err := inv.covers(node, old); err != nil {
		return nil, err
	}
	if err := t.readmit(c.NodeID, inv); err != nil {
		return nil, err
	}
	tableOf[TrustedNode](t.next).put(t, node)
	t.useUp(inv)
	return node, nil
}

// joinsAsServer reports whether a role makes a server. A member that comes again stays what it was.
func (t *tx) joinsAsServer(role string, old *TrustedNode, failed []string) bool {
	switch {
	case role != RoleAny:
		return role == RoleServer
	case old != nil:
		return old.Server
	}
	return t.lacksServer(failed)
}

// pool is the only node pool that an invitation is for; "" for any.
func (i *Invitation) pool() string {
	if i.Pool == NodePoolAll {
		return ""
	}
	return i.Pool
}

// covers says why an invitation does not go as far as a node wants. One that lost its key takes the place of the member
// that it was, old, and with it that member's work.
func (i *Invitation) covers(node, old *TrustedNode) error {
	switch only := i.pool(); {
	case only != "" && node.Pool != only:
		return notInvited("the invitation is for node pool %q; make one with `drover invite --pool %s`", only,
			node.Pool)
	case old == nil:
	case old.Server && i.Role == RoleWorker:
		return notInvited("node %s is a server, and the invitation is for workers; remove it first with `drover node "+
			"remove`, or make one with `drover invite --server`", old.Name)
	case old.Key != node.Key && only != "" && old.Pool != only:
		return notInvited("node %s is in node pool %q, and the invitation is for %q; remove it first with `drover "+
			"node remove`", old.Name, old.Pool, only)
	}
	return nil
}

// CheckPool refuses a worker that names another node pool than it has joined.
func (s *Snapshot) CheckPool(n *Node) error {
	m := s.TrustedNode(n.ID)
	if m == nil || m.Server || m.Pool == "" || m.Pool == n.NodePool {
		return nil
	}
	return fmt.Errorf("node %s has joined node pool %q and cannot move itself to %q; join it again by `drover invite "+
		"--pool %s`: %w", n.Name, m.Pool, n.NodePool, n.NodePool, ErrNotInvited)
}

// useUp notes that somebody came by an invitation.
func (t *tx) useUp(inv *Invitation) {
	if inv.Uses > 0 {
		used := *inv
		used.Uses--
		tableOf[Invitation](t.next).put(t, &used)
	}
}

// admits says why an invitation does not let a newcomer in now; nil when it does.
func (i *Invitation) admits(role string, now int64) error {
	switch {
	case i.Until() <= now:
		return notInvited("the invitation expired %s ago; make another with `drover invite`",
			time.Duration(now-i.Until()).Round(time.Second))
	case i.Uses == 0:
		return notInvited("the invitation is used up; make another with `drover invite`")
	case i.Role == RoleUser && role != RoleUser:
		return notInvited("the invitation is for a person: use it with `drover login`")
	case i.Role == RoleWorker && role == RoleServer:
		return notInvited("the invitation is for workers; make one with `drover invite --server`")
	}
	return nil
}

func notInvited(format string, args ...any) error {
	return fmt.Errorf("join the cluster: %s: %w", fmt.Sprintf(format, args...), ErrNotInvited)
}

// poolOf is the node pool of a node; "" for one that has not registered.
func (s *Snapshot) poolOf(nodeID string) string {
	if n := s.Node(nodeID); n != nil {
		return n.NodePool
	}
	return ""
}
