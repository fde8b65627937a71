package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state/site"
)

const (
	// joinTimeout limits a join once a server has been reached. joinUnreachableTimeout applies until then, because an
	// address that does not respond is more often wrong than slow.
	joinTimeout, joinUnreachableTimeout = 5 * time.Minute, time.Minute
	joinRetryInterval                   = 2 * time.Second
	// joinProgressInterval is how often an unchanged retry reason is reported again.
	joinProgressInterval = 15 * time.Second
	// pendingKeyFile holds a node's key until it has joined. The cluster accepts a used invitation again from the same
	// key, so an interrupted join can be repeated.
	pendingKeyFile = "join-key.json"
)

// pendingKeys returns the keys of an earlier join that did not finish, or creates and stores new ones.
func (a *Agent) pendingKeys() (*trust.Member, error) {
	path := a.self.dir.Path(pendingKeyFile)
	if data, err := os.ReadFile(path); err == nil {
		if m := new(trust.Member); json.Unmarshal(data, m) == nil && m.NodeID == a.self.id.NodeID {
			return m, nil
		}
	}
	m, err := trust.Newcomer(a.self.id.NodeID)
	if err != nil {
		return nil, err
	}
	data, err := m.Encode()
	if err != nil {
		return nil, err
	}
	return m, atomicfile.Write(path, data, atomicfile.Options{Sync: true})
}

// joiner enrolls one node using an invitation.
type joiner struct {
	a          *Agent
	m          *trust.Member
	membership *Membership
	invitation trust.Invitation
	routes     []site.Route // that the pod range must not overlap

	servers    []string // servers that may still accept the invitation
	reached    bool     // a server has responded, or has at least accepted a connection
	clockKnown bool
}

func (a *Agent) newJoiner(m *trust.Member, membership *Membership) (*joiner, error) {
	invitation, err := trust.ParseToken(membership.Token)
	if err != nil {
		return nil, err
	}
	j := &joiner{a: a, m: m, membership: membership, invitation: invitation, servers: membership.Servers}

	// A member must be able to rejoin whatever its routes are, and simulated nodes have none.
	runsTasks := a.cfg.Client.Enabled
	if a.opts.Membership != nil {
		runsTasks = !membership.ServerOnly
	}
	if runsTasks && len(m.Certificate) == 0 && a.self.ClusterID() == "" && a.opts.Drivers == nil {
		j.routes, err = node.RoutesToAvoid(a.cfg.Network)
	}
	return j, err
}

// join tries each server once to enroll m, which must have a key.
func (a *Agent) join(ctx context.Context, m *trust.Member, membership *Membership) error {
	j, err := a.newJoiner(m, membership)
	if err != nil {
		return err
	}
	return j.round(ctx)
}

// joinWithRetries repeats join until it succeeds, is rejected or times out.
func (a *Agent) joinWithRetries(ctx context.Context, m *trust.Member, membership *Membership) error {
	j, err := a.newJoiner(m, membership)
	if err != nil {
		return err
	}
	start := time.Now()
	limited, cancel := context.WithTimeout(ctx, cmp.Or(membership.Timeout, joinTimeout))
	defer cancel()
	var last error
	var reported time.Time
	for {
		err := j.round(limited)
		switch {
		case err == nil || ctx.Err() == nil && len(j.servers) == 0:
			return err
		case limited.Err() != nil:
			return cmp.Or(ctx.Err(), j.timedOut(cmp.Or(last, err), start))
		case time.Since(start) >= j.limit():
			return j.timedOut(err, start)
		}
		if last == nil || last.Error() != err.Error() || time.Since(reported) >= joinProgressInterval {
			reported = time.Now()
			j.report(err, j.limit()-time.Since(start))
		}
		last = err
		_ = pause.For(limited, joinRetryInterval) // the next round fails immediately if the time is up
	}
}

func (j *joiner) limit() time.Duration {
	if j.reached {
		return cmp.Or(j.membership.Timeout, joinTimeout)
	}
	return cmp.Or(j.membership.Timeout, joinUnreachableTimeout)
}

