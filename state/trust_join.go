package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// Roles that an invitation grants and that a joining machine may request.
const (
	RoleAny    = ""       // a server while there are fewer than Snapshot.WantedServers, then a worker
	RoleServer = "server" // also runs allocations
	RoleWorker = "worker"
	RoleUser   = "user" // invitations only: for a user instead of a machine
)

// Enrol adds an invited node to the cluster. The same node may repeat it with the same key, in case the response was
// lost.
type Enrol struct {
	Invitation string // invitation ID
	SecretHash string
	NodeID     string
	Name       string
	Key        string // fingerprint of the node's public key
	Role       string // the requested role
	Time       int64
	Pool       string `json:",omitempty"` // the requested pool; "" for the invitation's or the default pool
	// Failed lists the IDs of the servers that the leader cannot reach. They are separated by spaces, so that the
	// command stays comparable. From level 4 on.
	Failed string `json:",omitempty"`
}

func (c Enrol) info() commandInfo {
	level := max(feature.Trust, needs(feature.WantedServers, c.Failed != ""))
	return commandInfo{kind: "Enrol", level: level, at: c.Time}
}

// ErrNotInvited is returned when an invitation is unknown, used up or expired, or does not permit the request.
var ErrNotInvited = errors.New("not invited")

func (c Enrol) apply(t *tx) (any, error) {
	if checkName(c.NodeID) != nil || c.Key == "" || max(len(c.Key), len(c.Name), len(c.Pool)) > maxNameBytes {
		return nil, fmt.Errorf("join the cluster: invalid node ID, name or key: %w", ErrInvalid)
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
	if err := t.next.checkInvited(inv, c.Role, t.now); err != nil {
		return nil, err
	}
	if err := inv.checkScope(node, old); err != nil {
		return nil, err
	}
	if err := t.readmit(c.NodeID, inv); err != nil {
		return nil, err
	}
	tableOf[TrustedNode](t.next).put(t, node)
	t.consumeInvitation(inv)
	return node, nil
}

// joinsAsServer reports whether a node that joins with the given role becomes a server. With RoleAny, a member that
// rejoins keeps its role.
func (t *tx) joinsAsServer(role string, old *TrustedNode, failed []string) bool {
	switch {
	case role != RoleAny:
		return role == RoleServer
	case old != nil:
		return old.Server
	}
	return t.lacksServer(failed)
}

// pool returns the node pool that the invitation is restricted to, or "" for any.
func (i *Invitation) pool() string {
	if i.Pool == NodePoolAll {
		return ""
	}
	return i.Pool
}

// checkScope returns an error if the invitation does not permit node to join. old is the member with the same ID, if
// any: a node that lost its key replaces that member and takes over its allocations.
func (i *Invitation) checkScope(node, old *TrustedNode) error {
	switch only := i.pool(); {
	case only != "" && node.Pool != only:
		return notInvited("the invitation is for node pool %q; create one with `drover invite --pool %s`", only,
			node.Pool)
	case old == nil:
	case old.Server && i.Role == RoleWorker:
		return notInvited("node %s is a server, and the invitation is for workers; remove the node first with "+
			"`drover node remove`, or create an invitation with `drover invite --server`", old.Name)
	case old.Key != node.Key && only != "" && old.Pool != only:
		return notInvited("node %s is in node pool %q, and the invitation is for %q; remove the node first with "+
			"`drover node remove`", old.Name, old.Pool, only)
	}
	return nil
}

// CheckPool returns an error if a worker registers with a node pool other than the one it joined.
func (s *Snapshot) CheckPool(n *Node) error {
	m := s.TrustedNode(n.ID)
	if m == nil || m.Server || m.Pool == "" || m.Pool == n.NodePool {
		return nil
	}
	return fmt.Errorf("node %s has joined node pool %q and cannot move itself to %q; rejoin with an invitation from "+
		"`drover invite --pool %s`: %w", n.Name, m.Pool, n.NodePool, n.NodePool, ErrNotInvited)
}

// consumeInvitation decrements the remaining uses of an invitation.
func (t *tx) consumeInvitation(inv *Invitation) {
	if inv.Uses > 0 {
		used := *inv
		used.Uses--
		tableOf[Invitation](t.next).put(t, &used)
	}
}

// checkInvited returns an error if the invitation has expired, is used up or does not grant the role.
func (s *Snapshot) checkInvited(i *Invitation, role string, now int64) error {
	switch end := s.InvitationEnd(i); {
	case end <= now:
		return notInvited("the invitation expired %s ago; create another with `drover invite`",
			time.Duration(now-end).Round(time.Second))
	case i.Uses == 0:
		return notInvited("the invitation is used up; create another with `drover invite`")
	case i.Role == RoleUser && role != RoleUser:
		return notInvited("the invitation is for a user: use it with `drover login`")
	case i.Role == RoleWorker && role == RoleServer:
		return notInvited("the invitation is for workers; create one with `drover invite --server`")
	}
	return nil
}

func notInvited(format string, args ...any) error {
	return fmt.Errorf("join the cluster: %s: %w", fmt.Sprintf(format, args...), ErrNotInvited)
}

// poolOf returns the pool of a node, or "" if the node has not registered.
func (s *Snapshot) poolOf(nodeID string) string {
	if n := s.Node(nodeID); n != nil {
		return n.NodePool
	}
	return ""
}

// Invitation lets machines join the cluster, or a user log in. Only a hash of its secret is stored.
type Invitation struct {
	ID          string
	SecretHash  string
	Role        string `json:",omitempty"` // RoleAny, RoleServer, RoleWorker or RoleUser
	Uses        int    // remaining uses; -1 for unlimited
	Time        int64  // creation time, in cluster time
	TTL         time.Duration
	CreateIndex uint64
	ModifyIndex uint64
	User        string   `json:",omitempty"` // with RoleUser: the invited user, who gets Policies
	Policies    []string `json:",omitempty"`
	Pool        string   `json:",omitempty"` // pool for joining nodes; NodePoolAll or "" lets them choose
	// TokenTTL is the lifetime of the user's token, or 0 for no expiry. The token is renewable unless FixedExpiry is
	// set. Both exist from level 4 on.
	TokenTTL    time.Duration `json:",omitempty"`
	FixedExpiry bool          `json:",omitempty"`
	// EndDate is the date of expiry, if a restore has replaced the offsets that imply it. From level 6 on.
	EndDate int64 `json:",omitempty"`
	// SSO is set if the invitation derives from a login at an issuer. Its token cannot be renewed. From level 7 on.
	SSO *SSOLogin `json:",omitempty"`
}

// Until returns the cluster time at which the invitation expires.
func (i *Invitation) Until() int64 { return i.Time + int64(i.TTL) }

// maxInvitations limits the number of unexpired invitations.
const maxInvitations = 10_000

// MaxInvitation is the maximum lifetime of an invitation.
const MaxInvitation = 366 * 24 * time.Hour

func invitationTable() tableSpec[Invitation] {
	return tableSpec[Invitation]{
		name: "invitations", key: func(i *Invitation) string { return i.ID },
		backup:   backupEncrypted,
		indexes:  func(i *Invitation) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
		commands: []commandKind{command[Invite](), command[RevokeInvitation](), command[Login]()},
		times:    func(i *Invitation) []int64 { return []int64{i.Time} },
	}
}

// Invitations yields the invitations that were not revoked, in ID order. Some may have expired.
func (s *Snapshot) Invitations() iter.Seq[*Invitation] { return tableOf[Invitation](s).all() }

// Invited returns the invitation with the given ID and secret hash. It may be expired or used up.
func (s *Snapshot) Invited(id, secretHash string) (*Invitation, error) {
	if i := tableOf[Invitation](s).get(id); i != nil && i.SecretHash == secretHash {
		return i, nil
	}
	return nil, notInvited("the invitation does not exist; create one with `drover invite`")
}

// CheckInvitation returns an error unless the invitation of c is usable. Until it expires, a node that has joined
// with it may repeat that, in case the response was lost.
func (s *Snapshot) CheckInvitation(c Enrol) error {
	inv, err := s.Invited(c.Invitation, c.SecretHash)
	if err != nil {
		return err
	}

	old := s.TrustedNode(c.NodeID)
	repeats := old != nil && old.Key == c.Key && old.Invitation == inv.ID
	switch {
	case repeats && c.Time < s.InvitationEnd(inv):
		return nil
	case c.Role == RoleUser:
		return notInvited("a machine cannot have the role %q", c.Role)
	}
	return s.checkInvited(inv, c.Role, c.Time)
}

// CheckLogin is like CheckInvitation for a user.
func (s *Snapshot) CheckLogin(c Login) error {
	inv, err := s.Invited(c.Invitation, c.SecretHash)
	if err != nil || s.ACLToken(c.TokenHash) != nil && c.Time < s.InvitationEnd(inv) {
		return err
	}
	return s.checkInvited(inv, RoleUser, c.Time)
}

// Invite stores an invitation and deletes the expired ones.
type Invite struct {
	Invitation Invitation
	Time       int64
}

func (c Invite) info() commandInfo {
	expires := c.Invitation.TokenTTL != 0 || c.Invitation.FixedExpiry
	level := max(needs(feature.TokenRenewal, expires), needs(feature.SingleSignOn, c.Invitation.SSO != nil))
	return commandInfo{kind: "Invite", level: max(feature.Trust, level), at: c.Time}
}

func (c Invite) apply(t *tx) (any, error) {
	if !t.next.Secured() {
		return nil, fmt.Errorf("invite: this cluster is open, so any machine can join without an invitation: %w",
			ErrConflict)
	}
	i := c.Invitation
	roles := []string{RoleAny, RoleServer, RoleWorker, RoleUser}
	validID := checkName(i.ID) == nil && i.SecretHash != "" && len(i.SecretHash) <= maxNameBytes
	validLimits := (i.Uses > 0 || i.Uses == -1) && i.TTL > 0 && i.TTL <= MaxInvitation
	validUser := len(i.User) <= maxNameBytes && (i.Role == RoleUser) == (len(i.Policies) > 0)
	if !validID || !validLimits || !validUser || !slices.Contains(roles, i.Role) {
		return nil, fmt.Errorf("invite: %w", ErrInvalid)
	}
	if err := t.admitSSOLogin(i.SSO); err != nil {
		return nil, err
	}
	all := tableOf[Invitation](t.next)
	for _, old := range slices.Collect(t.next.Invitations()) {
		if old.Until() <= t.now {
			all.remove(t, old.ID)
		}
	}
	if all.count() >= maxInvitations {
		return nil, fmt.Errorf("invite: the cluster already has %d invitations: %w", maxInvitations, ErrLimit)
	}
	i.CreateIndex, i.Time = 0, t.now
	all.put(t, &i)
	return Done{Index: t.index}, nil
}

// RevokeInvitation deletes an invitation. Nodes and users that have already used it are not affected.
type RevokeInvitation struct {
	RequestID string
	ID        string
	Time      int64
}

func (c RevokeInvitation) info() commandInfo {
	return commandInfo{kind: "RevokeInvitation", level: 3, at: c.Time, request: c.RequestID,
		object: "invitation " + c.ID}
}

func (c RevokeInvitation) apply(t *tx) (any, error) {
	all := tableOf[Invitation](t.next)
	if all.get(c.ID) == nil {
		return nil, fmt.Errorf("revoke invitation %q: %w", truncate(c.ID, maxNameBytes), ErrNotFound)
	}
	all.remove(t, c.ID)
	return Done{Index: t.index}, nil
}

// Login creates a token for an invited user. It may be repeated with the same token, in case the response was lost.
type Login struct {
	Invitation string // invitation ID
	SecretHash string
	AccessorID string // of the new token
	TokenHash  string // hash of the new token's secret
	Time       int64
}

func (c Login) info() commandInfo {
	return commandInfo{kind: "Login", level: 3, at: c.Time, object: "invitation " + c.Invitation}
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
	if err := t.next.checkInvited(inv, RoleUser, t.now); err != nil {
		return nil, err
	}
	put := PutACLToken{Token: &ACLToken{
		AccessorID: c.AccessorID, SecretHash: c.TokenHash, Name: inv.User, Type: TokenClient, Policies: inv.Policies,
		TTL: t.invitedTokenTTL(inv), SSO: inv.SSO,
	}}
	if !inv.FixedExpiry && inv.SSO == nil {
		put.Token.Period = inv.TokenTTL
	}
	if _, err := put.store(t); err != nil {
		return nil, err
	}
	t.consumeInvitation(inv)
	return t.next.ACLToken(c.TokenHash), nil
}
