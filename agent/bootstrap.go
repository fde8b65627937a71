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

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

const (
	// knockFor is how long an agent that was given a join_token looks for its cluster before it may found one, and
	// knockEvery how often one looks that may not.
	knockFor, knockEvery = 5 * time.Second, 3 * time.Second
	maxToken             = 4096
)

// WillHaveKeys reports whether the agent of a configuration is a member of a secure cluster, or becomes one.
func WillHaveKeys(cfg config.Config) bool {
	return trust.Has(cfg.DataDir) || cfg.JoinToken+cfg.JoinTokenFile != "" || cfg.FoundsSecurely()
}

// joinToken is the token in the configuration; "" for none.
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

// configured makes a member by the configuration's join_token: of the cluster that there is, or with a token of servers
// and bootstrap_expect one of those that found it.
func (a *Agent) configured(ctx context.Context) (*trust.Member, error) {
	token, err := a.joinToken()
	if err != nil {
		return nil, err
	}
	how, founding, err := a.byToken(token)
	if err != nil {
		return nil, fmt.Errorf("join_token: %w", err)
	}
	m, err := trust.Newcomer(a.self.id.NodeID)
	if err != nil {
		return nil, err
	}
	mayFound := trust.IsFounding(token) && a.cfg.Server.BootstrapExpect > 0
	limit := joinTimeout
	if mayFound {
		limit = knockFor
	}
	for {
		try, cancel := context.WithTimeout(ctx, limit)
		err := a.join(try, m, how)
		cancel()
		switch {
		case err == nil && len(m.Certificate) > 0:
			return m, a.writeKeys(m)
		case errors.Is(err, api.ErrForbidden):
			return nil, fmt.Errorf("join_token: %w", err)
		case mayFound:
			a.log.Info("no cluster lets this server in: it founds one with the others of its join_token", "reason", err)
			if err := founding.Found(m); err != nil {
				return nil, err
			}
			return m, a.writeKeys(m)
		}
		a.log.Warn("not let in yet", "error", err)
		if err := pause.For(ctx, knockEvery); err != nil {
			return nil, err
		}
	}
}

// byToken is how the agent joins its cluster by a token, and the secret in one of servers.
func (a *Agent) byToken(token string) (how *Membership, founding trust.Founding, err error) {
	how = &Membership{Token: token, Role: state.RoleWorker, Servers: a.peerAddrs()}
	if a.cfg.Server.Enabled {
		how.Role = state.RoleServer
	}
	if !trust.IsFounding(token) {
		return how, founding, nil
	}
	if founding, err = trust.ParseFounding(token); err != nil {
		return nil, founding, err
	}
	invitation, err := founding.Invitation(state.RoleServer)
	how.Token = invitation.Token()
	return how, founding, err
}

// peerAddrs are where servers may be, by the configuration: retry_join names their gossip.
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