func (j *joiner) report(err error, left time.Duration) {
	if j.membership.Retrying != nil {
		j.membership.Retrying(err, left)
		return
	}
	// No condition: there is no cluster to report it to yet.
	j.a.log.Warn("not joined yet; retrying", "error", err)
}

func (j *joiner) timedOut(last error, start time.Time) error {
	next := "Check that the address is correct, the server's agent is running, and no firewall blocks the port: run " +
		"`drover doctor` on the server"
	if j.reached {
		next = "Check the cluster with `drover health` on a server, then repeat this command; --timeout waits longer"
	}
	return fmt.Errorf("not joined after %s: %w\n  %s", time.Since(start).Round(time.Second), last, next)
}

// round tries each server once and drops those that failed permanently.
func (j *joiner) round(ctx context.Context) error {
	var errs []error
	var retry []string
	for _, given := range j.servers {
		addr, err := config.JoinAddr(given, j.a.cfg.Ports.RPC)
		if err == nil {
			err = j.enroll(ctx, addr)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("join at %s: %w", given, err))
		if errors.Is(err, api.ErrForbidden) { // decided by the leader, so every server would reject it
			retry = nil
			break
		}
		if errors.As(err, new(temporaryError)) {
			retry = append(retry, given)
		}
	}
	j.servers = retry
	return errors.Join(errs...)
}

// enroll requests the node's certificate from one server.
func (j *joiner) enroll(ctx context.Context, addr string) error {
	public, err := j.m.PublicKey()
	if err != nil {
		return err
	}
	t := newJoinTransport(ctx, j.a, j.invitation)
	defer t.close()
	c, err := t.client(addr, j.m.NodeID)
	if err != nil {
		return err
	}
	defer func() { j.reached = j.reached || t.reached.Load() }()
	if j.membership.ClockOffset != nil && !j.clockKnown {
		offset, err := t.clockOffset(ctx, c)
		if err != nil {
			return classifyJoinError(err)
		}
		j.clockKnown = true
		j.membership.ClockOffset(addr, offset)
	}
	got, err := j.enrollInSite(ctx, c, &api.EnrolRequest{
		Invitation: j.invitation.ID, Secret: j.invitation.Secret, NodeID: j.m.NodeID, Name: j.a.cfg.Name,
		PublicKey: public, Role: j.membership.role(), ClusterID: j.a.self.ClusterID(), Pool: j.a.requestedPool(),
		Routes: j.routes,
	})
	if err != nil {
		return classifyJoinError(err)
	}
	applyKeys(j.m, got)
	return nil
}

// temporaryError is a failure that may not recur.
type temporaryError struct{ error }

// classifyJoinError wraps err in a temporaryError unless it is a definite rejection. It drops the API's suggested next
// step, which is meant for other commands.
func classifyJoinError(err error) error {
	var dns *net.DNSError
	var handshake handshakeError
	var op *net.OpError
	var e *api.Error
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return dns
	case errors.As(err, &handshake) && !interrupted(handshake.error): // another cluster, or another program
		return handshake.error
	case errors.As(err, &op) && op.Op == "dial":
		return temporaryError{op.Err}
	case !errors.As(err, &e): // the response was cut off
		return temporaryError{err}
	case slices.Contains([]string{api.CodeUnreachable, api.CodeTimeout, api.CodeUnknownOutcome, api.CodeNoLeader,
		api.CodeNotLeader, api.CodeUnavailable, api.CodeBusy, api.CodeBehind}, e.Code):
		return temporaryError{errors.New(e.Message)}
	}
	return err
}

// interrupted reports whether a connection timed out or was closed.
func interrupted(err error) bool {
	return slices.ContainsFunc([]error{context.DeadlineExceeded, context.Canceled, syscall.ETIMEDOUT, io.EOF,
		io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE}, func(e error) bool { return errors.Is(err, e) })
}
