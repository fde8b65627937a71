package state

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	// DefaultWantedServers survive the loss of one.
	DefaultWantedServers = 3
	// MaxWantedServers bounds the setting: every further voter slows down writes.
	MaxWantedServers = 9
)

// WantedServers is the number of servers that the cluster keeps: while it has fewer, machines that join become servers.
func (s *Snapshot) WantedServers() int { return cmp.Or(s.meta.WantedServers, DefaultWantedServers) }

// WantedServersSet reports whether WantedServers was chosen, as opposed to being the default.
func (s *Snapshot) WantedServersSet() bool { return s.meta.WantedServers != 0 }

// SetWantedServers sets Snapshot.WantedServers. No server is added or removed by that. From level 4 on.
type SetWantedServers struct {
	RequestID string
	Count     int
	Time      int64
	IfUnset   bool `json:",omitempty"` // it comes from a configuration file, and yields to an operator's choice
}

func (c SetWantedServers) stamp() stamp {
	return stamp{kind: "SetWantedServers", level: 4, at: c.Time, request: c.RequestID, object: "wanted servers"}
}

func (c SetWantedServers) apply(t *tx) (any, error) {
	if c.Count < 1 || c.Count > MaxWantedServers {
		return nil, fmt.Errorf("set the wanted number of servers: %d is not between 1 and %d: %w", c.Count,
			MaxWantedServers, ErrInvalid)
	}
	if !c.IfUnset || !t.next.WantedServersSet() {
		t.next.meta.WantedServers = c.Count
	}
	return Done{Index: t.index}, nil
}

// lacksServer reports whether the cluster has fewer servers than it wants, not counting those that have failed. One
// that has just joined counts, so concurrent joins do not overshoot.
func (t *tx) lacksServer(failed []string) bool {
	have := 0
	for m := range t.next.TrustedNodes() {
		if m.Server && !slices.Contains(failed, m.NodeID) {
			have++
		}
	}
	return have < t.next.WantedServers()
}
