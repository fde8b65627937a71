package state

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	// DefaultWantedServers gives a failure tolerance of one server.
	DefaultWantedServers = 3
	// MaxWantedServers limits the setting, because each additional voter slows down writes.
	MaxWantedServers = 9
)

// WantedServers returns the target number of servers. While the cluster has fewer, joining machines become servers.
func (s *Snapshot) WantedServers() int { return cmp.Or(s.meta.WantedServers, DefaultWantedServers) }

// WantedServersSet reports whether WantedServers was chosen, as opposed to being the default.
func (s *Snapshot) WantedServersSet() bool { return s.meta.WantedServers != 0 }

// SetWantedServers sets Snapshot.WantedServers. It does not add or remove servers. From level 4 on.
type SetWantedServers struct {
	RequestID string
	Count     int
	Time      int64
	IfUnset   bool `json:",omitempty"` // from a configuration file; does not override an earlier value
}

func (c SetWantedServers) info() commandInfo {
	return commandInfo{kind: "SetWantedServers", level: 4, at: c.Time, request: c.RequestID, object: "wanted servers"}
}

func (c SetWantedServers) apply(t *tx) (any, error) {
	if c.Count < 1 || c.Count > MaxWantedServers {
		return nil, fmt.Errorf("set the desired number of servers: %d is not between 1 and %d: %w", c.Count,
			MaxWantedServers, ErrInvalid)
	}
	if !c.IfUnset || !t.next.WantedServersSet() {
		t.next.meta.WantedServers = c.Count
	}
	return Done{Index: t.index}, nil
}

// lacksServer reports whether the cluster has fewer servers than its target, not counting failed ones. A server that
// has just joined counts, so concurrent joins do not overshoot.
func (t *tx) lacksServer(failed []string) bool {
	have := 0
	for m := range t.next.TrustedNodes() {
		if m.Server && !slices.Contains(failed, m.NodeID) {
			have++
		}
	}
	return have < t.next.WantedServers()
}
