package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// membersFile stores the gossip addresses of other members across restarts.
	membersFile = "members.json"
	// maxSavedMembers limits the number of addresses in membersFile.
	maxSavedMembers = 64
	// saveMembersInterval is the minimum time between writes of membersFile.
	saveMembersInterval = 10 * time.Second
	// rejoinInterval is how often a saved member that is missing from gossip is contacted, for up to rejoinTimeout.
	rejoinInterval = 2 * time.Second
	rejoinTimeout  = 10 * time.Minute
	// contactTimeout must outlast the joins that are already queued, each of which may wait 10 s for a dead address.
	contactTimeout = 30 * time.Second
	// reannounceDuration is how long an agent whose address changed keeps contacting all saved members. They accept the
	// new address only after they have detected that the old one is dead.
	reannounceDuration = 90 * time.Second
)

// savedMembers is the content of membersFile.
type savedMembers struct {
	Self    string   // this agent's gossip address; empty while it is announced, so that a restart continues that
	Members []string // other members' gossip addresses, servers first
}

// replaces reports whether s is worth saving in place of old.
func (s savedMembers) replaces(old savedMembers) bool {
	return len(s.Members) > 0 && (s.Self != old.Self || !slices.Equal(s.Members, old.Members))
}

// rejoin saves the other members' gossip addresses and contacts those saved before the restart until they appear in
// gossip. retry_join lists only some servers, so if all servers come back at new addresses, the nodes that kept running
// only learn them when the servers contact the nodes.
func (m *members) rejoin(ctx context.Context) error {
	path := m.a.self.dir.Path(membersFile)
	saved, err := readMembers(path)
	if err != nil {
		m.log.Warn("cannot read the saved member list", "error", err)
	}
	start, lastWrite := time.Now(), time.Time{}
	missing := slices.Clone(saved.Members)
	moved := saved.Self != m.a.addrs.gossip && !m.a.self.id.IDUnknown // a new node has no former address
	if moved {
		missing = m.withRaftPeers(missing)
	}

	for active := false; pause.Aligned(ctx, rejoinInterval) == nil; {
		if !active && !m.a.passive() {
			isListed := func(addr string) bool { return slices.Contains(missing, addr) }
			missing = append(missing, slices.DeleteFunc(m.restoredNodes(), isListed)...)
			active, start = true, time.Now()
		}

		alive, announce := m.aliveAddrs(), moved && time.Since(start) <= reannounceDuration
		missing = toContact(missing, alive, announce)
		if len(missing) > 0 && time.Since(start) < rejoinTimeout {
			m.contact(ctx, missing[0])
			missing = append(missing[1:], missing[0])
		}

		current := savedMembers{Self: m.a.addrs.gossip, Members: alive[:min(len(alive), maxSavedMembers)]}
		if announce {
			current.Self = ""
		}
		if !current.replaces(saved) || time.Since(lastWrite) < saveMembersInterval {
			continue
		}
		lastWrite = time.Now()
		if err := writeMembers(path, current); err != nil {
			m.log.Debug("cannot save the member list", "error", err)
			continue
		}
		saved = current
	}
	return ctx.Err()
}

// toContact updates the addresses that rejoin contacts. announce is set while the other members may know this agent by
// a former address.
func toContact(addrs, alive []string, announce bool) []string {
	isAlive := func(addr string) bool { return slices.Contains(alive, addr) }
	switch {
	case !announce:
		return slices.DeleteFunc(addrs, isAlive)
	case !slices.ContainsFunc(addrs, isAlive): // the saved list is empty or outdated
		return append(addrs, alive[:min(len(alive), maxSavedMembers)]...)
	}
	return addrs
}

// withRaftPeers adds the probable gossip addresses of the other servers, which may have joined since addrs was saved.
func (m *members) withRaftPeers(addrs []string) []string {
	if m.a.server == nil {
		return addrs
	}

	_, port := splitAddr(m.a.addrs.gossip)
	for _, p := range m.a.server.RaftPeers() {
		host, _ := splitAddr(p.Address)
		addr := net.JoinHostPort(host, strconv.Itoa(port))
		if p.ID != m.a.self.id.NodeID && addr != m.a.addrs.gossip && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// contact tries to join one saved address. Failures are expected, because the address is not configured.
func (m *members) contact(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	if _, err := m.gossip.Join(ctx, []string{addr}); err != nil {
		m.log.Trace("a previously known member is not responding", "addr", addr, "error", err)
	}
}

// aliveAddrs returns the gossip addresses of the other live members, servers first.
func (m *members) aliveAddrs() []string {
	var servers, rest []string
	for _, x := range m.gossip.Members() {
		switch {
		case x.Status != gossip.Alive || x.Tags.ID == m.a.self.id.NodeID:
		case x.Tags.Server:
			servers = append(servers, x.Addr)
		default:
			rest = append(rest, x.Addr)
		}
	}
	slices.Sort(servers)
	slices.Sort(rest)
	return append(servers, rest...)
}

func readMembers(path string) (savedMembers, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return savedMembers{}, nil
	}
	if err != nil {
		return savedMembers{}, err
	}
	var k savedMembers
	if err := json.Unmarshal(data, &k); err != nil {
		return savedMembers{}, err
	}
	k.Members = k.Members[:min(len(k.Members), maxSavedMembers)]
	return k, nil
}

func writeMembers(path string, k savedMembers) error {
	data, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(data, '\n'), atomicfile.Options{Sync: true})
}
