package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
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

// Invitation lets machines join, or a person in. Its secret is only in the token that somebody was given.
type Invitation struct {
	ID          string
	SecretHash  string
	Role        string `json:",omitempty"` // RoleAny, RoleServer, RoleWorker or RoleUser
	Uses        int    // that are left; -1 for any number
	Time        int64  // when it was made, cluster time
	TTL         time.Duration
	CreateIndex uint64
	ModifyIndex uint64
	User        string   `json:",omitempty"` // for whom it is, with RoleUser, and the policies that this person gets
	Policies    []string `json:",omitempty"`
	Pool        string   `json:",omitempty"` // the node pool of who comes by it; NodePoolAll or "" leaves the choice to them
	// TokenTTL is the lifetime of the person's token, 0 for no expiry. The token is renewable unless FixedExpiry is
	// set. Both from level 4 on.
	TokenTTL    time.Duration `json:",omitempty"`
	FixedExpiry bool          `json:",omitempty"`
}

// Until is the cluster time at which it expires.
func (i *Invitation) Until() int64 { return i.Time + int64(i.TTL) }

// maxInvitations bounds those that still count.
const maxInvitations = 10_000

// MaxInvitation is how long an invitation may last.
const MaxInvitation = 366 * 24 * time.Hour

func invitationTable() kind[Invitation] {
	return kind[Invitation]{
		name: "invitations", key: func(i *Invitation) string { return i.ID },
		indexes:  func(i *Invitation) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
		commands: []commandKind{command[Invite](), command[RevokeInvitation](), command[Login]()},
		times:    func(i *Invitation) []int64 { return []int64{i.Time} },
	}
}

// Invitations yields the invitations that were not revoked, in order of their IDs. Some may have expired.
func (s *Snapshot) Invitations() iter.Seq[*Invitation] { return tableOf[Invitation](s).all() }

// Invited is the invitation whose secret somebody knows. It may have expired, or be used up.
func (s *Snapshot) Invited(id, secretHash string) (*Invitation, error) {
	if i := tableOf[Invitation](s).get(id); i != nil && i.SecretHash == secretHash {
		return i, nil
	}
	return nil, notInvited("the cluster knows no such invitation; make one with `drover invite`")
}

// Invite stores an invitation, and forgets those that have expired.
type Invite struct {
	Invitation Invitation
	Time       int64
}

func (c Invite) stamp() stamp {
	expires := c.Invitation.TokenTTL != 0 || c.Invitation.FixedExpiry
	return stamp{kind: "Invite", level: levelIf(false, true, expires), at: c.Time}
}

func (c Invite) apply(t *tx) (any, error) {
	if !t.next.Secured() {
		return nil, fmt.Errorf("invite: this cluster is open: whoever reaches it joins it: %w", ErrConflict)
	}
	i := c.Invitation
	roles := []string{RoleAny, RoleServer, RoleWorker, RoleUser}
	if checkName(i.ID) != nil || i.SecretHash == "" || len(i.SecretHash) > maxNameBytes || i.Uses == 0 || i.Uses < -1 ||
		i.TTL <= 0 || i.TTL > MaxInvitation || !slices.Contains(roles, i.Role) ||
		len(i.User) > maxNameBytes || (i.Role == RoleUser) != (len(i.Policies) > 0) {
		return nil, fmt.Errorf("invite: %w", ErrInvalid)
	}
	all := tableOf[Invitation](t.next)
	for _, old := range slices.Collect(t.next.Invitations()) {
		if old.Until() <= t.now {
			all.remove(t, old.ID)
		}
	}
	if all.count() >= maxInvitations {
		return nil, fmt.Errorf("invite: there are %d invitations: %w", maxInvitations, ErrLimit)
	}
	i.CreateIndex, i.Time = 0, t.now
	all.put(t, &i)
	return Done{Index: t.index}, nil
}

// RevokeInvitation ends an invitation. Who came by it stays.
type RevokeInvitation struct {
	RequestID string
	ID        string
	Time      int64
}

func (c RevokeInvitation) stamp() stamp {
	return stamp{kind: "RevokeInvitation", level: 3, at: c.Time, request: c.RequestID, object: "invitation " + c.ID}
}

func (c RevokeInvitation) apply(t *tx) (any, error) {
	all := tableOf[Invitation](t.next)
	if all.get(c.ID) == nil {
		return nil, fmt.Errorf("revoke invitation %q: %w", truncate(c.ID, maxNameBytes), ErrNotFound)
	}
	all.remove(t, c.ID)
	return Done{Index: t.index}, nil
}

// Login gives an invited person a token. The same one may be asked for again: an answer may have been lost.
type Login struct {
	Invitation string // its ID
	SecretHash string
	AccessorID string // of the token
	TokenHash  string // of its secret
	Time       int64
}

func (c Login) stamp() stamp {
	return stamp{kind: "Login", level: 3, at: c.Time, object: "invitation " + c.Invitation}
}

func (c Login) apply(t *tx) (any, error) {
	if old := t.next.ACLToken(c.TokenHash); old != nil {
		return old, nil
	}
	inv, err := t.next.Invited(c.Invitation, c.SecretHash)
	if err != nil {
		return nil, err
	}
	if inv.Role != RoleUser {
		return nil, notInvited("the invitation is for machines: use it with `drover join`")
	}
	if err := inv.admits(RoleUser, t.now); err != nil {
		return nil, err
	}
	put := PutACLToken{Token: &ACLToken{
		AccessorID: c.AccessorID, SecretHash: c.TokenHash, Name: inv.User, Type: TokenClient, Policies: inv.Policies,
		TTL: inv.TokenTTL,
	}}
	if !inv.FixedExpiry {
		put.Token.Period = inv.TokenTTL
	}
	if _, err := put.apply(t); err != nil {
		return nil, err
	}
	t.useUp(inv)
	return t.next.ACLToken(c.TokenHash), nil
}
