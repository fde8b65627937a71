package soak

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The routes that jobs define with further tags.
const (
	tcpEntryPoint = "stream"
	tcpPort       = 9000
	fabioHost     = "shared.example.com"
	fabioTag      = "urlprefix-" + fabioHost + "/"
)

func tcpTags() []string {
	return []string{"traefik.tcp.routers.raw.rule=HostSNI(`*`)", "traefik.tcp.routers.raw.entrypoints=" + tcpEntryPoint}
}

// tcpRouterReachesReady checks I31.
func tcpRouterReachesReady(ctx context.Context, m *model, v *view) error {
	if len(v.ready(m.job("proxy"))) == 0 { // nothing listens on a port without routes
		return nil
	}
	return m.checkRoute(ctx, v, tcpTags()[0], tcpPort, "unrouted.example.com")
}

// fabioRouteIsShared checks I32.
func fabioRouteIsShared(ctx context.Context, m *model, v *view) error {
	return m.checkRoute(ctx, v, fabioTag, 80, fabioHost)
}

// checkRoute checks that every node routes a host and port to exactly the ready allocations of the jobs with a tag.
func (m *model) checkRoute(ctx context.Context, v *view, tag string, port int, host string) error {
	if m.kernel == nil {
		return nil
	}
	for _, n := range m.nodes {
		var want []string
		for _, j := range m.jobs {
			if slices.Contains(j.tags, tag) {
				want = append(want, m.readyNear(n, j, v)...)
			}
		}
		slices.Sort(want)

		got, err := m.kernel.Responders(ctx, n.index, port, host, len(want))
		if err != nil {
			return fmt.Errorf("route %s on %s: %w", tag, n.name, err)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("route %s on %s uses %v, but %v are ready", tag, n.name, shortIDs(got), shortIDs(want))
		}
	}
	return nil
}

// actionIsCurrent checks I33.
func actionIsCurrent(ctx context.Context, m *model, v *view) error {
	j := m.job("web")
	if m.kernel == nil || j.stopped || v.jobs[j] == nil {
		return nil
	}
	s, _ := specOf(v.jobs[j])
	for _, n := range m.nodes {
		out, err := m.kernel.RunAction(ctx, n.index, j.id, "tag")
		if err != nil {
			return fmt.Errorf("the action of job %s, through %s: %w", j.id, n.name, err)
		}
		if strings.TrimSpace(out) != strconv.Itoa(s.Tag) {
			return fmt.Errorf("the action of job %s prints %q through %s, want %d", j.id, out, n.name, s.Tag)
		}
	}
	return nil
}
