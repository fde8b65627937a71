package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/internal/stabletext"
)

type (
	// EntryPoint is a named set of ports, node addresses and client networks on which routes are served.
	EntryPoint = entrypoint.EntryPoint
	// TagPrefix configures a prefix under which service tags define routes.
	TagPrefix = entrypoint.TagPrefix
	// IngressConfig holds the entry points and tag prefixes that operators have configured. nil is the default.
	IngressConfig = entrypoint.Config
)

// IngressConfig returns the configured entry points and tag prefixes. The caller must not modify them.
func (s *Snapshot) IngressConfig() *IngressConfig { return s.meta.Ingress }

func ingressDigest(c *IngressConfig) uint64 {
	if c == nil {
		return 0
	}
	sum := newHasher()
	_ = json.NewEncoder(sum).Encode(c) // never fails
	return sum.Sum64()
}

// ConfigureIngress sets or deletes one entry point or tag prefix. The routes of running jobs follow. From level 4 on.
type ConfigureIngress struct {
	RequestID  string
	EntryPoint *EntryPoint `json:",omitempty"`
	Prefix     *TagPrefix  `json:",omitempty"`
	Delete     bool        `json:",omitempty"` // only the name is used
	Time       int64
}

func (c ConfigureIngress) info() commandInfo {
	return commandInfo{kind: "ConfigureIngress", level: 4, at: c.Time, request: c.RequestID,
		object: "ingress configuration"}
}

func (c ConfigureIngress) apply(t *tx) (any, error) {
	var next *IngressConfig
	var err error
	switch {
	case (c.EntryPoint == nil) == (c.Prefix == nil):
		return nil, fmt.Errorf("configure the ingress: expected either an entry point or a tag prefix: %w", ErrInvalid)
	case c.EntryPoint != nil:
		next, err = c.changeEntryPoint(t.next)
	default:
		next, err = c.changePrefix(t.next.meta.Ingress)
	}
	if err != nil {
		return nil, err
	}
	if c.EntryPoint != nil {
		t.releaseScope(stabletext.ToLower(c.EntryPoint.Name))
	}
	if !sameJSON(next, t.next.meta.Ingress) {
		t.next.meta.Ingress = next
		t.reviewClaims()
		for _, j := range slices.Collect(t.next.Jobs()) {
			if j.hasServices() {
				t.markJobDirty(rowKey(j.Namespace, j.ID))
			}
		}
	}
	return Done{Index: t.index}, nil
}

func (c ConfigureIngress) changeEntryPoint(s *Snapshot) (next *IngressConfig, err error) {
	old, name := s.meta.Ingress, truncate(stabletext.ToLower(c.EntryPoint.Name), maxNameBytes)
	if c.Delete {
		if old.Find(name) == nil {
			return nil, fmt.Errorf("delete entry point %q: it is not configured: %w", name, ErrNotFound)
		}
		if next, err = old.Without(name); err != nil {
			return nil, fmt.Errorf("delete entry point %q: %w: %w", name, err, ErrConflict)
		}
		return next, nil
	}
	if next, err = old.With(*c.EntryPoint); err != nil {
		return nil, fmt.Errorf("set entry point %q: %w: %w", name, err, ErrInvalid)
	}
	for _, port := range next.Ports() {
		if old.WithPort(port) != nil {
			continue
		}
		if user := s.portUser(port); user != "" {
			return nil, fmt.Errorf("set entry point %q: port %d is used by %s; choose another port: %w", name, port,
				user, ErrConflict)
		}
	}
	return next, nil
}

func (c ConfigureIngress) changePrefix(old *IngressConfig) (next *IngressConfig, err error) {
	name := truncate(stabletext.ToLower(c.Prefix.Name), maxNameBytes)
	if c.Delete {
		if next, err = old.WithoutPrefix(name); err == nil && sameJSON(next, old) {
			err = errors.New("it is not configured")
		}
		if err != nil {
			return nil, fmt.Errorf("delete tag prefix %q: %w: %w", name, err, ErrNotFound)
		}
		return next, nil
	}
	if next, err = old.WithPrefix(*c.Prefix); err != nil {
		return nil, fmt.Errorf("set tag prefix %q: %w: %w", name, err, ErrInvalid)
	}
	return next, nil
}

// portUser describes what keeps an entry point from using a port of the nodes, or returns "".
func (s *Snapshot) portUser(port int) string {
	if port == dnsPort || s.agentPorts()[port] {
		return "the agents"
	}
	for j := range s.Jobs() {
		used := !j.Stop && (inSortedPorts(j.staticPorts(), port) || slices.Contains(j.routeKeys(), portName(port)))
		for a := range s.AllocsByJob(j.Namespace, j.ID) {
			used = used || !a.TerminalClient() && !a.TerminalDesired() &&
				slices.ContainsFunc(a.Ports, func(p AllocPort) bool { return p.HostPort == port })
		}
		if used {
			return fmt.Sprintf("job %q in namespace %q", j.ID, j.Namespace)
		}
	}
	return ""
}

// tagRules returns the part of a tagContext that determines which routers exist.
func (s *Snapshot) tagRules() tagContext {
	return tagContext{config: s.meta.Ingress, level3: s.meta.Level < 4, level4: s.meta.Level < 5}
}
