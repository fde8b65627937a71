package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// discoverTimeout is how long an agent with a join_token looks for an existing cluster before it may bootstrap one.
	// discoverInterval is the retry interval of an agent that may not bootstrap.
	discoverTimeout, discoverInterval = 5 * time.Second, 3 * time.Second
	maxToken                          = 4096
)

// WillHaveKeys reports whether an agent with this configuration is, or will become, a member of a secure cluster.
func WillHaveKeys(cfg config.Config) bool {
	return trust.Has(cfg.DataDir) || hasJoinToken(cfg) || cfg.FoundsSecurely()
}

func hasJoinToken(cfg config.Config) bool { return cfg.JoinToken != "" || cfg.JoinTokenFile != "" }

// joinToken returns the configured join token, or "" if there is none.
func (a *Agent) joinToken() (string, error) {
	path := a.cfg.JoinTokenFile
	if path == "" {
		return a.cfg.JoinToken, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("join_token_file: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxToken))
	if err == nil && strings.TrimSpace(string(text)) == "" {
		err = fmt.Errorf("join_token_file: %s is empty; `drover invite` prints a token", path)
	}
	return string(text), err
}

// joinWithToken joins an existing cluster with the configured join_token. If there is none, a server with a bootstrap
// token and bootstrap_expect derives its keys from the token instead.
func (a *Agent) joinWithToken(ctx context.Context) (*trust.Member, error) {
	token, err := a.joinToken()
	if err != nil {
		return nil, err
	}
	membership, founding, err := a.membershipFromToken(token)
	if err != nil {
		return nil, fmt.Errorf("join_token: %w", err)
	}
	m, err := trust.Newcomer(a.self.id.NodeID)
	if err != nil {
		return nil, err
	}
	mayBootstrap := trust.IsFounding(token) && a.cfg.Server.BootstrapExpect > 0
	limit := joinTimeout
	if mayBootstrap {
		limit = discoverTimeout
	}
	for {
		attemptCtx, cancel := context.WithTimeout(ctx, limit)
		err := a.join(attemptCtx, m, membership)
		cancel()
		switch {
		case err == nil && len(m.Certificate) > 0:
			return m, a.writeKeys(m)
		case errors.Is(err, api.ErrForbidden):
			return nil, fmt.Errorf("join_token: %w", err)
		case mayBootstrap:
			a.log.Info("no existing cluster accepted this server; bootstrapping one with the servers that share its "+
				"join_token", "reason", err)
			if err := founding.Found(m); err != nil {
				return nil, err
			}
			return m, a.writeKeys(m)
		}
		// No condition: there is no cluster to report it to yet.
		a.log.Warn("not joined yet; retrying", "error", err)
		if err := pause.For(ctx, discoverInterval); err != nil {
			return nil, err
		}
	}
}

// membershipFromToken returns the join parameters for a token and, for a bootstrap token, the secret it contains.
func (a *Agent) membershipFromToken(token string) (membership *Membership, founding trust.Founding, err error) {
	membership = &Membership{Token: token, Role: state.RoleWorker, Servers: a.peerAddrs()}
	if a.cfg.Server.Enabled {
		membership.Role = state.RoleServer
	}
	if !trust.IsFounding(token) {
		return membership, founding, nil
	}
	if founding, err = trust.ParseFounding(token); err != nil {
		return nil, founding, err
	}
	invitation, err := founding.Invitation(state.RoleServer)
	membership.Token = invitation.Token()
	return membership, founding, err
}

// peerAddrs returns the configured server addresses. retry_join holds gossip addresses, so their port is dropped.
func (a *Agent) peerAddrs() []string {
	out := slices.Clone(a.cfg.Client.Servers)
	for _, addr := range a.cfg.Server.RetryJoin {
		if host, port, err := net.SplitHostPort(addr); err == nil && port == strconv.Itoa(a.cfg.Ports.Serf) {
			addr = host
		}
		out = append(out, addr)
	}
	return out
}
