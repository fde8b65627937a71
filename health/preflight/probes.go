package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/cause"
)

// connectTimeout allows for two lost SYNs. The peer's kernel responds no matter how busy its agent is.
const connectTimeout = 4 * time.Second

// ProbeTCP connects to p.Addr, sends nothing, and returns p with the result.
func ProbeTCP(
	ctx context.Context, dial func(context.Context, string) (net.Conn, error), p api.PortProbe,
) api.PortProbe {
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := dial(limited, p.Addr)
	var errno syscall.Errno
	switch {
	case err == nil:
		_ = conn.Close() // nothing was written
		return p.With(api.FindingOK, "")
	case ctx.Err() != nil:
		return p.With(api.FindingSkipped, DetailOutOfTime)
	case limited.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded):
		p.Cause = cause.NoResponse
		return p.With(api.FindingFailed, "timed out")
	case errors.As(err, &errno):
		return p.With(api.FindingFailed, errno.Error())
	}
	return p.With(api.FindingFailed, err.Error())
}

// Values of api.PortProbe.Detail.
const (
	DetailOutOfTime    = "the time for probes ran out"
	DetailUnresponsive = "it accepts connections, but its agent does not respond"
)

// MergeProbes sorts probes, and keeps the most informative of those that test the same path.
func MergeProbes(probes []api.PortProbe) []api.PortProbe {
	path := func(p api.PortProbe) string {
		return strings.Join([]string{p.To, p.ToID, p.Purpose, p.Protocol, p.From, p.FromID}, "\x00")
	}
	order := []string{api.FindingFailed, api.FindingOK, api.FindingSkipped}
	out := slices.SortedStableFunc(slices.Values(probes), func(a, b api.PortProbe) int {
		return cmp.Or(cmp.Compare(path(a), path(b)), slices.Index(order, a.Status)-slices.Index(order, b.Status))
	})
	return slices.CompactFunc(out, func(a, b api.PortProbe) bool { return path(a) == path(b) })
}

// probeGroup is a set of probes to one node that had the same result.
type probeGroup struct {
	api.PortProbe // the first probe of the group
	from          []string
	ports         []string // "4647/tcp (RPC)"
	allow         []string // "4647/tcp"
	apiOnly       bool
}

// groupProbes groups the probes of a status by their target and detail, so that each group covers every pair of its
// senders and ports.
func groupProbes(probes []api.PortProbe, status string) []*probeGroup {
	var byPort, out []*probeGroup
	for _, p := range probes {
		if p.Status != status {
			continue
		}
		i := slices.IndexFunc(byPort, func(g *probeGroup) bool {
			return g.To == p.To && g.Detail == p.Detail && g.Purpose == p.Purpose && g.Protocol == p.Protocol
		})
		if i < 0 {
			i = len(byPort)
			byPort = append(byPort, &probeGroup{PortProbe: p})
		}
		byPort[i].from = appendUnique(byPort[i].from, p.From)
	}
	for _, g := range byPort {
		i := slices.IndexFunc(out, func(x *probeGroup) bool {
			return x.To == g.To && slices.Equal(x.from, g.from) && (x.Detail == g.Detail ||
				noResponse(x) && noResponse(g))
		})
		if i < 0 {
			i = len(out)
			out = append(out, g)
			g.apiOnly = true
		}
		x := out[i]
		x.ports = append(x.ports, describePort(g.PortProbe))
		x.allow = append(x.allow, portOf(g.PortProbe))
		x.apiOnly = x.apiOnly && g.Purpose == api.PurposeAPI
	}
	return out
}

func noResponse(g *probeGroup) bool { return cause.OfProbe(g.Cause, g.Detail) == cause.NoResponse }

// DetailNoDatagram is the detail of a UDP probe that did not arrive.
const DetailNoDatagram = "no packet arrived"

func portOf(p api.PortProbe) string {
	if _, port, err := net.SplitHostPort(p.Addr); err == nil {
		return port + "/" + p.Protocol
	}
	return p.Protocol
}

func describePort(p api.PortProbe) string { return fmt.Sprintf("%s (%s)", portOf(p), p.Purpose) }

// CheckProbes returns the findings for merged probes.
func CheckProbes(probes []api.PortProbe) []api.Finding {
	var out []api.Finding
	var ports []string
	passed := 0
	for _, p := range probes {
		if p.Status == api.FindingOK {
			passed, ports = passed+1, appendUnique(ports, portOf(p))
		}
	}
	slices.Sort(ports)
	if passed == len(probes) && passed > 0 {
		out = append(out, finding(NameReachability, api.FindingOK, "all %d probes succeeded, on %s", passed,
			List(ports)))
	}
	for _, g := range groupProbes(probes, api.FindingFailed) {
		responds := slices.ContainsFunc(probes, func(p api.PortProbe) bool {
			return p.To == g.To && p.Status == api.FindingOK && p.Protocol == "tcp"
		})
		out = append(out, g.failure(responds))
	}
	for _, g := range groupProbes(probes, api.FindingSkipped) {
		f := finding(NameReachability, api.FindingSkipped, "%s from %s: %s", List(g.ports), List(g.from), g.Detail)
		f.Node = g.To
		out = append(out, f)
	}
	return out
}

// failure returns the finding for a group of failed probes. responds is true if any other connection to the node
// succeeded.
func (g *probeGroup) failure(responds bool) api.Finding {
	host, _, _ := net.SplitHostPort(g.Addr)
	f := finding(NameReachability, api.FindingFailed, "%s cannot reach %s at %s: %s", List(g.from), List(g.ports), host,
		g.Detail)
	f.Node = g.To
	if g.Cause == cause.NoCallback {
		f.Message = g.Detail + " to " + List(g.from)
		return withFix(f, fmt.Sprintf("Check that %s and its agent are running, and that its site allows outgoing "+
			"connections to %s.", g.To, List(g.allow)))
	}
	if cause.OfProbe(g.Cause, g.Detail) == cause.AgentUnresponsive {
		return withFix(f, "Check the load on "+g.To+" and the log of its agent:", "journalctl -u drover")
	}
	fix := fmt.Sprintf("Allow %s from %s in the firewall of %s and in any cloud firewall on the path. "+
		"`drover doctor` on %[3]s prints the commands for its firewall.", List(g.allow), List(g.from), g.To)
	if !responds {
		fix = fmt.Sprintf("Check that %s and its agent are running. %s", g.To, fix)
	}
	if g.apiOnly {
		f.Status = api.FindingWarning
	}
	return withFix(f, fix)
}
