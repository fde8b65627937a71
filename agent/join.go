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

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/trust"
)

const (
	// joinTimeout limits a join once a server has been reached, and joinUnreachableTimeout until then: an address at
	// which nothing responds is more often wrong than slow.
	joinTimeout, joinUnreachableTimeout = 5 * time.Minute, time.Minute
	joinRetryEvery                      = 2 * time.Second
	// joinProgressEvery is how often an unchanged reason for a retry is reported again.
	joinProgressEvery = 15 * time.Second
	// pendingKeyFile holds the key of a node until it has joined. The cluster accepts a used invitation again from the
	// same key, so a join that was interrupted can be repeated.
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

// joiner enrols one node by an invitation.
type joiner struct {
	a          *Agent
	m          *trust.Member
	how        *Membership
	invitation trust.Invitation

	servers    []string // that may still accept it
	reached    bool     // a server has responded, or has accepted a connection and is slow
	clockKnown bool
}

func (a *Agent) newJoiner(m *trust.Member, how *Membership) (*joiner, error) {
	invitation, err := trust.ParseToken(how.Token)
	return &joiner{a: a, m: m, how: how, invitation: invitation, servers: how.Servers}, err
}

// join asks each server once to make a member of m, which has a key.
func (a *Agent) join(ctx context.Context, m *trust.Member, how *Membership) error {
	j, err := a.newJoiner(m, how)
	if err != nil {
		return err
	}
	return j.round(ctx)
}

// joinWithRetries repeats join until it succeeds, is refused or times out.
func (a *Agent) joinWithRetries(ctx context.Context, m *trust.Member, how *Membership) error {
	j, err := a.newJoiner(m, how)
	if err != nil {
		return err
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, cmp.Or(how.Timeout, joinTimeout))
	defer cancel()
	var last error
	var reported time.Time
	for {
		err := j.round(limited)
		switch {
		case err == nil || ctx.Err() == nil && len(j.servers) == 0:
			return err
		case limited.Err() != nil:
			return cmp.Or(ctx.Err(), j.timedOut(cmp.Or(last, err), began))
		case time.Since(began) >= j.limit():
			return j.timedOut(err, began)
		}
		if last == nil || last.Error() != err.Error() || time.Since(reported) >= joinProgressEvery {
			reported = time.Now()
			j.report(err, j.limit()-time.Since(began))
		}
		last = err
		_ = pause.For(limited, joinRetryEvery) // the next round fails immediately if the time is up
	}
}

func (j *joiner) limit() time.Duration {
	if j.reached {
		return cmp.Or(j.how.Timeout, joinTimeout)
	}
	return cmp.Or(j.how.Timeout, joinUnreachableTimeout)
}

func (j *joiner) report(err error, left time.Duration) {
	if j.how.Retrying != nil {
		j.how.Retrying(err, left)
		return
	}
	j.a.log.Warn("not joined yet; retrying", "error", err)
}

func (j *joiner) timedOut(last error, began time.Time) error {
	next := "Check the address, that the server's agent is running, and that no firewall blocks the port: " +
		"`drover doctor` on the server"
	if j.reached {
		next = "Check the cluster with `drover health` on a server, then repeat this command; --timeout waits longer"
	}
	return fmt.Errorf("not joined after %s: %w\n  %s", time.Since(began).Round(time.Second), last, next)
}

// round tries each server once, and keeps those that are worth another try.
func (j *joiner) round(ctx context.Context) error {
	var errs []error
	var again []string
	for _, given := range j.servers {
		addr, err := config.JoinAddr(given, j.a.cfg.Ports.RPC)
		if err == nil {
			err = j.enrol(ctx, addr)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("join at %s: %w", given, err))
		if errors.Is(err, api.ErrForbidden) { // the leader's decision, whichever server is asked
			again = nil
			break
		}
		if errors.As(err, new(temporaryError)) {
			again = append(again, given)
		}
	}
	j.servers = again
	return errors.Join(errs...)
}

// enrol has a server make a member of the node.
func (j *joiner) enrol(ctx context.Context, addr string) error {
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
	if j.how.ClockOffset != nil && !j.clockKnown {
		offset, err := t.clockOffset(ctx, c)
		if err != nil {
			return classifyJoinError(err)
		}
		j.clockKnown = true
		j.how.ClockOffset(addr, offset)
	}
	got, err := c.Enrol(ctx, &api.EnrolRequest{
		Invitation: j.invitation.ID, Secret: j.invitation.Secret, NodeID: j.m.NodeID, Name: j.a.cfg.Name,
		PublicKey: public, Role: j.how.Role, ClusterID: j.a.self.ClusterID(), Pool: j.a.askedPool(),
	})
	if err != nil {
		return classifyJoinError(err)
	}
	receive(j.m, got)
	return nil
}

// temporaryError is a failure that may not recur.
type temporaryError struct{ error }

// classifyJoinError wraps err in a temporaryError unless it is a definite refusal. It drops the API's advice, which is
// meant for other commands.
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
	case !errors.As(err, &e): // the response broke off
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
